// Package facts defines what is known about one member of a cluster at one moment. Package ask
// gathers the facts; status displays and plans are computed from them. The types are stored as
// JSON in upgrade journals, so their keys must not change.
package facts

import (
	"time"

	"theseus/internal/etcd/version"
)

// Member is what one member says of itself over the wire and what its host says of it.
type Member struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	Err      string `json:"err,omitempty"` // why it did not answer; everything below is unknown then

	Standby bool `json:"standby,omitempty"` // the inventory marks it as one; known without an answer

	Cause     Cause     `json:"cause,omitempty"`    // the kind of Err
	Advice    string    `json:"advice,omitempty"`   // the next step, if Err ends with one
	ExpiredAt time.Time `json:"expiredAt,omitzero"` // of the certificate that Cause says has expired

	ID        uint64          `json:"id"`
	ClusterID uint64          `json:"clusterID"`
	Leader    uint64          `json:"leader"`
	Learner   bool            `json:"learner,omitempty"`
	Server    version.Version `json:"server"`            // of its program
	Cluster   version.Version `json:"cluster"`           // as it sees the cluster's
	Storage   version.Version `json:"storage,omitzero"`  // since 3.6
	Theseus   string          `json:"theseus,omitempty"` // its own version, if it is one of ours

	Lowering version.Version `json:"lowering,omitzero"` // target of a downgrade that is under way
	// StaleDowngrade reports that the database of this etcd 3.4 has a downgrade enabled, on which etcd 3.5 exits.
	StaleDowngrade bool `json:"staleDowngrade,omitempty"`

	Healthy     bool   `json:"healthy"`
	Reason      string `json:"reason,omitempty"`      // of bad health
	HealthCause Cause  `json:"healthCause,omitempty"` // the kind of Reason

	Term      uint64 `json:"term"`
	Index     uint64 `json:"index"`   // committed
	Applied   uint64 `json:"applied"` // 0 below 3.4
	Revision  int64  `json:"revision"`
	Compacted int64  `json:"compacted"`
	Hash      *Hash  `json:"hash,omitempty"`    // at one revision that all were asked for; nil: not known
	HashErr   string `json:"hashErr,omitempty"` // why Hash is nil, if it was asked for
	Differs   string `json:"differs,omitempty"` // what shows, without a hash, that its data differs

	DBSize  int64   `json:"dbSize"`
	DBInUse int64   `json:"dbInUse,omitempty"`
	Quota   int64   `json:"quota,omitempty"` // 0: not known
	Alarms  []Alarm `json:"alarms,omitempty"`

	Sees []Peer `json:"sees"` // the membership as this member has it

	ClockOffset time.Duration `json:"clockOffset,omitempty"` // its clock minus ours, a second's precision
	ClientCert  time.Time     `json:"clientCert,omitzero"`   // not after; zero without TLS
	PeerCert    time.Time     `json:"peerCert,omitzero"`
	V2Keys      bool          `json:"v2Keys,omitempty"`
	V2          V2Use         `json:"v2,omitzero"`
	V2Disk      V2Disk        `json:"v2Disk,omitzero"` // read only before a move to etcd 3.6 or later
	Auth        bool          `json:"auth,omitempty"`
	AuthLapsed  bool          `json:"authLapsed,omitempty"` // etcd 3.0 has it enabled in its database, and does not enforce it
	Leases      int           `json:"leases,omitempty"`     // -1: not known
	WriteRate   float64       `json:"writeRate,omitempty"`  // revisions a second while facts were gathered
	Snapshot    int64         `json:"snapshot,omitempty"`   // raft index of its last snapshot; -1: known to have none; 0: not known

	// AuthByCertificate reports that authentication is enabled, although Auth is false because the
	// inventory's client certificate is that of a root user.
	AuthByCertificate bool      `json:"authByCertificate,omitempty"`
	Unknown           []Unknown `json:"unknown,omitempty"`
	Unmeasured        bool      `json:"unmeasured,omitempty"` // its host does not see its data directory

	SlowApplies   int64 `json:"slowApplies,omitempty"`   // since its start; 0 where not known
	SlowReads     int64 `json:"slowReads,omitempty"`     // read indexes that took too long, since its start
	LeaderChanges int64 `json:"leaderChanges,omitempty"` // that it saw, since its start

	Offline *Offline `json:"offline,omitempty"` // nil if it serves, or if its host was not read

	HostErr string `json:"hostErr,omitempty"` // why its host did not answer
	Running bool   `json:"running"`           // as its host says
	Binary  string `json:"binary,omitempty"`
	Image   string `json:"image,omitempty"`
	Rebuilt bool   `json:"rebuilt,omitempty"` // it runs a Theseus of the target's version, and not the target's program
	Settings
	Free   int64             `json:"free,omitempty"`   // bytes free beside its data; 0: not known
	Staged map[string]string `json:"staged,omitempty"` // program → its version, or why it cannot be staged; see ParseResult
}

// QuotaUsed is what counts for the quota: etcd's whole file, and what a Theseus has in use.
func (m *Member) QuotaUsed() int64 {
	if m.Theseus != "" && m.DBInUse > 0 {
		return m.DBInUse
	}
	return m.DBSize
}

// Runs names what a member runs, for people.
func (m Member) Runs() string {
	switch {
	case m.Theseus != "":
		return "Theseus " + m.Theseus
	case m.Server.IsZero():
		return "unknown (no response)"
	}
	return "etcd " + m.Server.String()
}

// Trouble says why a member is not healthy by its own account, or returns "".
func Trouble(v Member) string {
	switch {
	case v.Err != "" && v.Cause.Denied():
		return v.Name + " cannot be asked without a valid --user and --password-file (" + v.Err + ")"
	case v.Err != "":
		return v.Name + " does not answer (" + v.Err + ")"
	case v.Leader == 0:
		return v.Name + " sees no leader"
	case !v.Healthy && v.Reason != "":
		return v.Name + " is not healthy (" + v.Reason + ")"
	case !v.Healthy:
		return v.Name + " is not healthy"
	}
	return ""
}

// Settings are what a member was started with.
type Settings struct {
	Args []string          `json:"args,omitempty"`
	Env  map[string]string `json:"env,omitempty"`
	File string            `json:"file,omitempty"` // the text of its configuration file; nothing else counts then

	Package string `json:"package,omitempty"` // that Binary came from; without one it is the target's
}

// Hash is a member's hash of all keys up to a revision.
type Hash struct {
	Revision, Compacted int64
	Hash                uint32
}

// Alarm is one that is raised, for the member that has it.
type Alarm struct {
	Member uint64 `json:"member"`
	Name   string `json:"name"` // NOSPACE or CORRUPT
}

// Peer is a member as another one sees it.
type Peer struct {
	ID      uint64   `json:"id"`
	Name    string   `json:"name,omitempty"` // empty: added and never started
	Peers   []string `json:"peers"`
	Clients []string `json:"clients,omitempty"`
	Learner bool     `json:"learner,omitempty"`
	// Malformed are the peer URLs, as stored, that current Go cannot parse. Peers has their canonical form.
	Malformed []string `json:"malformed,omitempty"`
}

// V2Use is what one member shows of the v2 API.
type V2Use struct {
	Served   bool    `json:"served,omitempty"`
	Keys     int     `json:"keys,omitempty"`     // keys and directories that could be read
	Auth     bool    `json:"auth,omitempty"`     // v2 authentication is on, or v2 users or roles exist
	Complete bool    `json:"complete,omitempty"` // it returns hidden keys, users and roles, which etcd does not
	Watchers int     `json:"watchers,omitempty"`
	Requests int64   `json:"requests,omitempty"` // writes and failed reads since it started
	Rate     float64 `json:"rate,omitempty"`     // requests per second while facts were gathered
	Open     bool    `json:"open,omitempty"`     // a client without credentials can read the root directory
	Bytes    int64   `json:"bytes,omitempty"`    // of the keys that could be read, as Theseus counts them
	Garbled  int     `json:"garbled,omitempty"`  // entries in which etcd replaces, or would replace, bytes that are not UTF-8
	Denied   bool    `json:"denied,omitempty"`   // the inventory's login may not read the keys
	Err      string  `json:"err,omitempty"`      // why the keys could not be read
}

// AuthOn reports whether the member has authentication enabled.
func (m Member) AuthOn() bool { return m.Auth || m.AuthByCertificate }

// ShowsProgram reports whether the facts tell Theseus from etcd. The status of Theseus is that of etcd 3.7, and only
// /version, which also gives the cluster version, tells them apart. A slow member may respond only to the first.
func (m Member) ShowsProgram() bool {
	olderEtcd := !m.Server.IsZero() && m.Server.Less(version.V3_7)
	return m.Err == "" && (m.Theseus != "" || olderEtcd || !m.Cluster.IsZero())
}

// RunsEtcd reports whether the member is known to run etcd, and not Theseus.
func (m Member) RunsEtcd() bool { return m.ShowsProgram() && m.Theseus == "" }
