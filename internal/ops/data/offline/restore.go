package offline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"theseus/internal/storage/backend"
	"theseus/internal/storage/vfs"
)

// restoreFlags are the flags of `snapshot restore`.
type restoreFlags struct {
	dataDir, walDir            string
	name, cluster, token, peer string
	skipHash, markCompacted    bool
	keepPin, toClock           bool
	move                       bool // the file is the member's; only for other rooms, as is change
	change                     func(*backend.Backend) error
	v2                         []byte
	onRead                     func(bytes int64)
	bump                       uint64
	term                       uint64 // the highest that the old cluster is known to have reached
	mapBytes                   uint64 // accepted and logged: what is needed is known
}

func (t *tool) restoreCommand() *cobra.Command {
	var f restoreFlags
	cmd := &cobra.Command{
		Use:   "restore <filename> --data-dir {output dir} [options]",
		Short: "Restores an etcd member snapshot to an etcd directory",
		RunE: run(func(args []string) error {
			if len(args) != 1 {
				return badArgs("snapshot restore requires exactly one argument")
			}
			if (f.bump > 0) != f.markCompacted {
				return badArgs("--mark-compacted required if --revision-bump > 0")
			}
			return t.restore(args[0], f)
		}),
	}
	flags := cmd.Flags()
	flags.StringVar(&f.dataDir, "data-dir", "", "Path to the output data directory")
	flags.StringVar(&f.walDir, "wal-dir", "", "Path to the WAL directory (use --data-dir if none given)")
	flags.StringVar(&f.cluster, "initial-cluster", "default=http://localhost:2380", "Initial cluster configuration for restore bootstrap")
	flags.StringVar(&f.token, "initial-cluster-token", "etcd-cluster", "Initial cluster token for the etcd cluster during restore bootstrap")
	flags.StringVar(&f.peer, "initial-advertise-peer-urls", "http://localhost:2380", "List of this member's peer URLs to advertise to the rest of the cluster")
	flags.StringVar(&f.name, "name", "default", "Human-readable name for this member")
	flags.BoolVar(&f.skipHash, "skip-hash-check", false, "Ignore snapshot integrity hash value (required if copied from data directory)")
	flags.Uint64Var(&f.mapBytes, "initial-memory-map-size", 10737418240, "Initial memory map size of the database in bytes. It uses the default value if not defined or defined to 0")
	flags.Uint64Var(&f.bump, "bump-revision", 0, "How much to increase the latest revision after restore")
	flags.BoolVar(&f.markCompacted, "mark-compacted", false, "Mark the latest revision after restore as the point of scheduled compaction (required if --bump-revision > 0, disallowed otherwise)")
	_, _ = cmd.MarkFlagDirname("data-dir"), cmd.MarkFlagDirname("wal-dir") // fail for unknown flags only
	return cmd
}

// restore makes the data directory of a new member out of a snapshot. It is made
// under a temporary name; what fails leaves nothing behind.
func (t *tool) restore(path string, f restoreFlags) (err error) {
	p, err := newPlan(f.name, f.cluster, f.token, f.peer)
	if err != nil {
		return err
	}
	if f.dataDir == "" {
		f.dataDir = f.name + ".etcd"
	}
	if err := t.checkDataDir(f.dataDir); err != nil {
		return err
	}
	wals := walDir(f.dataDir, f.walDir)
	if why := occupied(t.fs, wals); why != "" {
		return t.refusal(fmt.Sprintf("wal-dir %q exists", wals), why)
	}
	log := t.logger()
	fields := []zap.Field{
		zap.String("path", path), zap.String("wal-dir", wals), zap.String("data-dir", f.dataDir),
		zap.String("snap-dir", snapDir(f.dataDir)), zap.Uint64("initial-memory-map-size", f.mapBytes),
	}
	log.Info("restoring snapshot", fields...)
	r := &restoring{tool: t, log: log, from: path, flags: f, plan: p, place: newPlacement(t.fs, f.dataDir, f.walDir)}
	if err := r.place.prepare(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.place.clean()) }()
	if err := r.buildOrUndo(); err != nil {
		return err
	}
	if err := r.place.keepOwner(); err != nil {
		return err
	}
	if err := r.place.publish(); err != nil {
		return err
	}
	log.Info("restored snapshot", fields...)
	return nil
}

func (t *tool) checkDataDir(dir string) error {
	if why := occupied(t.fs, dir); why != "" {
		return t.refusal(fmt.Sprintf("data-dir %q not empty or could not be read", dir), why)
	}
	return nil
}

// buildOrUndo leaves nothing behind when a signal ends it either.
func (r *restoring) buildOrUndo() error {
	if r.undoAtSignal != nil {
		defer r.undoAtSignal(func() { _ = r.place.clean() })()
	}
	return r.build()
}

// occupied says why a restore cannot use a directory; "" if it is absent or empty. As for a
// starting member, lost+found and hidden entries do not count: a new volume has those.
func occupied(fs vfs.FS, dir string) string {
	entries, err := fs.ReadDir(dir)
	switch {
	case errors.Is(err, os.ErrNotExist) && taken(fs, dir):
		return "it is a link that leads nowhere"
	case errors.Is(err, os.ErrNotExist):
		return ""
	case err != nil:
		return err.Error()
	}
	for _, e := range entries {
		if name := e.Name(); name != "lost+found" && !strings.HasPrefix(name, ".") {
			return fmt.Sprintf("it contains %q; move that away, or choose another directory", name)
		}
	}
	return ""
}

// refusal is etcdutl's text, followed by the reason unless the program runs as etcdutl.
func (t *tool) refusal(text, why string) error {
	if t.name == utlName {
		return errors.New(text)
	}
	return errors.New(text + ": " + why)
}

// taken tells whether something has that name, be it a link that leads nowhere.
func taken(fs vfs.FS, path string) bool {
	path = filepath.Clean(path)
	beside, err := fs.ReadDir(filepath.Dir(path))
	if errors.Is(err, os.ErrNotExist) {
		return false
	}
	return err != nil || slices.ContainsFunc(beside, func(e os.DirEntry) bool { return e.Name() == filepath.Base(path) })
}

// placement is where a restore works and where its result goes. An empty directory
// that is there already may be a mount point: work is done within it, and only what
// belongs in it is renamed.
type placement struct {
	fs           vfs.FS
	within       string // the existing directory that the member folder goes to, or its parent
	work         string // temporary, on the same file system as the result
	data, wals   string // the result: data directory, and the separate log directory or ""
	dataIsThere  bool
	walsAreThere bool
	walWork      string   // temporary, beside wals or within it
	walsMoved    []string // what has been moved to wals
	made         []string // folders that did not exist before
	done         bool
}

// newPlacement decides on the names; wals is empty unless the log has its own place.
func newPlacement(fs vfs.FS, data, wals string) *placement {
	p := &placement{fs: fs, data: filepath.Clean(data), wals: wals}
	p.within = filepath.Dir(p.data)
	suffix := ".restore." + strconv.Itoa(os.Getpid()) + ".tmp"
	if _, err := p.fs.Stat(p.data); err == nil {
		p.dataIsThere, p.within = true, p.data
		p.work = filepath.Join(p.data, "member"+suffix)
	} else {
		p.work = p.data + suffix
	}
	if wals != "" {
		p.wals = filepath.Clean(wals)
		p.walWork = p.wals + suffix
		if _, err := p.fs.Stat(p.wals); err == nil {
			p.walsAreThere, p.walWork = true, filepath.Join(p.wals, "wal"+suffix)
		}
	}
	return p
}

// memberWork is the member folder while it is being made.
func (p *placement) memberWork() string {
	if p.dataIsThere {
		return p.work
	}
	return filepath.Join(p.work, "member")
}

// walsWork is the log directory while it is being made.
func (p *placement) walsWork() string {
	if p.wals != "" {
		return p.walWork
	}
	return filepath.Join(p.memberWork(), "wal")
}

// prepare makes the folders that the work is done in.
func (p *placement) prepare() error {
	for _, dir := range []string{p.memberWork(), filepath.Dir(p.walsWork())} {
		if err := p.makeAll(dir); err != nil {
			return errors.Join(err, p.clean())
		}
	}
	return nil
}

// makeAll is MkdirAll that remembers what it has made.
func (p *placement) makeAll(dir string) error {
	if _, err := p.fs.Stat(dir); err == nil || dir == filepath.Dir(dir) {
		return err
	}
	if err := p.makeAll(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := p.fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	p.made = append(p.made, dir)
	return nil
}

// keepOwner gives what root has made to the owner of the data directory, if that exists.
func (p *placement) keepOwner() error {
	o := ownerToKeep(p.data)
	err := o.give(p.work)
	if p.walWork != "" {
		err = errors.Join(err, o.give(p.walWork))
	}
	for _, dir := range p.made {
		err = errors.Join(err, o.give(dir))
	}
	return err
}

// publish gives the result its names. The log comes first: a server that finds a log
// without a database stops, one that finds a database without a log would begin a
// new cluster on it.
func (p *placement) publish() error {
	if p.wals != "" {
		if err := p.publishWAL(); err != nil {
			return err
		}
	}
	to := p.data
	if p.dataIsThere {
		to = filepath.Join(p.data, "member")
	}
	if err := p.rename(p.work, to); err != nil {
		return err
	}
	p.done = true
	return nil
}

// publishWAL moves the log to its own directory: as a whole, or file by file into one that exists.
func (p *placement) publishWAL() error {
	if !p.walsAreThere {
		if err := p.rename(p.walWork, p.wals); err != nil {
			return err
		}
		p.walsMoved = []string{p.wals}
		return nil
	}
	files, err := p.fs.ReadDir(p.walWork)
	if err != nil {
		return err
	}
	for _, f := range files {
		to := filepath.Join(p.wals, f.Name())
		if err := p.fs.Rename(filepath.Join(p.walWork, f.Name()), to); err != nil {
			return err
		}
		p.walsMoved = append(p.walsMoved, to)
	}
	if err := p.fs.Remove(p.walWork); err != nil {
		return err
	}
	return p.fs.SyncDir(p.wals)
}

// rename moves a directory durably.
func (p *placement) rename(from, to string) error {
	if err := p.fs.SyncDir(from); err != nil {
		return err
	}
	if err := p.fs.Rename(from, to); err != nil {
		return err
	}
	return p.fs.SyncDir(filepath.Dir(to))
}

// clean removes everything unless publish was done.
func (p *placement) clean() error {
	if p.done {
		return nil
	}
	err := p.fs.RemoveAll(p.work)
	if p.walWork != "" {
		err = errors.Join(err, p.fs.RemoveAll(p.walWork))
	}
	for _, moved := range p.walsMoved {
		err = errors.Join(err, p.fs.RemoveAll(moved))
	}
	for i := len(p.made) - 1; i >= 0; i-- {
		_ = p.fs.Remove(p.made[i]) // gone already, or in use by somebody else meanwhile
	}
	return err
}
