// Package control stops and starts members on their hosts, for the cluster commands and the upgrade.
//
// member.go does that for one member, and all.go for a whole cluster: [Members.StopAll] begins an outage, a [Gate] ends
// it in an order that loses no write, [Members.Await] verifies that, and [Members.UndoGate] is for members that start
// again as they were. Every operation may be repeated after a kill. The caller keeps the journal, and checks the quorum.
package control
