// Package recovery implements `theseus cluster recover`, `restore` and `reset-password`.
//
// They build complete data directories on the operator's machine (package rebuild), upload them
// beside the members' data, stop all members, swap the directories and start the members with their
// definitions unchanged. They differ in the source: a survivor's data, the archive or a snapshot
// file, or the cluster's own data with a new password.
//
// The steps up to the first swap change no member's data, and a resumed run repeats them. The later
// steps only activate what was uploaded, so a run never rebuilds once the new cluster can have
// accepted a write.
//
// Every step that stops, swaps or starts checks its preconditions first (guard.go). A run that is
// refused or fails is undone, unless the new cluster may have committed anything (undo.go).
// Package data/swap has that rule, and the operations on the members' data.
//
// A run that may lose writes also stops and starts the Kubernetes control plane (kubernetes.go).
//
// decide.go, check.go and quorum.go hold the decisions, which do no I/O. The rules for each host are those
// of package safety, and those for the source, the losses and the revisions those of package replica.
package recovery
