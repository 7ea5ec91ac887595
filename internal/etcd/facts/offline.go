package facts

import "theseus/internal/etcd/version"

// Offline is what a host shows of a member that does not serve: its program, and the versions in its data.
type Offline struct {
	// Program is the release of its next start. It is zero if ProgramErr is set.
	Program Release `json:"program,omitzero"`
	// ProgramErr says why the program cannot run at all, such as a missing file or another processor.
	ProgramErr string `json:"programErr,omitempty"`

	// Exit is why its last run has ended, or nil if nothing shows that.
	Exit *LogFinding `json:"exit,omitempty"`

	// DataErr says why the data could not be read. Everything below is unknown then.
	DataErr string `json:"dataErr,omitempty"`
	// Damage is set if the data is missing or damaged, which no other program repairs.
	Damage string `json:"damage,omitempty"`

	ID        uint64 `json:"id,omitempty"`
	ClusterID uint64 `json:"clusterID,omitempty"`
	Peers     []Peer `json:"peers,omitempty"`
	// Log is also known if only the database is damaged.
	Log RaftLog `json:"log,omitzero"`
	// Cluster is the cluster version that the member will have once it has replayed its log.
	Cluster version.Version `json:"cluster,omitzero"`
	// Storage is zero before etcd 3.6.
	Storage version.Version `json:"storage,omitzero"`
	// Entries is the oldest etcd that can apply its log, if a newer member has made that higher than Cluster.
	Entries version.Version `json:"entries,omitzero"`
	// Lowering is the target of a downgrade that is enabled in the data.
	Lowering version.Version `json:"lowering,omitzero"`
	// Revision is the last one in its database. Its log may have later writes.
	Revision int64 `json:"revision,omitempty"`
	// Bytes is the size of the data, with its WAL.
	Bytes int64 `json:"bytes,omitempty"`
}
