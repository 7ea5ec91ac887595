package review

import (
	"slices"

	"theseus/internal/finding"
	"theseus/version"
)

// Severity says what a finding means for the upgrade.
type Severity = finding.Severity

// The severities. Only Block makes the review end with exit code 3.
const (
	Block = finding.Block
	Warn  = finding.Warn
	Info  = finding.Info
)

// Hazard is one row of the table of codes: Code, its usual Severity, a Title and a fix (Mend).
type Hazard = finding.Hazard

// Finding is one hazard at one place: Code, Severity, File, Line, the Text of that line, Why it
// matters and a fix (Mend). Line counts from 1; 0 is the whole file.
type Finding = finding.Finding

// Artefact is one file as it was read.
type Artefact struct {
	Name string
	Data []byte
}

// Options say what is to happen. The zero From means: not known; the zero To is Theseus.
type Options struct {
	From, To   version.Version
	NewCluster bool // the cluster is being made, nothing runs yet

	FromTheseus bool            // the member already runs Theseus
	Kubernetes  version.Version // of the running control plane; zero takes it from the files

	Values map[string]any // what fills the open places of templates, as Helm and Ansible name it
	// Find gets the files that another names, by a path or a pattern; nil finds none. A file
	// that exists but cannot be read has nil Data.
	Find func(pattern, by string) []Artefact
}

// theseus says that the target is Theseus, which takes more than an etcd of its version.
func (o Options) theseus() bool { return o.To.IsZero() }

func (o Options) to() version.Version {
	if o.To.IsZero() {
		return version.Current
	}
	return o.To
}

// Hazards is the table of codes, in the order of the documentation.
var Hazards = finding.Review()

// unread are the codes of what could not, or not wholly, be read.
var unread = map[string]bool{finding.NotUnderstood.String(): true, finding.RemoteCode.String(): true}

// Lookup finds a row of the table.
func Lookup(code string) (Hazard, bool) {
	for _, h := range Hazards {
		if h.Code == code {
			return h, true
		}
	}
	return Hazard{}, false
}

// Blocks says whether any finding blocks the upgrade.
func Blocks(fs []Finding) bool {
	return slices.ContainsFunc(fs, func(f Finding) bool { return f.Severity == Block })
}
