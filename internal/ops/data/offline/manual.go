package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/output/printer"
	"theseus/internal/storage/vfs"
)

// utlName is the name under which everything is etcdutl's to the byte.
const utlName = "etcdutl"

// exitUsage is the exit code, under our own name, of a command line that makes no sense.
const exitUsage = 2

const manRoot = `Work on a stopped member's files and on snapshot files. It needs no server.

snapshot status, hashkv and verify are read-only. The other commands need exclusive access to the
data directory and wait up to --timeout for its lock.`

// manual is by the words of the command. UTL in the examples stands for our own name.
var manual = map[string]help.Page{
	"snapshot": {`Inspects and restores snapshots saved by ctl snapshot save.`, ``},
	"snapshot status": {`Shows a snapshot file's hash, revision, number of keys, size and storage version.
The checksum at the end of the file and every page are verified first.`,
		`UTL snapshot status backup.db -w table`},
	"snapshot restore": {`Creates the data directory of a new member from a snapshot. Run it once for every member of the
new cluster, with the same file, the same --initial-cluster and --initial-cluster-token, and
that member's own --name and --initial-advertise-peer-urls. The directory must be absent or
empty, apart from lost+found and hidden entries; it is filled completely or not at all.
The snapshot may be a pipe, or "-" for stdin.

Clients that remember revisions, such as Kubernetes, must not see the revision decrease. Raise it
with --bump-revision and --mark-compacted.`,
		`# a single member
UTL snapshot restore backup.db --data-dir data

# the first of three members
UTL snapshot restore backup.db --data-dir data --name m1 \
  --initial-cluster m1=http://10.0.0.1:2380,m2=http://10.0.0.2:2380,m3=http://10.0.0.3:2380 \
  --initial-advertise-peer-urls http://10.0.0.1:2380

# for Kubernetes
UTL snapshot restore backup.db --data-dir data --bump-revision 1000000000 --mark-compacted`},
	"hashkv": {`Hashes all keys and their history up to a revision, as ctl endpoint hashkv does for a running
member. Two members, or a member and its backup, have the same data if the hashes match.`,
		`UTL hashkv data/member/snap/db --rev 1200`},
	"defrag": {`Rewrites the database of a stopped member without the space that compactions have freed.
For a running member, use ctl defrag.`,
		`UTL defrag --data-dir data`},
	"migrate": {`Changes the storage version of a stopped member, for 3.5 and later. It cannot lower the cluster
version, which an older etcd also requires: use ctl downgrade enable on the running cluster.`,
		`UTL migrate --data-dir data --target-version 3.6`},
	"verify": {`Checks that the WAL, snapshots and database of a stopped member are consistent, without changing
them. For each problem it prints the file, the offset, the cause and the fix.

etcd's database has no checksums. A value whose zeros fit a sector of the file is reported as doubtful,
unless the log has the same value.`,
		`UTL verify --data-dir data

UTL verify --data-dir data --wal-dir /fast/wal -w json`},
	"salvage": {`Finds the newest consistent state in a member's damaged files, its log and its backups, and writes it to a
new data directory. It prints what is damaged, lost or uncertain, and never changes the original.

If no consistent state is complete, --best-effort takes the newest value of each key from every readable
page, the log and the backups. It lists the missing revisions and the keys that may be stale.
If that would save writes or values that the newest consistent state lacks, you must choose between
--best-effort and --exact. --other-data-dir adds the pages and the log of another member.

The result is a cluster of one member, with the same name and peer URLs. Its revision is raised, so that
watchers and caches start again. theseus cluster recover does all this over SSH, and restarts
the members.`,
		`UTL salvage --data-dir data --output-dir salvaged

# pages are damaged, and there is no backup
UTL salvage --data-dir data --output-dir salvaged --best-effort

# the database is lost: continue the newest backup with the log
UTL salvage --data-dir data --output-dir salvaged --archive /backups`},
	"version": {`Prints the version of the formats that this program writes.`, `UTL version`},
}

// ownName gives the tree our name and the manual.
func (t *tool) ownName(root *cobra.Command) {
	root.Use = t.name[strings.LastIndex(t.name, " ")+1:]
	root.Annotations = map[string]string{cobra.CommandDisplayNameAnnotation: t.name}
	root.SilenceErrors, root.SilenceUsage = true, true
	root.Short = "Works on a stopped member's data directory or a snapshot, as etcdutl does."
	root.Long = manRoot
	if t.name != utlName {
		command.Alias(root.PersistentFlags(), "write-out", "output", "o")
	}
	help.Apply(root, t.name, "UTL", manual)
	help.Visit(root, func(cmd *cobra.Command) {
		if fn := cmd.RunE; fn != nil {
			cmd.RunE = func(cmd *cobra.Command, args []string) error {
				t.ran = true
				return fn(cmd, args)
			}
		}
	})
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { _, _ = io.WriteString(t.stdout, help.Text(cmd)) })
}

// Command returns the definition of the tool with its manual, for help pages and completion. Use
// [Run] to run it. name is that of the program, such as "theseus offline".
func Command(name string) *cobra.Command {
	t := &tool{name: name}
	root := t.root()
	t.ownName(root)
	return root
}

// ownError says what failed and what to do next, and returns the exit code. usage
// tells that the command line could not even be read.
func (t *tool) ownError(path string, err error, usage bool) int {
	coded := new(exitError)
	usage = usage || errors.As(err, &coded)
	exit, concluded := errors.AsType[command.Exit](err)
	if !concluded || exit.Text != "" {
		_, _ = fmt.Fprintln(t.stderr, "Error:", err)
	}
	switch {
	case concluded:
		return exit.Code
	case errors.Is(err, printer.ErrUnknownFormat):
		_, _ = fmt.Fprintln(t.stderr, "The formats are fields, json, protobuf, simple and table.")
	case errors.Is(err, errNoHash):
		_, _ = fmt.Fprintln(t.stderr, "A file copied from a data directory has no hash: use --skip-hash-check for such a file. Otherwise take another snapshot.")
	case errors.Is(err, fs.ErrNotExist):
		_, _ = fmt.Fprintln(t.stderr, "Check the path.")
	case vfs.IsFull(err):
		_, _ = fmt.Fprintln(t.stderr, "Free space on that disk, or choose a path on another disk.")
	case errors.Is(err, fs.ErrPermission):
		_, _ = fmt.Fprintln(t.stderr, "Check the permissions of that path.")
	case usage:
		_, _ = fmt.Fprintf(t.stderr, "`%s --help` lists the arguments, flags and examples.\n", path)
	}
	if usage {
		return exitUsage
	}
	return exitFailed
}
