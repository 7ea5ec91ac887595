package glance

const gaveWayMetric = "theseus_server_replication_gave_way"

// checkMTU is the advice for a member whose heartbeats pass while its entries do not.
const checkMTU = "large packets are probably lost: compare the MTU of the members' hosts and of the network " +
	"between them, and test it with ping -M do -s 1472 PEER"

// replication warns of members that could not replicate as leader. They look healthy while all writes are small.
func (s *scene) replication(c *Cluster) {
	for _, m := range s.members {
		if s.reports[m.ID].gaveWay {
			c.Problems = append(c.Problems, Problem{
				Kind: ReplicationProblem, Who: m.Name, Text: "gave up the leadership within the last minute",
				Why: "its heartbeats reached a quorum, but its entries did not", Next: checkMTU, Warning: true,
			})
		}
	}
}
