// Package judge runs an engine for upgrades against the [model] of an etcd cluster, and checks four rules. It imports
// nothing of Theseus, and looks only at what the engine does, never at what it says.
//
//  1. No acknowledged write that some disk has is lost, and no value is spread that a majority of the copies lacks,
//     without a consent to that loss.
//  2. A cluster that served still serves, unless an outage was accepted. If a fault ends the quorum, the next operation
//     works on restoring it. No command waits for a member while it holds back the rest of the quorum.
//  3. A command ends, and succeeds exactly if the goal held at its last observation and nothing was given up.
//  4. If there is a safe route, the command takes it, or advises commands that lead to it.
//
// Clients write after every operation. Between any two, the command may be killed, a member may crash, or a supervisor
// may restart its member. The operator repeats a command that was killed, and tries each piece of advice.
//
// # Exemptions
//
// An engine is judged on what it could observe. It is not blamed for these:
//
//   - The loss of a write that no disk knows to be committed, if the cluster had gone on without it before the command,
//     or if only copies have it that a majority contradicts. It looks like a write that was in flight.
//   - Taking the data of an inventory's only member for the cluster's, whatever has happened to it.
//   - The outage of a cluster's only member.
//   - A quorum that a fault has ended, until the engine's next operation.
package judge
