package backup

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/internal/etcd/api"
	"theseus/internal/etcd/samedata"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup/changelog"
	"theseus/internal/ops/backup/index"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/ops/backup/scratch"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/output/progress"
	"theseus/internal/statemachine/machine"
	"theseus/internal/statemachine/member"
	"theseus/internal/storage/pace"
	"theseus/internal/storage/storehash"
	"theseus/internal/storage/vfs"
)

// maxClusterName is in characters, so that there is room behind it in the names of files.
const maxClusterName = 100

// Source is a client of the cluster; *clientv3.Client is one. Snapshot asks the member
// that the image is to come from, so a client for Take has that endpoint only.
type Source interface {
	Snapshot(ctx context.Context) (io.ReadCloser, error)
	Status(ctx context.Context, endpoint string) (*clientv3.StatusResponse, error)
	HashKV(ctx context.Context, endpoint string, rev int64) (*clientv3.HashKVResponse, error)
	MemberList(ctx context.Context, opts ...clientv3.OpOption) (*clientv3.MemberListResponse, error)
}

// Options say what is backed up, and where to.
type Options struct {
	Archive   string            // as objectstore.Open takes it; made if it is missing
	Cluster   string            // the operator's name for it: letters, digits, dots and dashes
	Source    Source            // a client of one member, with login and TLS
	Endpoint  string            // of that member
	Witnesses []string          // endpoints of all members, which are asked for their hash; default: Endpoint
	Connect   Connect           // makes a client of a witness that cannot be asked for a hash: an old or a large etcd
	Anonymous Connect           // as in RunOptions; if it is set, voters that Witnesses lack are asked too
	Known     []string          // endpoints that may lead to those, beside their advertised ones
	Tool      string            // the program's version, for the manifest
	Progress  func(Progress)    // called now and then, from the goroutine of Take; may be nil
	FS        vfs.FS            // nil: vfs.OS
	Log       string            // of the archive, where somebody keeps the changes that follow
	V2        sources.V2Options // for the v2 data

	NoV2           bool // leave out the v2 data
	RequireQuorum  bool // return ErrNoQuorum instead of marking the backup as possibly stale
	RequireOwner   bool // return ErrOtherCluster instead of keeping the backup as a separate history
	ReplaceCluster bool // take over the name Cluster if it belongs to another cluster

	logCluster manifest.ID // the cluster of Log, if it is known
}

// Connect makes a client of one member alone; the caller closes it.
type Connect = func(endpoint string) (*clientv3.Client, error)

// Progress is how far a backup has come.
type Progress struct {
	Stage Stage
	Done  int64 // bytes of the image
	Total int64 // bytes the source said that it has; what is sent may be less
}

// Stage is what Take is at.
type Stage string

// The stages, in their order.
const (
	Receiving Stage = "receiving" // the image from the member
	Restoring Stage = "restoring" // into a scratch store
	Comparing Stage = "comparing" // with the live members
	Kept      Stage = "kept"      // it is a backup now
)

// Bounds of what is waited for.
const (
	askTimeout   = 10 * time.Second       // for an answer to a small question
	liveTimeout  = 3 * time.Second        // for a sign of life of a witness
	stallTimeout = 30 * time.Second       // without a byte of the image
	hashTimeout  = 2 * time.Minute        // for reading a whole store
	levelTimeout = 30 * time.Second       // for a member that lags behind the image
	askAgain     = 100 * time.Millisecond // between two questions to one that lags
	chunkBytes   = 256 << 10
)

// ErrDiffers says that a live member does not hold what the image does: another try
// finds the same, and the member that differs has to be found first.
var ErrDiffers = errors.New("backup verification failed")

// Tool names this program and, where the build knows it, its commit.
func Tool() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "theseus"
	}
	return strings.TrimSpace("theseus " + info.Main.Version)
}

// errTooOld is what members before 3.3 answer when they are asked for a hash.
var errTooOld = errors.New("the member is too old to report a hash")

// errKeptHash is of members since 3.5.5 that are asked for the revision of their last
// compaction: what they tell is of the records before it, for good.
var errKeptHash = errors.New("the member reports a hash from before its last compaction")

// taking is one backup under way.
type taking struct {
	o     Options
	fs    vfs.FS
	dir   string            // where the image comes to lie: in the archive, or on the way there
	far   objectstore.Store // nil: the archive is a directory
	m     manifest.Manifest
	total int64       // bytes the source has, by its status
	floor int64       // revision that the cluster had acknowledged when the backup began
	lost  manifest.ID // the cluster that the calling Run has followed and cannot follow further
	v2    []byte      // the v2 store; nil: none

	release func() // ends the hold on the partial snapshot

	early      earlyHashes     // of the witnesses that send a snapshot
	fileHashed bool            // the source's hash is that of the received file
	hashless   []bool          // by witness: it has no hash to give, so its keys are compared
	revisions  samedata.Result // of the witnesses
	listed     *index.Cluster  // the archive when the backup began; nil: unreadable

	unnamed []manifest.Witness // the voters for which the operator has named no endpoint
}

// Take makes one backup, proves it, and returns its manifest. A file that could not be
// proven is kept beside the backups and named in the error.
func Take(ctx context.Context, o Options) (manifest.Manifest, error) {
	t := &taking{o: o, fs: cmp.Or(o.FS, vfs.OS)}
	if len(t.o.Witnesses) == 0 {
		t.o.Witnesses = []string{o.Endpoint}
	}
	if t.o.Progress == nil {
		t.o.Progress = func(Progress) {}
	}
	if !manifest.PlainName(o.Cluster) || len(o.Cluster) > maxClusterName {
		return manifest.Manifest{}, fmt.Errorf("invalid cluster name %q: use letters, digits, dots and dashes", o.Cluster)
	}
	if err := t.place(ctx); err != nil {
		return manifest.Manifest{}, err
	}
	if t.far != nil {
		work, err := scratch.NewDir("", scratch.TempPrefix)
		if err != nil {
			return manifest.Manifest{}, err
		}
		defer func() { _ = work.Remove() }()
		t.dir = work.Path
	}
	t.useEtcd2(ctx)
	if err := t.ask(ctx); err != nil {
		return manifest.Manifest{}, sources.Fault{Err: fmt.Errorf("query %s: %w", o.Endpoint, err)}
	}
	if err := t.confirm(ctx); err != nil {
		return manifest.Manifest{}, sources.Fault{Err: fmt.Errorf("query %s: %w", o.Endpoint, err)}
	}
	t.findUnnamed(ctx)
	if err := t.compareRevisions(ctx); err != nil {
		return manifest.Manifest{}, sources.Fault{Err: err}
	}
	if err := t.admitOrWait(ctx); err != nil {
		return manifest.Manifest{}, err
	}
	if err := makeArchive(t.fs, t.dir); err != nil {
		return manifest.Manifest{}, err
	}
	if err := t.makeRoom(ctx); err != nil {
		return manifest.Manifest{}, err
	}
	t.release = func() {}
	defer func() { t.release() }()
	defer t.early.stop()
	part, err := t.receive(ctx)
	if err != nil {
		return manifest.Manifest{}, err
	}
	t.early.received(part)
	if err := t.prove(ctx, part); err != nil {
		if ctx.Err() != nil && !errors.Is(err, ErrDiffers) { // there is nothing about it to look at
			return manifest.Manifest{}, errors.Join(err, t.fs.Remove(part))
		}
		return manifest.Manifest{}, t.unproven(ctx, part, err)
	}
	if err := t.keep(ctx, part); err != nil {
		return manifest.Manifest{}, err
	}
	t.addToIndex(ctx)
	t.o.Progress(Progress{Stage: Kept, Done: t.m.Size, Total: t.m.Size})
	return t.m, nil
}

// Dial connects to one member; the caller closes the client.
type Dial func(ctx context.Context, endpoint string) (*clientv3.Client, error)

// TakeFromBest is Take that chooses Source and Endpoint among the Witnesses.
func TakeFromBest(ctx context.Context, o Options, dial Dial) (m manifest.Manifest, err error) {
	probe := func(ctx context.Context, endpoint string) sources.State {
		cli, err := dial(ctx, endpoint)
		if err != nil {
			return sources.State{Err: err}
		}
		defer func() { _ = cli.Close() }()
		t := &taking{o: Options{Source: cli, Endpoint: endpoint, V2: o.V2}}
		t.useEtcd2(ctx)
		return sources.Probe(ctx, t.o.Source, endpoint)
	}
	take := func(endpoint string, stale bool) error {
		cli, err := dial(ctx, endpoint)
		if err != nil {
			return sources.Fault{Err: err}
		}
		defer func() { _ = cli.Close() }()
		one := o
		one.Source, one.Endpoint, one.RequireQuorum = cli, endpoint, !stale
		m, err = Take(ctx, one)
		return err
	}
	err = sources.Choice{Endpoints: o.Witnesses, AllowStale: !o.RequireQuorum, Probe: probe, Take: take}.Run(ctx)
	return m, err
}

// place decides where the image comes to: into the archive, or, if that is no directory,
// into one of its own first.
func (t *taking) place(ctx context.Context) (err error) {
	if t.dir, err = objectstore.DirOf(t.o.Archive); err == nil {
		return nil
	}
	if t.far, err = openArchive(t.o.Archive); err != nil {
		return err
	}
	if _, err := t.far.List(ctx, t.o.Cluster+"-none"); err != nil { // told before an image is fetched for it
		return err
	}
	return t.far.Ready(ctx)
}

// ask learns what the manifest says beside the image.
func (t *taking) ask(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, askTimeout,
		fmt.Errorf("%w within %s: check that the member is running", remote.ErrSilent, askTimeout))
	defer cancel()
	st, err := t.o.Source.Status(ctx, t.o.Endpoint)
	if err == nil && st.Header == nil {
		err = errors.New("the response has no header: check that the endpoint is an etcd server")
	}
	if err != nil {
		return remote.Explain(ctx, err)
	}
	list, err := t.o.Source.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return remote.Explain(ctx, err)
	}
	t.total = st.DbSize
	t.m = manifest.Manifest{Cluster: t.o.Cluster, ClusterID: manifest.ID(st.Header.ClusterId), Term: st.RaftTerm, Tool: t.o.Tool, Log: t.o.Log,
		Versions: manifest.Versions{Server: st.Version, Storage: st.StorageVersion}}
	t.m.QuotaBytes = st.DbSizeQuota
	t.m.Source.ID = manifest.ID(st.Header.MemberId)
	for _, p := range list.Members {
		m := manifest.Member{ID: manifest.ID(p.ID), Name: p.Name, PeerURLs: p.PeerURLs, ClientURLs: p.ClientURLs, Learner: p.IsLearner}
		if t.m.Members = append(t.m.Members, m); p.ID == st.Header.MemberId {
			t.m.Source = m
		}
	}
	return nil
}

// confirm establishes that the source has every acknowledged write, or marks the backup.
func (t *taking) confirm(ctx context.Context) (err error) {
	t.floor, err = sources.Confirm(ctx, t.o.Source)
	if errors.Is(err, sources.ErrCannotRead) || (!t.o.RequireQuorum && errors.Is(err, sources.ErrNoQuorum)) {
		t.m.Stale, err = true, nil
	}
	return err
}

// receive writes the image to a file of its own, durably, and checks the sum that the
// member sends at the end. The returned path exists only when err is nil: half an image
// is nothing to keep.
func (t *taking) receive(ctx context.Context) (path string, err error) {
	t.m.ID = manifest.NewName(t.o.Cluster)
	t.m.File = t.m.ID + manifest.SnapshotSuffix
	path = filepath.Join(t.dir, t.m.ID+scratch.PartSuffix)
	f, err := t.fs.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return "", fmt.Errorf("create the snapshot file: %w", err)
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("save the snapshot of %s: %w", t.o.Endpoint, err)
			_ = t.fs.Remove(path) // what this call itself has begun
		}
	}()
	t.release = scratch.HoldPart(path)
	err = t.stream(ctx, pace.Writer(f), func() { t.beginHashes(ctx) })
	if err == nil {
		err = f.Sync()
	}
	if err = cmp.Or(err, f.Close()); err == nil {
		err = t.fs.SyncDir(t.dir)
	}
	return path, err
}

// stream copies the image. The last 32 bytes are the SHA-256 of all before them. It calls opened when the first bytes
// have come, from which moment the image's revision is fixed.
func (t *taking) stream(ctx context.Context, to io.Writer, opened func()) error {
	paced := t.paced(ctx)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallTimeout, func() {
		cancel(fmt.Errorf("no data received for %s: try another member", stallTimeout))
	})
	defer stall.Stop()
	snapshot, err := t.o.Source.Snapshot(ctx)
	if err != nil {
		return sources.Fault{Err: remote.Explain(ctx, err)}
	}
	defer snapshot.Close() //nolint:errcheck // only read
	r := t.reader(ctx, snapshot, paced)
	defer func() { _ = r.Close() }()
	sum := storehash.NewChecksum()
	to = io.MultiWriter(sum, progress.Begin(ctx, "receiving the snapshot", t.total), to)
	buf := make([]byte, chunkBytes)
	for {
		n, err := r.Read(buf)
		stall.Reset(stallTimeout)
		if _, werr := to.Write(buf[:n]); werr != nil {
			return werr
		}
		if t.m.Size == 0 && n > 0 {
			opened()
		}
		t.m.Size += int64(n)
		t.o.Progress(Progress{Stage: Receiving, Done: t.m.Size, Total: t.total})
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return sources.Fault{Err: remote.Explain(ctx, err)}
		}
	}
	t.m.Taken = time.Now().UTC().Truncate(time.Second)
	whole, _, matches := sum.End()
	t.m.SHA256 = hex.EncodeToString(whole)
	if t.m.Size%512 != sha256.Size || !matches {
		return sources.Fault{Err: fmt.Errorf("the %d bytes received do not end with a matching checksum: "+
			"try again, or use another member", t.m.Size)}
	}
	return nil
}

// paced reports whether to limit the rate of the snapshot. The file of an etcd member grows while
// its snapshot is open, so one near its quota is read at full speed. So is Theseus, whose store
// may be so large that a compaction would pass the image before it could be compared.
func (t *taking) paced(ctx context.Context) bool {
	if t.total <= storehash.SmallBytes {
		return false
	}
	source := t.member(t.o.Endpoint)
	status, err := source.Status(ctx)
	return err == nil && status.Theseus == "" && !source.NearQuota(ctx)
}

// reader returns a reader of r that ends with ctx. If it is paced, it yields to the source's clients.
func (t *taking) reader(ctx context.Context, r io.Reader, paced bool) io.ReadCloser {
	if paced {
		return t.member(t.o.Endpoint).Paced(ctx, r)
	}
	return pace.Reader(ctx, r, nil)
}

// mayHaveV2 reports whether to look for v2 data. etcd 3.6 does not start with any, so its HTTP port need not be
// reachable. Only that port tells etcd 3.7 from Theseus.
func (t *taking) mayHaveV2() bool {
	server, err := version.Parse(t.m.Versions.Server)
	return !t.o.NoV2 && (err != nil || server.Trunc() != version.V3_6)
}

// prove restores the image and compares the result with the live members.
func (t *taking) prove(ctx context.Context, path string) (err error) {
	if t.m.NoV2 = t.o.NoV2; t.mayHaveV2() {
		if t.v2, err = t.takeV2(ctx); err != nil {
			return err
		}
	}
	t.o.Progress(Progress{Stage: Restoring, Done: t.m.Size, Total: t.m.Size})
	s, err := scratch.Open(ctx, t.dir, path, t.m.Size, t.v2, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	t.m.Revision, t.m.Compacted, t.m.Keys = s.Revision, s.Compacted, s.KV.Len()
	if _, marked := s.KV.Get(nil); marked { // a revision bump leaves a record without a key
		t.m.Keys--
	}
	if s.Revision < t.floor {
		return sources.Fault{Err: fmt.Errorf("the snapshot ends at revision %d, before %d", s.Revision, t.floor)}
	}
	auth, err := readAuth(s.Backend)
	if err != nil {
		return err
	}
	t.m.Auth = &auth.Version
	if t.m.QuotaBytes == 0 { // etcd before 3.6
		t.m.QuotaBytes = t.member(t.o.Endpoint).Quota(ctx)
	}
	t.m.Versions.Cluster = string(s.Backend.Get(member.BucketCluster, []byte(member.VersionKey)))
	t.m.Versions.Storage = cmp.Or(t.m.Versions.Storage, string(s.Backend.Get(machine.BucketMeta, []byte(machine.StorageVersionKey))))
	if t.m.HashKV, err = s.Hash(t.m.Compacted); err != nil {
		return err
	}
	t.o.Progress(Progress{Stage: Comparing, Done: t.m.Size, Total: t.m.Size})
	progress.Note(ctx, "comparing the snapshot with the members")
	if manifest.V2Only(t.m.Versions.Cluster) {
		return cmp.Or(t.witnessEtcd2(), t.recordLineage(ctx, path, s))
	}
	t.m.Witnesses = t.testimony(ctx, path)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := t.judge(ctx, s); err != nil {
		return err
	}
	return t.recordLineage(ctx, path, s)
}

// keep gives the image its name, and then writes the manifest, which makes it a backup.
func (t *taking) keep(ctx context.Context, part string) error {
	data, err := t.m.Encode()
	if err == nil {
		err = t.keepV2(ctx)
	}
	if err != nil {
		return t.unproven(ctx, part, err)
	}
	if t.far != nil {
		return t.send(ctx, part, data)
	}
	if err := t.rename(part, filepath.Join(t.dir, t.m.File)); err != nil {
		return t.unproven(ctx, part, err)
	}
	path := filepath.Join(t.dir, t.m.ID+manifest.Suffix)
	if _, err := t.fs.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("write the manifest: %s already exists", path)
	}
	if err := vfs.WriteFileAtomic(t.fs, path, data, 0o600); err != nil {
		return fmt.Errorf("write the manifest: %w; no backup was created; the snapshot is kept as %s", err, t.m.File)
	}
	return nil
}

// send is keep for an archive that is no directory.
func (t *taking) send(ctx context.Context, part string, data []byte) error {
	err := t.upload(ctx, t.far, t.m.File, part)
	if err == nil {
		err = changelog.Create(ctx, t.far, t.m.ID+manifest.Suffix, data)
	}
	if err = errors.Join(err, pace.Remove(t.fs, part)); err != nil {
		t.withdraw(ctx)
		return fmt.Errorf("upload the backup to the archive: %w; no backup was created", err)
	}
	return nil
}

// rename never replaces a file: the ID is of this call alone.
func (t *taking) rename(from, to string) error {
	if _, err := t.fs.Stat(to); !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s already exists", to)
	}
	if err := t.fs.Rename(from, to); err != nil {
		return err
	}
	return t.fs.SyncDir(t.dir)
}

// old says that a member does not know the question at all.
func old(err error) bool { return status.Code(err) == codes.Unimplemented }

// later says that a member has not come to the revision yet.
func later(err error) bool { return api.IsError(err, rpctypes.ErrFutureRev) }
