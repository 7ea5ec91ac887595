// Package dbpeek reads the member list, the progress and the origin of a store on a host. bbolt itself would need a copy
// of the whole file, and would crash on damage. This transfers a few pages, and takes no lock.
package dbpeek

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/version"
	"theseus/internal/statemachine/auth"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/statemachine/mvcc"
	"theseus/internal/storage/boltpage"
)

// Limits on what is read of a database. Its buckets and its members take a few pages.
const (
	maxPageReads = 24
	maxPageBytes = 1 << 20
)

// ErrDamaged is the error for a file that was read, and is no intact database.
var ErrDamaged = errors.New("the pages of the member list are damaged")

// ErrEmpty is [ErrDamaged] for an intact file without a member list, as etcd creates before it has read its log.
var ErrEmpty = fmt.Errorf("%w, or were never written", ErrDamaged)

// Stored is what a database says about its cluster.
type Stored struct {
	Members []*pb.Member
	Removed bool   // some member has been removed
	Index   uint64 // of the last entry that it has applied; 0 if unknown
	// Downgrade is the target of the downgrade that etcd would find enabled, such as "3.4.0", or "".
	Downgrade string
	Version   version.Version // of the cluster
	Storage   version.Version // zero before etcd 3.6
	Revision  int64           // of the last write of a key; 0 if there is none
	Records   int64           // an estimate of the number of revisions of keys
	Auth      bool            // authentication is enabled

	Users map[string]*authpb.User // by name; nil without Auth, or if they could not be read
}

// Read reads a database through run, which runs a program on its host and returns the output.
func Read(file string, run func(argv ...string) (string, error)) (Stored, error) {
	db := pagedFile{read: func(blockBytes, first, count uint64) ([]byte, error) {
		number := func(n uint64) string { return strconv.FormatUint(n, 10) }
		out, err := run("dd", "if="+file, "bs="+number(blockBytes), "skip="+number(first), "count="+number(count))
		return []byte(out), err
	}}
	return db.stored()
}

// pagedFile reads small buckets of a bbolt file.
type pagedFile struct {
	read      func(blockBytes, first, count uint64) ([]byte, error)
	pageBytes uint64
	reads     int
	head      []byte // the start of the file, which came with the meta pages
}

func (db *pagedFile) stored() (Stored, error) {
	root, err := db.rootBucket()
	if err != nil {
		return Stored{}, err
	}
	buckets, err := db.bucket(root)
	if err != nil {
		return Stored{}, err
	}
	list, written := buckets[string(member.BucketMembers)]
	if !written {
		return Stored{}, ErrEmpty
	}
	members, err := db.nested(list)
	if err != nil {
		return Stored{}, err
	}
	var r Stored
	for _, text := range members {
		m := new(pb.Member)
		if err := json.Unmarshal(text, m); err != nil {
			return Stored{}, ErrDamaged
		}
		r.Members = append(r.Members, m)
	}
	removed, _ := db.nested(buckets[string(member.BucketRemoved)]) // it is only a hint
	r.Removed = len(removed) > 0
	meta, _ := db.nested(buckets[string(machine.BucketMeta)]) // the list is of use without the index
	if index := meta[machine.IndexKey]; len(index) == 8 {
		r.Index = binary.BigEndian.Uint64(index)
	}
	r.Storage, _ = version.Parse(string(meta[machine.StorageVersionKey]))
	cluster, _ := db.nested(buckets[string(member.BucketCluster)]) // likewise
	var downgrade struct {
		Target  string `json:"target-version"`
		Enabled bool   `json:"enabled"`
	}
	if json.Unmarshal(cluster[member.DowngradeKey], &downgrade) == nil && downgrade.Enabled {
		r.Downgrade = downgrade.Target
	}
	r.Version, _ = version.Parse(string(cluster[member.VersionKey])) // a new cluster has none
	settings, _ := db.nested(buckets[string(auth.BucketAuth)])       // a store of the v2 API has none
	r.Auth = string(settings[auth.EnabledKey]) == "\x01"
	r.Revision, r.Records = db.lastRevision(buckets[string(mvcc.Bucket)])
	if r.Auth {
		r.Users = db.users(buckets[string(auth.BucketUsers)])
	}
	return r, nil
}

// users returns all users, or nil.
func (db *pagedFile) users(bucket []byte) map[string]*authpb.User {
	records, err := db.nested(bucket)
	if err != nil {
		return nil
	}
	all := map[string]*authpb.User{}
	for name, record := range records {
		all[name] = new(authpb.User)
		if api.UnmarshalAnyText(record, all[name]) != nil {
			return nil
		}
	}
	return all
}

// rootBucket returns the root bucket in the newer of the valid meta pages.
func (db *pagedFile) rootBucket() (root boltpage.Bucket, err error) {
	const largestPage = 64 << 10
	head, err := db.read(4096, 0, largestPage/4096+1)
	if err != nil {
		return root, err
	}
	db.head = head
	var newest uint64
	for _, at := range []int{0, 4 << 10, 8 << 10, 16 << 10, largestPage} {
		if len(head) < at+boltpage.MetaEnd {
			break
		}
		page := boltpage.Page(head[at:])
		meta := page.Meta()
		valid := meta.Sum == page.MetaSum() && meta.PageBytes <= largestPage
		if valid && meta.TxID >= newest {
			newest = meta.TxID
			db.pageBytes = uint64(meta.PageBytes)
			root.Root = meta.Root
		}
	}
	return root, nil
}

// nested returns the contents of the bucket that is stored in a value.
func (db *pagedFile) nested(value []byte) (map[string][]byte, error) {
	b, ok := boltpage.ReadBucket(value)
	if !ok {
		return nil, ErrDamaged
	}
	return db.bucket(b)
}

// bucket returns the contents of a bucket.
func (db *pagedFile) bucket(b boltpage.Bucket) (map[string][]byte, error) {
	all := map[string][]byte{}
	if b.Root != 0 {
		return all, db.collectAt(b.Root, all)
	}
	return all, db.collect(b.Inline, all)
}

func (db *pagedFile) collectAt(id uint64, all map[string][]byte) error {
	page, err := db.page(id)
	if err != nil {
		return err
	}
	return db.collect(page, all)
}

// page returns a page with its overflow, unless that is too large.
func (db *pagedFile) page(id uint64) (boltpage.Page, error) {
	if db.reads++; db.reads > maxPageReads {
		return nil, ErrDamaged
	}
	page, err := db.readPages(id, 1)
	if err != nil {
		return nil, err
	}
	if len(page) < boltpage.HeaderBytes || page.ID() != id {
		return nil, ErrDamaged
	}
	if pages := 1 + uint64(page.Overflow()); pages > 1 && pages*db.pageBytes <= maxPageBytes {
		return db.readPages(id, pages)
	}
	return page, nil
}

func (db *pagedFile) readPages(id, count uint64) (boltpage.Page, error) {
	if size := uint64(len(db.head)); id < size && (id+count)*db.pageBytes <= size {
		return db.head[id*db.pageBytes : (id+count)*db.pageBytes], nil
	}
	return db.read(db.pageBytes, id, count)
}

func nodeOf(page boltpage.Page) (boltpage.Node, error) {
	if len(page) < boltpage.HeaderBytes {
		return boltpage.Node{}, ErrDamaged
	}
	n := page.Node()
	if (!n.Leaf && page.Kind() != boltpage.KindBranch) || !n.Fits() {
		return boltpage.Node{}, ErrDamaged
	}
	return n, nil
}

func (db *pagedFile) collect(page boltpage.Page, all map[string][]byte) error {
	n, err := nodeOf(page)
	if err != nil {
		return err
	}
	for i := range n.Count {
		if !n.Leaf {
			if err := db.collectAt(n.Child(i), all); err != nil {
				return err
			}
			continue
		}
		const maxKeyBytes = 256 // the names of buckets and members are short
		if e := n.Extent(i); e.End > uint64(len(n.Body)) || e.Value-e.Key > maxKeyBytes {
			return ErrDamaged
		}
		all[string(n.Key(i))] = n.Value(i)
	}
	return nil
}
