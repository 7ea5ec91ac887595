package plan

import (
	"time"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

// Facts are what is known of a cluster and of what is wanted, at one moment. Nothing
// here is computed; what could not be learned is zero, and Err says why.
type Facts struct {
	Cluster string         `json:"cluster"`
	Taken   time.Time      `json:"taken"`
	Members []facts.Member `json:"members"`           // one of each inventory line, in its order
	Target  Target         `json:"target"`            // where every member is to end
	Hops    []Target       `json:"hops,omitempty"`    // binaries or images the operator named for the versions on the way
	Backup  Archive        `json:"backup"`            // where the backup is to go
	Limits  facts.Limits   `json:"limits"`            // the operator's, with defaults filled in
	Kube    []string       `json:"kube,omitempty"`    // versions of the kube-apiservers that use this cluster
	Login   bool           `json:"login,omitempty"`   // the inventory has a user and a password
	Scratch bool           `json:"scratch,omitempty"` // a rehearsal: the cluster is ours and holds a copy
	Learner string         `json:"learner,omitempty"` // peer URL of one that a rehearsal has added, and has not removed yet

	Hold    bool          `json:"hold,omitempty"`    // the cluster version is to stay down when all members have moved
	HoldFor time.Duration `json:"holdFor,omitempty"` // for so long at the most; 0: until 'finish'

	// ViaTheseus has the members reach an etcd target through Theseus, whose program is one of Hops.
	ViaTheseus bool `json:"viaTheseus,omitempty"`
	// ViaSnapshot is the consent to stop a serving cluster, and to rebuild its data for an older release.
	ViaSnapshot bool `json:"viaSnapshot,omitempty"`
	// Back is set for a rollback, which has a target for each member in place of Target.
	Back *Back `json:"back,omitempty"`
	// RemoveV2 is the consent to save and remove v2 keys that the target cannot keep.
	RemoveV2 bool `json:"removeV2,omitempty"`
	// GarbleV2 is the consent of [FlagGarbledV2].
	GarbleV2 bool `json:"garbleV2,omitempty"`

	// HashesOmitted says that the members were not asked for their hashes, because a backup compares their data.
	HashesOmitted bool `json:"hashesOmitted,omitempty"`

	LoginErr string `json:"loginErr,omitempty"` // why the cluster rejected the inventory's credentials

	PeerProblems []facts.PeerProblem `json:"peerProblems,omitempty"` // of new connections, now or on the way to the target
	Unsafe       []Unsafe            `json:"unsafe,omitempty"`

	// Edits says, by member, why its settings cannot be edited; "" means that they can. Only those members get
	// their settings translated.
	Edits map[string]string `json:"edits,omitempty"`
	// DropSettings are the security settings that the operator has agreed to lose.
	DropSettings []string `json:"dropSettings,omitempty"`

	// Remedies say, by member, what its host shows to be wrong and what to do. They are not stored.
	Remedies map[string]advice.Next `json:"-"`
}

// Unsafe is a reason why a healthy member might not come back with its data after a restart.
type Unsafe struct {
	Member string `json:"member"`
	Why    string `json:"why"`
	Next   string `json:"next"`
	// Program, if set, is the only binary, image or package to which the reason applies.
	Program string `json:"program,omitempty"`
	// Advice is Next as a value. It is not stored.
	Advice advice.Next `json:"-"`
}

// Learner is the name of a member that a rehearsal has in the cluster for a while.
const Learner = "theseus-rehearsal"

// Target is one version with the program that has it.
type Target struct {
	Version version.Version `json:"version"`           // of etcd's protocol
	Theseus bool            `json:"theseus,omitempty"` // a Theseus, which takes any 3.x and gives any back
	Product string          `json:"product,omitempty"` // a Theseus's own version; empty: not known
	Binary  string          `json:"binary,omitempty"`
	Image   string          `json:"image,omitempty"`
	Package string          `json:"package,omitempty"` // its file, or NAME=VERSION
}

// Archive is the place of backups.
type Archive struct {
	URL  string `json:"url"`            // dir:/path
	Free int64  `json:"free,omitempty"` // bytes; 0 means not known
	Full bool   `json:"full,omitempty"` // no byte is free
	Err  string `json:"err,omitempty"`
}
