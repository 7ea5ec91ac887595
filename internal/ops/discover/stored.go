package discover

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/fnv"
	"path"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/health"
	"theseus/internal/ops/hostscan"
	"theseus/internal/ops/hostshell"
	"theseus/internal/shared/setting"
)

// The layout of a bbolt file.
const (
	pageHeaderBytes   = 16
	elementBytes      = 16
	bucketHeaderBytes = 16
	metaBytes         = 64
	branchPage        = 1
	leafPage          = 2
)

// Limits on what is read of a database. Its buckets and its members take a few pages.
const (
	maxPageReads = 16
	maxPageBytes = 1 << 20
)

var errUnreadablePages = errors.New("the pages of the member list are damaged")

// dataPath returns the path on the host of a file in the data directory of f, or "".
func dataPath(ctx context.Context, f hostscan.Found, name string) string {
	return hostscan.PathOf(ctx, f, path.Join(setting.ReadAll(f.Args, f.Env, f.File).DataDir(), name))
}

// lastWritten returns when f last wrote its data, in Unix seconds. It is 0 if there is none, and 1 if it is hidden.
func lastWritten(ctx context.Context, f hostscan.Found) (latest int64) {
	const script = `[ -z "$2" ] || LC_ALL=C stat -c %Y -- "$2/snap/db" "$2"/wal/*.wal`
	out, err := aboutProcess(ctx, f, script, dataPath(ctx, f, "member")) // either may be missing
	if errors.Is(err, hostshell.ErrDenied) {
		latest = 1
	}
	for word := range strings.FieldsSeq(out) {
		seconds, _ := strconv.ParseInt(word, 10, 64) // 0 for anything else
		latest = max(latest, seconds)
	}
	return latest
}

// storedRoster returns the members in the database of f. bbolt itself would need a copy of the whole file, and would
// crash on damage. This transfers a few pages, and takes no lock.
func storedRoster(ctx context.Context, f hostscan.Found) (roster, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*health.AskTimeout) // its disk may have stalled
	defer cancel()
	file := dataPath(ctx, f, "member/snap/db")
	db := pagedFile{read: func(blockBytes, first, count uint64) ([]byte, error) {
		number := func(n uint64) string { return strconv.FormatUint(n, 10) }
		const script = `exec dd "if=$2" "bs=$3" "skip=$4" "count=$5"`
		out, err := aboutProcess(ctx, f, script, file, number(blockBytes), number(first), number(count))
		return []byte(out), err
	}}
	return db.roster()
}

// pagedFile reads small buckets of a bbolt file.
type pagedFile struct {
	read      func(blockBytes, first, count uint64) ([]byte, error)
	pageBytes uint64
	reads     int
}

func (db *pagedFile) roster() (roster, error) {
	root, err := db.rootBucket()
	if err != nil {
		return roster{}, err
	}
	buckets, err := db.bucket(root)
	if err != nil {
		return roster{}, err
	}
	members, err := db.bucket(buckets["members"])
	if err != nil {
		return roster{}, err
	}
	r := roster{source: fromData}
	for _, text := range members {
		m := new(pb.Member)
		if err := json.Unmarshal(text, m); err != nil {
			return roster{}, errUnreadablePages
		}
		r.members = append(r.members, m)
	}
	meta, _ := db.bucket(buckets["meta"]) // without its index, the list counts as the oldest
	if index := meta["consistent_index"]; len(index) == 8 {
		r.progress = binary.BigEndian.Uint64(index)
	}
	return r, nil
}

// rootBucket returns the header of the root bucket in the newer of the valid meta pages.
func (db *pagedFile) rootBucket() (root []byte, err error) {
	const largestPage = 64 << 10
	head, err := db.read(4096, 0, largestPage/4096+1)
	if err != nil {
		return nil, err
	}
	var newest uint64
	for _, at := range []int{0, 4 << 10, 8 << 10, 16 << 10, largestPage} {
		if len(head) < at+pageHeaderBytes+metaBytes {
			break
		}
		meta := head[at+pageHeaderBytes:]
		sum := fnv.New64a()
		_, _ = sum.Write(meta[:56]) // it never fails
		size := uint64(binary.LittleEndian.Uint32(meta[8:]))
		valid := sum.Sum64() == binary.LittleEndian.Uint64(meta[56:]) && size <= largestPage
		if transaction := binary.LittleEndian.Uint64(meta[48:]); valid && transaction >= newest {
			newest = transaction
			db.pageBytes = size
			root = meta[16 : 16+bucketHeaderBytes]
		}
	}
	return root, nil
}

// bucket returns the contents of the bucket with this header, which a small bucket's only page follows.
func (db *pagedFile) bucket(header []byte) (map[string][]byte, error) {
	if len(header) < bucketHeaderBytes {
		return nil, errUnreadablePages
	}
	all := map[string][]byte{}
	if root := binary.LittleEndian.Uint64(header); root != 0 {
		return all, db.collectAt(root, all)
	}
	return all, db.collect(header[bucketHeaderBytes:], all)
}

func (db *pagedFile) collectAt(id uint64, all map[string][]byte) error {
	if db.reads++; db.reads > maxPageReads {
		return errUnreadablePages
	}
	page, err := db.read(db.pageBytes, id, 1)
	if err != nil {
		return err
	}
	if len(page) < pageHeaderBytes || binary.LittleEndian.Uint64(page) != id {
		return errUnreadablePages
	}
	if pages := 1 + uint64(binary.LittleEndian.Uint32(page[12:])); pages > 1 && pages*db.pageBytes <= maxPageBytes {
		if page, err = db.read(db.pageBytes, id, pages); err != nil {
			return err
		}
	}
	return db.collect(page, all)
}

func (db *pagedFile) collect(page []byte, all map[string][]byte) error {
	if len(page) < pageHeaderBytes {
		return errUnreadablePages
	}
	kind := binary.LittleEndian.Uint16(page[8:])
	count := int(binary.LittleEndian.Uint16(page[10:]))
	if (kind != branchPage && kind != leafPage) || pageHeaderBytes+count*elementBytes > len(page) {
		return errUnreadablePages
	}
	for i := range count {
		element := page[pageHeaderBytes+i*elementBytes:]
		if kind == branchPage {
			if err := db.collectAt(binary.LittleEndian.Uint64(element[8:]), all); err != nil {
				return err
			}
			continue
		}
		key := uint64(binary.LittleEndian.Uint32(element[4:]))
		value := key + uint64(binary.LittleEndian.Uint32(element[8:]))
		end := value + uint64(binary.LittleEndian.Uint32(element[12:]))
		const maxKeyBytes = 256 // the names of buckets and members are short
		if end > uint64(len(element)) || value-key > maxKeyBytes {
			return errUnreadablePages
		}
		all[string(element[key:value])] = element[value:end]
	}
	return nil
}
