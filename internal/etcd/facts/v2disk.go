package facts

import "theseus/internal/etcd/version"

// V2Disk is the v2 data in a member's newest Raft snapshot and in the log behind it.
type V2Disk struct {
	Read bool   `json:"read,omitempty"`
	Err  string `json:"err,omitempty"` // why files that should be readable were not

	Keys  int  `json:"keys,omitempty"`  // keys and directories at the end of the log, hidden ones included
	Users bool `json:"users,omitempty"` // v2 authentication is on, or v2 users or roles exist

	InSnapshot bool `json:"inSnapshot,omitempty"` // the snapshot has keys or users, which the log may have removed
	Requests   bool `json:"requests,omitempty"`   // the log has entries of v2 clients, health probes or TTLs
	Entries    bool `json:"entries,omitempty"`    // the log has any v2 entry

	// Promoted means that the log promotes a learner. etcd before 3.5.20 did not store that in its database, from
	// which etcd 3.6 reads the members. It corrects them by the snapshot, but not by the log.
	Promoted bool `json:"promoted,omitempty"`
}

// ExitsOnAnyV2Entry reports whether an etcd release exits even on the v2 entries with which 3.5 and older announce a
// member and set the cluster version. From 3.7.4 on, etcd drops those.
func ExitsOnAnyV2Entry(etcd version.Version) bool {
	return etcd.AtLeast(version.V3_7) && etcd.Less(version.V(3, 7, 4))
}

// NeedsSnapshot reports whether the member must take a Raft snapshot before an etcd release can read its files.
func (d V2Disk) NeedsSnapshot(etcd version.Version) bool {
	if etcd.AtLeast(version.V3_7) {
		return d.Requests || (d.Entries && ExitsOnAnyV2Entry(etcd))
	}
	removed := d.InSnapshot && d.Keys == 0 && !d.Users
	return etcd.AtLeast(version.V3_6) && (d.Requests || removed || d.Promoted)
}
