// Package replica has the rules for rebuilding a cluster from the members' copies of its data. It does no I/O.
//
//   - Source: [Choose] takes the newest log. If copies of one history contradict each other, their majority decides.
//     Without one, or between two histories, only the operator can.
//   - Loss: [Losses] lists what the other copies have beyond a source. Giving that up needs a consent of its own.
//   - Revisions: [NextRevision] is where a cluster starts that may have lost writes, so that none is used twice.
package replica
