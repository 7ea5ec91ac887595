// Package manifest describes a full backup: its manifest, and the names of its files in an archive.
// The format is in docs/format/archive.md.
package manifest

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/hexid"
	"theseus/internal/ops/backup/segment"
	"theseus/internal/ops/judge/lineage"
	"theseus/internal/ops/output/human"
	"theseus/internal/statemachine/authstate"
)

// Format is the version of the manifest that this package writes.
const Format = 1

// maxManifestBytes bounds what is read as a manifest.
const maxManifestBytes = 4 << 20

// ID is a 64-bit number of etcd's, written in hex as etcd's own tools do.
type ID = hexid.ID

// Manifest says what a backup is of, and what proved it.
type Manifest struct {
	ID        string    `json:"id"`      // also the name of its files
	Cluster   string    `json:"cluster"` // the operator's name for it
	ClusterID ID        `json:"clusterID"`
	Taken     time.Time `json:"taken"` // when the image was complete
	Source    Member    `json:"source"`
	Members   []Member  `json:"members"` // as the source saw them
	Versions  Versions  `json:"versions"`
	Term      uint64    `json:"term"` // of raft, at the source

	QuotaBytes int64 `json:"quotaBytes,omitempty"` // of the source; 0: not recorded; negative: none

	File   string `json:"file"` // beside the manifest
	Size   int64  `json:"size"` // bytes, with the checksum that the member put at the end
	SHA256 string `json:"sha256"`

	Revision  int64     `json:"revision"`
	Compacted int64     `json:"compacted"` // -1: never
	Keys      int64     `json:"keys"`
	HashKV    uint32    `json:"hashKV"`  // of the restored image at Revision, with Compacted
	Witnesses []Witness `json:"witness"` // the live members that were asked for theirs
	Tool      string    `json:"tool"`    // the Theseus that took it

	Stale     bool `json:"stale,omitempty"`     // no quorum confirmed it, so it may lack acknowledged writes
	Separate  bool `json:"separate,omitempty"`  // the name Cluster belonged to another cluster
	Continues ID   `json:"continues,omitempty"` // the cluster's ID before its last restore or recovery

	// Superseded is the reason for Separate if a restore on other hosts had replaced the cluster.
	Superseded bool `json:"superseded,omitempty"`
	// Admitted says that the writer has checked descent, so readers need not.
	Admitted bool `json:"admitted,omitempty"`

	// Lineage relates the backup to the earlier ones. It is nil if the writer has not compared them.
	Lineage *lineage.Record `json:"lineage,omitempty"`

	// Log names the log in which the changes after Revision begin; empty: nobody kept them.
	Log string `json:"log,omitempty"`

	Auth *authstate.Version `json:"auth,omitempty"` // of the users and roles in the snapshot; nil: not recorded

	V2    *V2Store `json:"v2,omitempty"`    // nil: the backup has no v2 data
	V2Err string   `json:"v2Err,omitempty"` // why v2 data that may exist could not be read
	NoV2  bool     `json:"noV2,omitempty"`  // the operator has left out any v2 data
}

// Member is one of the cluster.
type Member struct {
	ID         ID       `json:"id"`
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"`
	Learner    bool     `json:"learner,omitempty"`
}

// Versions are those of etcd's protocol and files. Empty: not known.
type Versions struct {
	Server  string `json:"server"` // of the source's program
	Cluster string `json:"cluster"`
	Storage string `json:"storage"` // since 3.6
}

// Witness is what one live member said of its own hash, or what was read of it where it
// is too old to tell one (before 3.3). Err is set where it proves nothing: a learner, or
// not there.
type Witness struct {
	Endpoint  string `json:"endpoint"`
	HashKV    uint32 `json:"hashKV,omitempty"`
	Compacted int64  `json:"compacted,omitempty"`
	ByKeys    bool   `json:"byKeys,omitempty"` // no hash: all its keys at Revision were read, and are equal
	Err       string `json:"err,omitempty"`
	Differs   bool   `json:"differs,omitempty"` // it contradicts the backup; Err is set too
	Name      string `json:"name,omitempty"`    // only of a member that was found in the member list
}

func (w Witness) label() string {
	if w.Name == "" || w.Endpoint == "" {
		return w.Name + w.Endpoint
	}
	return w.Name + " at " + w.Endpoint
}

func (m *Manifest) opponents() []Witness {
	return lists.Filter(m.Witnesses, func(w Witness) bool { return w.Differs })
}

// Disputed reports whether a member has contradicted the backup, and no majority of the witnesses has confirmed it.
func (m *Manifest) Disputed() bool { return len(m.opponents()) > 0 && 2*m.Proven() <= len(m.Witnesses) }

// Proven says how many live members had the same hash, or the same keys.
func (m *Manifest) Proven() int {
	return len(lists.Filter(m.Witnesses, func(w Witness) bool { return w.Err == "" }))
}

// Encode returns the manifest's file.
func (m *Manifest) Encode() ([]byte, error) {
	if err := Validate(m); err != nil {
		return nil, err
	}
	return Wrap(Format, m)
}

// Decode reads a manifest's file. Fields that it does not know are passed over: a later
// version may have more of them.
func Decode(data []byte) (Manifest, error) {
	if len(data) > maxManifestBytes {
		return Manifest{}, fmt.Errorf("manifest has %d bytes, more than the limit of %d", len(data), maxManifestBytes)
	}
	m, err := Unwrap[Manifest](Format, "manifest", data)
	if err != nil {
		return m, err
	}
	if err := Validate(&m); err != nil {
		return Manifest{}, err
	}
	return m, nil
}

var (
	plainName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]{0,199}$`)
	sumText   = lazy.Regexp(`^[0-9a-f]{64}$`)
)

// Validate names the first field that cannot be. The file is a name and not a path, so
// that a manifest never leads out of its archive.
func Validate(m *Manifest) error {
	switch {
	case !plainName().MatchString(m.ID):
		return fmt.Errorf("manifest: invalid id %q", m.ID)
	case m.Log != "" && !plainName().MatchString(m.Log):
		return fmt.Errorf("manifest: invalid log name %q", m.Log)
	case !plainName().MatchString(m.Cluster):
		return fmt.Errorf("manifest: invalid cluster name %q: use letters, digits, dots and dashes", m.Cluster)
	case m.File != m.ID+SnapshotSuffix:
		return fmt.Errorf("manifest: file %q is not %s", m.File, m.ID+SnapshotSuffix)
	case m.Size <= 0:
		return fmt.Errorf("manifest: invalid size %d", m.Size)
	case !sumText().MatchString(m.SHA256):
		return fmt.Errorf("manifest: sha256 %q is not 64 hex digits", m.SHA256)
	case m.Revision < 1 || m.Compacted < -1 || m.Compacted > m.Revision || m.Keys < 0:
		return fmt.Errorf("manifest: invalid combination of revision %d, compacted revision %d and %d keys", m.Revision, m.Compacted, m.Keys)
	case m.V2 != nil && (m.V2.Size <= 0 || !sumText().MatchString(m.V2.SHA256)):
		return fmt.Errorf("manifest: invalid size %d or sha256 %q of the v2 store", m.V2.Size, m.V2.SHA256)
	case m.Taken.IsZero():
		return errors.New("manifest: the field \"taken\" is missing")
	}
	return nil
}

// String is one line for people.
func (m *Manifest) String() string {
	text := m.summary() + StaleText(m.Stale)
	if m.Separate {
		text += "; SEPARATE HISTORY: the name belongs to another cluster"
	}
	for _, w := range m.Witnesses {
		if w.Err != "" {
			text += fmt.Sprintf("; warning: not confirmed by %s (%s)", w.label(), w.Err)
		}
	}
	return text
}

// StaleText is what follows the description of a backup that is possibly stale; otherwise "".
func StaleText(stale bool) string {
	if stale {
		return "; POSSIBLY STALE: taken without a quorum"
	}
	return ""
}

func (m *Manifest) summary() string {
	if V2Only(m.Versions.Cluster) {
		return m.ID + ": no v3 data at cluster version 2.3" + m.v2Text()
	}
	byKeys := len(lists.Filter(m.Witnesses, func(w Witness) bool { return w.ByKeys }))
	var proof []string
	if n := m.Proven() - byKeys; n > 0 {
		proof = append(proof, fmt.Sprintf("hash %d matches %s", m.HashKV, human.Count(n, "live member")))
	}
	if byKeys > 0 {
		proof = append(proof, fmt.Sprintf("all keys match %s (no hash available)", human.Count(byKeys, "live member")))
	}
	if len(proof) == 0 { // of a release that took such a backup
		proof = []string{"restored as a test, but not compared with any member"}
	}
	return fmt.Sprintf("%s: revision %d, %s, %s, %s", m.ID, m.Revision, human.Count(m.Keys, "key"),
		human.Bytes(m.Size), strings.Join(proof, ", ")) + m.v2Text()
}

// TakenSlack is how much a manifest's time may be before the backup's: it has whole seconds.
const TakenSlack = time.Second

// Precedes reports whether the users and roles in the snapshot are older than the marked ones.
// The version decides for a state that was seen before the snapshot was complete. A state seen
// afterwards wins even with a lower version, which a restored cluster can have.
func Precedes(m *Manifest, mark *segment.AuthMark) bool {
	switch {
	case mark.KeyRevision < m.Revision:
		return false
	case m.Auth == nil: // a manifest of 0.2.0
		return !mark.Time.Before(m.Taken)
	}
	return authstate.Version{Revision: mark.Revision, Enabled: mark.Enabled}.After(*m.Auth) || !mark.Time.Before(m.Taken.Add(TakenSlack))
}
