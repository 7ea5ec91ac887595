package offline

import (
	"errors"
	"fmt"
	"io"
	"time"

	"theseus/internal/storage/backend"
	"theseus/internal/storage/vfs"
)

// RestoreOptions say which new member a snapshot becomes. Cluster is the text of
// --initial-cluster, and PeerURLs is one of its URLs, or several with commas.
type RestoreOptions struct {
	DataDir  string // must not exist, or be empty but for lost+found and hidden entries
	Name     string
	Cluster  string
	PeerURLs string
	Token    string // default "etcd-cluster"
	// Bump raises the revision by so much and marks all before as compacted: clients that
	// have seen later revisions than the snapshot's find out. 0: neither.
	Bump uint64
	// ToClock makes a Bump go to a revision that no earlier restore has used. Several members would not agree on it.
	ToClock bool
	// Term is a Raft term that the old cluster has reached. The member starts above it, and above the snapshot's.
	Term uint64
	// Move takes the file for the member, where the file system lets it, and looks at no
	// checksum: it is for one that the caller has just made, without one.
	Move bool
	// Change puts into the database what the snapshot lacks, before it becomes the member's.
	Change func(*backend.Backend) error
	// KeepPin keeps the version pin, so that the new cluster can still go back to the old release.
	KeepPin bool
	// NoSync is for a member that nobody starts: a loss of power may leave anything of it.
	NoSync bool
	// V2 is the v2 store to start with, as the JSON of a Raft snapshot without membership. Nil: empty.
	V2 []byte
	// OnRead, if set, hears of the bytes that are read, from any goroutine: of an uncompressed file
	// once to copy it, and once to check it.
	OnRead func(bytes int64)
}

// Restore is `snapshot restore` for other rooms: the checksum is looked at, but for Move.
// What fails leaves nothing behind.
func Restore(file string, o RestoreOptions) error {
	if o.DataDir == "" || o.Name == "" {
		return errors.New("restore: the data directory and the member name are required")
	}
	if o.Token == "" {
		o.Token = "etcd-cluster"
	}
	t := &tool{name: "theseus offline", stdin: nil, stdout: io.Discard, stderr: io.Discard, fs: vfs.OS, noSync: o.NoSync}
	return t.restore(file, restoreFlags{dataDir: o.DataDir, name: o.Name, cluster: o.Cluster, token: o.Token, peer: o.PeerURLs,
		bump: o.Bump, toClock: o.ToClock, markCompacted: o.Bump > 0, move: o.Move, skipHash: o.Move, change: o.Change, v2: o.V2, onRead: o.OnRead,
		term: o.Term, keepPin: o.KeepPin})
}

// CheckDataDir returns the error that Restore would give for a data directory that is in use.
func CheckDataDir(dir string) error { return (&tool{fs: vfs.OS}).checkDataDir(dir) }

// CheckSnapshot compares a snapshot file with the checksum at its end.
func CheckSnapshot(file string) error { return CopySnapshot(file, io.Discard) }

// CopySnapshot is CheckSnapshot that writes the image, without the checksum, to w on the way.
func CopySnapshot(file string, w io.Writer) error {
	err := checkHash(vfs.OS, file, w)
	if errors.Is(err, errNoHash) {
		return fmt.Errorf("%s does not end in a checksum: it is truncated, or it is a copy of a running member's file", file)
	}
	if wrong := new(hashError); errors.As(err, &wrong) {
		return fmt.Errorf("%s is damaged: its stored checksum is %x, the computed one is %x", file, wrong.want, wrong.got)
	}
	return err
}

// ReadSnapshot calls read with the database in a snapshot, which may be compressed, or in the db file of a stopped
// member. It compares the checksum if there is one, and leaves the file unchanged.
func ReadSnapshot(file string, read func(*backend.Backend) error) error {
	t := &tool{fs: vfs.OS, timeout: time.Second}
	return t.withPlain(file, func(path string) error {
		info, err := t.fs.Stat(path)
		if err != nil {
			return err
		}
		if info.IsDir() {
			return fmt.Errorf("%s is a directory", path)
		}
		if hashed(info.Size()) {
			if err := CheckSnapshot(path); err != nil {
				return err
			}
		}
		return t.readDB(path, read)
	})
}
