package review

import (
	"maps"
	"slices"
	"sync"

	"theseus/internal/ops/judge/finding"
	"theseus/internal/shared/lists"
	"theseus/internal/shared/setting"
	"theseus/upgrade/review/internal/input"
	"theseus/upgrade/review/internal/launch"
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

// Hazards is the table of codes, in the order of the documentation.
var Hazards = finding.Review()

// Lookup finds a row of the table.
func Lookup(code string) (Hazard, bool) {
	return lists.Find(Hazards, func(h Hazard) bool { return h.Code == code })
}

// Blocks says whether any finding blocks the upgrade.
func Blocks(fs []Finding) bool {
	return slices.ContainsFunc(fs, func(f Finding) bool { return f.Severity == Block })
}

// Artefact is one file as it was read: its Name and its Data.
type Artefact = input.Artefact

// Options describe the upgrade that the files are reviewed for.
//
//   - From and To are the running version and the target. A zero From is unknown; a zero To is Theseus.
//   - FromTheseus says that the members already run Theseus, and NewCluster that nothing runs yet.
//   - Kubernetes is the version of the running control plane; zero takes it from the files.
//   - Values fills the placeholders of templates; see [Values].
//   - Find returns the files that the file by names with a path or a pattern. A file that exists
//     but cannot be read has nil Data. A nil Find finds none.
type Options = input.Options

// Flag is the history of one flag of etcd 3.1 to 3.7: its Name and Kind, the first and last minor
// version that has it (Since and Until; Until is 0 if 3.7 has it), and what to use Instead.
type Flag = launch.Flag

// Flags returns the flag history by name.
var Flags = sync.OnceValue(func() map[string]launch.Flag { return maps.Clone(setting.History()) })

// IsServerVariable reports whether Theseus or a known release of etcd reads an environment variable as a setting.
func IsServerVariable(name string) bool { return launch.IsServerVariable(name) }
