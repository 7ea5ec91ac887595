package release

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/test/cluster"
	"theseus/version"
)

// run runs a command in dir and returns its standard output.
func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", program, strings.Join(args, " "), err, out, &stderr)
	}
	return string(out)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func lines(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == '\n' })
}

func manualPage(t *testing.T) string {
	t.Helper()
	return read(t, cluster.Root(), "docs", "reference", "go-api.md")
}

var typeName = regexp.MustCompile(`[\w./-]+\.\w+`)

// movedPackages gives the current paths of internal packages whose types appear in a released signature.
// A type without an alias needs its package here.
var movedPackages = strings.NewReplacer(
	"internal/audit.", "internal/serving/audit.",
	"internal/authstate.", "internal/statemachine/authstate.",
	"internal/facts.", "internal/shared/facts.",
	"internal/fair.", "internal/serving/fair.",
	"internal/hexid.", "internal/shared/hexid.",
	"internal/locks.", "internal/serving/locks.",
	"internal/managed.", "internal/shared/managed.",
	"internal/memory.", "internal/shared/memory.",
	"internal/meter.", "internal/shared/meter.",
	"internal/ops/backuphealth.", "internal/ops/backup/liveness.",
	"internal/ops/ask.", "internal/ops/client/ask.",
	"internal/ops/backup/lineage.", "internal/ops/judge/lineage.",
	"internal/ops/condition.", "internal/ops/judge/condition.",
	"internal/ops/connect.", "internal/ops/client/connect.",
	"internal/ops/executor.", "internal/ops/host/executor.",
	"internal/ops/finding.", "internal/ops/judge/finding.",
	"internal/ops/health.", "internal/ops/observe/probe.",
	"internal/ops/hostscan.", "internal/ops/observe/hostscan.",
	"internal/ops/leftover.", "internal/ops/commands/cluster/leftover.",
	"internal/ops/reach.", "internal/ops/inventory/reach.",
	"internal/ops/runner.", "internal/ops/run/runner.",
	"internal/ops/salvage.", "internal/ops/data/salvage.",
	"internal/ops/traps.", "internal/ops/run/traps.",
	"internal/ops/v2/client.", "internal/ops/client/v2client.",
	"internal/ops/v2/tree.", "internal/ops/client/v2tree.",
	"internal/peerversion.", "internal/consensus/peerversion.",
	"internal/replication.", "internal/consensus/replication.",
	"internal/rules.", "internal/statemachine/rules.",
	"internal/setting.", "internal/shared/setting.",
	"internal/stall.", "internal/storage/stall.",
	"internal/toll.", "internal/shared/toll.",
	"internal/v2/client.", "internal/ops/client/v2client.",
	"internal/v2/service.", "internal/serving/v2/service.",
	"internal/v2/stats.", "internal/serving/v2/stats.",
	"internal/v2/store.", "internal/statemachine/v2/store.",
	"internal/v2/tree.", "internal/ops/client/v2tree.",
	"internal/v2client.", "internal/ops/client/v2client.",
	"internal/v2stats.", "internal/serving/v2/stats.",
	"internal/v2store.", "internal/statemachine/v2/store.",
	"internal/v2tree.", "internal/ops/client/v2tree.",
	"internal/vfs.", "internal/storage/vfs.",
	"internal/wait.", "internal/shared/wait.",
)

// missing returns the lines of a released API list that the current list does not satisfy.
func missing(released, current []string) []string {
	// A type may move if an alias stays behind, so types are compared by their current names.
	// An unexported type needs no alias, because no program can name it. Such moves are listed here.
	moved := map[string]string{"upgrade.scratchMember": "upgrade/internal/rehearsal.Member"}
	for _, line := range current {
		if name, target, ok := strings.Cut(line, " alias "); ok {
			moved[name] = target
		}
	}
	// A program names an internal type only through an alias, so that type may move with its alias.
	for _, line := range released {
		name, old, _ := strings.Cut(line, " alias ")
		if target, ok := moved[name]; ok && strings.Contains(old, "internal/") {
			moved[old] = target
		}
	}
	have := map[string]bool{}
	for _, line := range current {
		have[line] = true
		have[strings.Replace(line, " method ", " *method ", 1)] = true // a pointer has the methods of its value
		have[strings.Replace(line, " field ", " promoted ", 1)] = true
	}
	return slices.DeleteFunc(slices.Clone(released), func(line string) bool {
		name, fact, _ := strings.Cut(line, " ")
		return have[name+" "+typeName.ReplaceAllStringFunc(fact, func(typ string) string {
			if target, ok := moved[typ]; ok {
				return target
			}
			return movedPackages.Replace(typ)
		})]
	})
}

// TestAPI fails when a released name of embed or config was removed or changed incompatibly.
func TestAPI(t *testing.T) {
	current := lines(run(t, cluster.Root(), "go", "run", "./test/release/apilist", "."))
	except := lines(read(t, "api/except.txt"))
	for _, release := range released(t) {
		if release.AtLeast(version.V(0, 8, 0)) {
			continue // later releases have no list
		}
		list := "api/" + release.String() + ".txt"
		for _, line := range missing(lines(read(t, list)), current) {
			promised := strings.HasPrefix(line, "embed.") || strings.HasPrefix(line, "config.")
			if promised && (list != "api/0.1.0.txt" || !slices.Contains(except, line)) {
				t.Errorf("%s: removed or changed: %s", list, line)
			}
		}
	}
	if t.Failed() {
		t.Log("Keep the old name and signature. Do not edit the lists.")
	}
	gone, page := missing(except, current), read(t, cluster.Root(), "CHANGELOG.md")
	for _, line := range except {
		name, _, _ := strings.Cut(line, " ")
		if !slices.Contains(gone, line) {
			t.Errorf("api/except.txt lists a name that exists: %s", line)
		}
		if !documented(page, name) {
			t.Errorf("the upgrade notes in CHANGELOG.md do not mention %s", name)
		}
	}
}

// documented reports whether a table row names pkg.Name, or pkg.Type and `Member`.
func documented(page, name string) bool {
	dot := strings.LastIndex(name, ".")
	return slices.ContainsFunc(lines(page), func(row string) bool {
		return strings.Contains(row, "`"+name+"`") || strings.Contains(row, "`"+name[:dot]+"`") && strings.Contains(row, "`"+name[dot+1:]+"`")
	})
}

// TestAPIChanges runs the check on edited copies of a small module.
func TestAPIChanges(t *testing.T) {
	const before = `package p
type Kind string
const Fast Kind = "fast"
const Usage = "text"
type T struct{ A int }
func (T) M(n int) error { return nil }
type I interface{ N() }
func F(t *T) {}
`
	tool := filepath.Join(t.TempDir(), "apilist")
	run(t, ".", "go", "build", "-o", tool, "./apilist")
	list := func(t *testing.T, source string) []string {
		t.Helper()
		dir := t.TempDir()
		write(t, filepath.Join(dir, "go.mod"), "module theseus\ngo 1.26\n")
		write(t, filepath.Join(dir, "p", "p.go"), source)
		return lines(run(t, dir, tool, "."))
	}
	released := list(t, before)
	for _, tc := range []struct {
		name, from, to string
		breaks         bool
	}{
		{"function removed", "func F(", "func f(", true},
		{"parameter added", "F(t *T)", "F(t *T, n int)", true},
		{"field retyped", "A int", "A uint", true},
		{"field embedded", "struct{ A int }", "struct{ U }\ntype U struct{ A int }", true},
		{"struct no longer comparable", "A int", "A int; b []int", true},
		{"receiver made a pointer", "(T) M", "(*T) M", true},
		{"interface method added", "N()", "N(); O()", true},
		{"enumerated value changed", `"fast"`, `"quick"`, true},
		{"field added", "A int", "A, B int", false},
		{"parameter renamed", "n int", "count int", false},
		{"text reworded", `"text"`, `"other"`, false},
		{"type renamed behind an alias", "type T struct", "type T = U\ntype U struct", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := missing(released, list(t, strings.Replace(before, tc.from, tc.to, 1)))
			if (len(got) > 0) != tc.breaks {
				t.Errorf("incompatible: %q; want incompatible = %t", got, tc.breaks)
			}
		})
	}
}

func TestInternalTypeMoves(t *testing.T) {
	released := []string{"p.F func(internal/a.T)", "p.T alias internal/a.T"}
	if got := missing(released, []string{"p.F func(internal/b.T)", "p.T alias internal/b.T"}); len(got) > 0 {
		t.Errorf("a type that moves with its alias breaks %q", got)
	}
	if got := missing(released, []string{"p.F func(internal/a.T)", "p.T alias internal/b.T"}); len(got) == 0 {
		t.Error("an alias that no longer names the parameter's type breaks nothing")
	}
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
