package executor

import (
	"context"
	_ "embed" // for delivered.sh
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/ops/host/launch"
)

// EtcdName is the file name under which etcd is installed.
const EtcdName = "etcd"

// ToolsBeside returns the etcdctl and etcdutl that lie beside a file of this machine.
func ToolsBeside(server string) (files []string) {
	for _, name := range []string{"etcdctl", "etcdutl"} {
		file := filepath.Join(filepath.Dir(server), name)
		if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
			files = append(files, file)
		}
	}
	return files
}

// PlainDir has a directory for each unit whose own program cannot be replaced. A drop-in names the etcd in there.
// In an image that is made of a site's, it has the tools of the new release.
const PlainDir = "/opt/etcd-bin"

// EtcdRepository names the images that are made of a site's image and another etcd.
const EtcdRepository = "localhost/etcd"

var etcdBuild = lazy.Regexp(`(^/opt/theseus/|/\.local/opt/theseus/|/programs-)[^/]+/build-[0-9a-f]+/etcd$`)

// IsEtcdBuild reports whether a file is the copy of etcd that an upgrade has made on a host.
func IsEtcdBuild(file string) bool { return etcdBuild().MatchString(file) }

// Delivered reports whether p is an etcd that an upgrade has brought, and that is not in the place of the site's own.
func Delivered(p Program) bool {
	return IsEtcdBuild(p.Binary) || strings.HasPrefix(p.Binary, PlainDir+"/") ||
		strings.HasPrefix(p.Image, EtcdRepository+":")
}

// Settlement is the change after which a member's definition starts its etcd without the help of this tool. The
// member keeps running. The zero value means that nothing is to be done.
type Settlement struct {
	Why string // what is unusual until then
	Fix string
	Do  func(context.Context) error // it can be repeated after a failure
}

// Neighbors is what only the caller of [Settler.Settle] knows about a host.
type Neighbors struct {
	Members bool     // it has other members, which may be stopped and use the same program
	Builds  []string // the directories of the copies of etcd that upgrades have made there
	First   string   // the member's binary before the upgrade, if that is known
	// Shared are the programs with which scripts may start other members: paths, which may be computed, and names that
	// the PATH does not have.
	Shared []string
}

// UnitDirectories are where operators and packages put systemd's units, the strongest first.
const UnitDirectories = "/etc/systemd/system /run/systemd/system /usr/local/lib/systemd/system " +
	"/lib/systemd/system /usr/lib/systemd/system"

// IsCopy reports whether a file is a copy of etcd that this tool has made, for an upgrade or for its rollback.
func (s *Host) IsCopy(file string) bool {
	kept := slices.Contains(KeptDirs(s.Spec), path.Dir(path.Dir(file)))
	return kept || IsEtcdBuild(file)
}

//go:embed delivered.sh
var deliveredOperations string

func deliveredScript() string { return TrialFunctions + capabilityFunctions + deliveredOperations }

// Irreplaceable says why another etcd must not take the place of a file, or returns "". A missing file is no obstacle.
// A rollback must be able to find its contents among the kept programs or the builds.
func (s *Host) Irreplaceable(ctx context.Context, file string, builds []string) (string, error) {
	return s.examine(ctx, "obstacle", file, slices.Concat(KeptDirs(s.Spec), builds)...)
}

func (s *Host) examine(ctx context.Context, operation, file string, args ...string) (string, error) {
	out, err := s.Script(ctx, deliveredScript(), append([]string{operation, file}, args...)...)
	if err != nil {
		return "", fmt.Errorf("examine %s: %w", file, err)
	}
	return strings.TrimSpace(out), nil
}

// Obstacle is [Host.Irreplaceable] for the site's own program, which anything else on the host may start too.
func (s *Host) Obstacle(ctx context.Context, own string, n Neighbors) (string, error) {
	return s.obstacle(ctx, own, n, func() (string, error) { return s.Irreplaceable(ctx, own, n.Builds) })
}

// FutureObstacle is [Host.Obstacle] for a plan, which will keep the program and stop the member's process.
func (s *Host) FutureObstacle(ctx context.Context, own string, n Neighbors, pid int) (string, error) {
	return s.obstacle(ctx, own, n, func() (string, error) { return s.examine(ctx, "foresee", own, strconv.Itoa(pid)) })
}

func (s *Host) obstacle(ctx context.Context, own string, n Neighbors, ofFile func() (string, error)) (string, error) {
	if !path.IsAbs(own) || path.Base(own) != EtcdName || s.IsCopy(own) {
		return "is not a plain file named etcd", nil
	}
	if obstacle, err := ofFile(); obstacle != "" || err != nil {
		return obstacle, err
	}
	if n.Members || strings.Contains(s.Spec.Unit, "@") {
		return ofAnother, nil
	}
	if shared, err := s.mayBeAny(ctx, own, n.Shared); shared || err != nil {
		return ofAnother, err
	}
	user, err := s.otherService(ctx, own)
	if user == "" {
		return "", err
	}
	return "may be started by " + user, nil
}

const ofAnother = "may be that of another member"

// mayBeAny reports whether one of the programs of [launch.Survey] may be a file, also through a link.
func (s *Host) mayBeAny(ctx context.Context, file string, programs []string) (bool, error) {
	byText := func(p string) bool { return launch.MayBe(p, file) || p == path.Base(file) }
	if found := slices.ContainsFunc(programs, byText); found || len(programs) == 0 {
		return found, nil
	}
	const script = `f=$1; shift; for p; do [ ! "$p" -ef "$f" ] || echo "$p"; done`
	out, err := s.Script(ctx, script, append([]string{file}, programs...)...)
	if err != nil {
		return false, fmt.Errorf("look for other users of %s: %w", file, err)
	}
	return out != "", nil
}

// otherService returns a file of another service that names a program or cannot be read, or "". It searches files,
// because a supervisor does not know a service that is neither running nor enabled.
func (s *Host) otherService(ctx context.Context, program string) (string, error) {
	places := strings.Fields(UnitDirectories)
	switch Kind(s.Spec.Kind) {
	case KindOpenRC:
		places = append(places, "/etc/init.d", "/etc/conf.d")
	case KindRunit, KindS6:
		const siblings = `for f in "${1%/*}"/*/run; do [ "$f" -ef "$1/run" ] || printf '%s\n' "$f"; done`
		out, err := s.Script(ctx, siblings, path.Clean(s.Spec.Service))
		if err != nil {
			return "", fmt.Errorf("list the services beside %s: %w", s.Spec.Service, err)
		}
		places = append(places, linesOf(out)...)
	}
	unit := strings.TrimSuffix(s.Spec.Unit, ".service") + ".service"
	return s.userAmong(ctx, program, unit, places)
}

// userAmong is otherService for the files at or below some paths. unit is the member's own.
func (s *Host) userAmong(ctx context.Context, program, unit string, places []string) (string, error) {
	out, err := s.Script(ctx, deliveredScript(), append([]string{"users", program, unit}, places...)...)
	if err != nil {
		return "", fmt.Errorf("look for other users of %s: %w", program, err)
	}
	files := s.ScriptFiles(ctx).Cached()
	for _, line := range linesOf(out) {
		file, onlyMentions := strings.CutPrefix(line, "? ")
		if path.Base(file) == unit || path.Base(path.Dir(file)) == unit+".d" || path.Base(file) == s.Spec.Service {
			continue
		}
		if !onlyMentions {
			return file, nil
		}
		text, err := files.Read(file)
		if err != nil {
			return "", fmt.Errorf("look for other users of %s: %w", program, err)
		}
		by := launch.Caller{Dir: path.Dir(file), Open: true}
		starts := launch.Survey(file, launch.FormatOf(file, string(text), false), string(text), by, files)
		if uses, err := s.mayBeAny(ctx, program, lists.Map(starts, func(s launch.Start) string { return s.Call.Program })); uses || err != nil {
			return file, err
		}
	}
	return "", nil
}

func linesOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

// IsPlainPlace reports whether a file has the form of a result of [Host.PlainPlace].
func IsPlainPlace(file string) bool {
	return path.Base(path.Dir(path.Dir(file))) == path.Base(PlainDir)
}

// PlainPlace returns where the launcher with a name can start a build from, if its own program must stay. That is in
// [PlainDir], or in its equivalent for a login that keeps its builds elsewhere. Without such a place, it returns build.
func (s *Host) PlainPlace(ctx context.Context, name, build string, n Neighbors) (string, error) {
	if !IsEtcdBuild(build) {
		return build, nil
	}
	root := path.Dir(path.Dir(path.Dir(build)))
	if path.Base(root) == "theseus" {
		root = path.Dir(root)
	}
	place := path.Join(root, path.Base(PlainDir), notInLink().ReplaceAllString(name, "_"), EtcdName)
	if taken, err := s.Irreplaceable(ctx, place, n.Builds); taken != "" || err != nil {
		return build, err
	}
	err := s.Writable(ctx, path.Dir(place))
	if errors.Is(err, errNotWritable) {
		return build, nil
	}
	return place, err
}

// ReplaceProgram atomically gives a file the contents of another. Its owner, mode, extended attributes and capabilities
// stay. A symbolic link becomes a plain file, and a link again when it is given the contents of its earlier target.
func (s *Host) ReplaceProgram(ctx context.Context, file, from string) error {
	r := s.Runner(ctx)
	if _, err := s.Script(ctx, deliveredScript(), "replace", file, from, r.User, r.Arch); err != nil {
		return fmt.Errorf("copy %s to %s: %w", from, file, err)
	}
	return nil
}

// NameOfRunning returns defined if a process runs the same bytes from a copy, as it does between a [Settlement] and
// its next start. Otherwise it returns exe, the file that it runs.
func (s *Host) NameOfRunning(ctx context.Context, pid, exe, defined string) string {
	if exe == defined || !s.IsCopy(exe) || s.IsCopy(defined) {
		return exe
	}
	out, _ := s.Script(ctx, sameScript, "/proc/"+pid+"/exe", defined) // without an answer, they differ
	if strings.TrimSpace(out) == "same" {
		return defined
	}
	return exe
}
