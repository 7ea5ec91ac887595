package plan

import "theseus/upgrade/review"

// The types of a review.
//
// Deprecated: Use the types of the same names in package review.
type (
	Artefact = review.Artefact
	Finding  = review.Finding
	Flag     = review.Flag
	Options  = review.Options
	Severity = review.Severity
)

// The severities of a finding.
//
// Deprecated: Use the constants of the same names in package review.
const (
	Block = review.Block
	Warn  = review.Warn
	Info  = review.Info
)

// Flags is the history of etcd's flags, by name.
//
// Deprecated: Use [review.Flags].
var Flags = review.Flags()

// Hazards lists the codes of review findings.
//
// Deprecated: Use [review.Hazards].
var Hazards = hazards(review.Hazards)

// Lookup returns the entry of Hazards with the given code.
//
// Deprecated: Use [review.Lookup].
func Lookup(code string) (Hazard, bool) {
	h, ok := review.Lookup(code)
	return Hazard(h), ok
}

// Review returns the hazards in the given files.
//
// Deprecated: Use [review.Read].
func Review(files []Artefact, o Options) []Finding { return review.Read(files, o).Findings }

// Blocks reports whether any finding blocks the upgrade.
//
// Deprecated: Use [review.Blocks].
func Blocks(findings []Finding) bool { return review.Blocks(findings) }
