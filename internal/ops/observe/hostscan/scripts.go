package hostscan

// This file finds plain processes that have ended. Only their start scripts and their data are left.

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/process/profile"
	"theseus/internal/ops/host/launch"
)

// startScripts prints the small shell scripts in and below the directories in its arguments that mention etcd.
const startScripts = `for dir; do
	find "$dir" -xdev -maxdepth 3 -mindepth 1 \( -name '.*' -o -name '*theseus-*' \) -prune -o -type f -size -128 \
		\( -perm -100 -o -name '*.sh' \) ! -name '*~' ! -name '*.bak' ! -name '*.orig' ! -name '*.old' \
		-exec grep -lI etcd {} + 2>/dev/null | head -n 100
done`

// scriptPlaces returns the directories in which start scripts are looked for.
func scriptPlaces() []string {
	places := []string{"/opt", "/srv", "/usr/local/bin", "/usr/local/sbin", "/etc/etcd", "/root", "/home"}
	dir, err := os.Getwd()
	if err != nil {
		return places
	}
	for _, near := range []string{filepath.Dir(dir), dir} {
		if info, err := os.Stat(near); err == nil && near != "/" && info.Mode()&os.ModeSticky == 0 {
			places = slices.Insert(places, 0, near)
		}
	}
	return places
}

// WithScripted adds to a scan of this machine the members that have a start script, but no process. The
// results have no PID and no pid file.
func WithScripted(ctx context.Context, s Scan) Scan {
	return withScriptedIn(ctx, s, scriptPlaces())
}

func withScriptedIn(ctx context.Context, s Scan, places []string) Scan {
	h := executor.NewHost(executor.Spec{})
	defer func() { _ = h.Close() }() // it has no connection
	out, err := h.Script(ctx, startScripts, places...)
	if err != nil {
		s.Unread = append(s.Unread, fmt.Errorf("look for start scripts: %w", err))
	}
	byData := map[string][]Found{}
	for _, script := range lists.AppendNew(nil, strings.Split(strings.TrimSpace(out), "\n")...) {
		if m, ok := readScripted(ctx, h, script); ok {
			data := dataOf(ctx, m)
			byData[data] = append(byData[data], m)
		}
	}
	for _, data := range slices.Sorted(maps.Keys(byData)) {
		first := byData[data][0]
		other, differs := lists.Find(byData[data], func(m Found) bool {
			return !reflect.DeepEqual([][]string{m.Spec.Command, m.Spec.Env}, [][]string{first.Spec.Command, first.Spec.Env})
		})
		refused := mayFollow(first.script, os.Geteuid(), os.Getenv("SUDO_UID"))
		switch {
		case slices.ContainsFunc(s.Members, func(m Found) bool { return dataOf(ctx, m) == data }):
		case dataOwner(data) < 0:
			if refused == nil && !differs {
				s.Empty = append(s.Empty, first)
			}
		case refused != nil:
			s.Unread = append(s.Unread, refused)
		case differs:
			s.Unread = append(s.Unread, fmt.Errorf("%s and %s start the member in %s in different ways: "+
				"add .old to the name of the one that is not in use", first.script, other.script, data))
		default:
			s.Members = append(s.Members, first)
		}
	}
	return s
}

// dataOf returns the path of a member's data directory.
func dataOf(ctx context.Context, m Found) string {
	data := setting.ReadAll(m.Args, m.Env, m.File).DataDir()
	if m.files.definition != nil {
		return filepath.Clean(PathOf(ctx, m, data))
	}
	return filepath.Clean(launch.From(m.files.dir)(data))
}

// readScripted describes the member that a script starts, if all of that can be told without running it.
func readScripted(ctx context.Context, h *executor.Host, script string) (Found, bool) {
	if !filepath.IsAbs(script) {
		return Found{}, false
	}
	l, err := launch.ReadCommand([]string{"sh", script}, launch.Launch{Dir: filepath.Dir(script)}, h.ScriptFiles(ctx))
	if err != nil || l.Call.Program == "" || len(l.Deletes) > 0 {
		return Found{}, false
	}
	spec := host.Spec{Kind: string(executor.KindProcess), Command: []string{l.Call.Program}, Dir: l.Dir}
	if l.Call.Serve {
		spec.Command = append(spec.Command, launch.ServeWord)
	}
	spec.Command = append(spec.Command, l.Args...)
	for _, name := range slices.Sorted(maps.Keys(l.Env)) {
		if value := l.Env[name]; strings.HasPrefix(name, "ETCD_") || !strings.Contains(value, launch.Unknown) {
			spec.Env = append(spec.Env, name+"="+value)
		}
	}
	if strings.Contains(strings.Join(slices.Concat(spec.Command, spec.Env, []string{spec.Dir}), " "), launch.Unknown) {
		return Found{}, false
	}
	spec.Log = logOf(ctx, h, script, l.Dir)
	m := definedAs(ctx, spec, executor.OnHost(l, h.ReadFile))
	m.files.program = l.Call.Program
	m.script = script
	m.Boot = script // for SameProcess
	m.Note = "not running: this entry was read from " + script
	return m, startsMember(m) && speaksFor(script, dataOf(ctx, m))
}

// dataOwner returns the user who owns the data in a directory, or -1 if it has none.
func dataOwner(dataDir string) int {
	data, err := os.Stat(filepath.Join(dataDir, "member"))
	if err != nil {
		return -1
	}
	return profile.OwnerOf(data).UID
}

// speaksFor reports whether a script may decide what runs on a data directory. The member runs as the owner of the
// data, so another user's script would give that user more rights.
func speaksFor(script, dataDir string) bool {
	file, err := os.Lstat(script)
	if err != nil || file.Mode().Perm()&0o002 != 0 {
		return false
	}
	owner, data := profile.OwnerOf(file).UID, dataOwner(dataDir)
	operators := data < 0 && strconv.Itoa(owner) == os.Getenv("SUDO_UID")
	return operators || slices.Contains([]int{0, os.Geteuid(), data}, owner)
}

// mayFollow refuses to let root follow the script of a user other than the operator. The owner of the data is read
// again at each start, so that user could have root run a program by removing the data in between.
func mayFollow(script string, euid int, sudoUID string) error {
	info, err := os.Lstat(script)
	if err != nil {
		return err
	}
	if owner := profile.OwnerOf(info); euid == 0 && owner.UID != 0 && strconv.Itoa(owner.UID) != sudoUID {
		return fmt.Errorf("%s starts a member, but belongs to user %s: run the command as that user, "+
			"or check the script and give it to root", script, owner.Name())
	}
	return nil
}

var redirection = lazy.Regexp(`>\s*"?([\w./-]+)"?\s+2>&1`)

// logOf returns the file that has a script's output, if the script names just one.
func logOf(ctx context.Context, h *executor.Host, script, dir string) string {
	text, _ := h.ReadFile(ctx, script) // without a log, only the cause of the exit is unknown
	var files []string
	for _, found := range redirection().FindAllSubmatch(text, -1) {
		file := launch.From(dir)(string(found[1]))
		if info, err := os.Lstat(file); err == nil && info.Mode().IsRegular() {
			files = lists.AppendNew(files, file)
		}
	}
	if len(files) != 1 {
		return ""
	}
	return files[0]
}
