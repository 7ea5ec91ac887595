package review

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"

	_ "github.com/cockroachdb/datadriven" // its flag -rewrite
	"github.com/google/go-cmp/cmp"
	"go.yaml.in/yaml/v3"

	"theseus/config"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/review/input"
	"theseus/internal/ops/review/model"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// rewriting says that the golden files are to be written anew, by datadriven's flag.
func rewriting() bool { return flag.Lookup("rewrite").Value.String() == "true" }

var expectLine = regexp.MustCompile(`^(\d+|whole file)(-\d+)?: (.*)$`)

// same says whether a code is one that answers the words of an expectation.
var same = []struct{ words, codes string }{
	{"broad kill", "KILL-BROAD"}, {"v2 backup only", "BACKUP-V2"}, {"no --data-dir", "DATA-DEFAULT"},
	{"on 127.0.0.1", "URL-LOOPBACK"}, {"in the background", "BACKGROUND"}, {"--ca-file is", "ETCDCTL-V2"},
	{"must be a string", "FLAG-TYPE"}, {"is gone in 3", "FLAG-REMOVED"}, {"no peer-transport-security", "TLS-MISSING"},
	{"patch floor", "PATCH-FLOOR"}, {"stopped with no backup", "STOP-UNGUARDED"}, {"container is removed", "CONTAINER-REMOVED"},
	{"says that it is new", "DATA-MOVED"}, {"version jump not checked", "VERSION-UNCHECKED"}, {"the same --name", "NAME-CONSTANT"},
	{"is never used", "CLUSTER-LITERAL"}, {"auto TLS flags", "TLS-IGNORED"}, {"cluster-health is", "ETCDCTL-V2"},
	{"nothing waits", "GATE-NONE"}, {"removed by force", "CONTAINER-FORCED"}, {"data directory of the member removed", "DATA-REMOVED"},
	{"restart=always around", "RESTART-WIPES"}, {"another version put", "VERSION-UNCHECKED"}, {"with the peer port", "URL-PORT"},
	{"state new", "STATE-NEW"}, {"no backup before", "BACKUP-NONE"}, {"no health check after", "HEALTH-NONE"},
}

// TestCorpus holds the review to what careful operators named, line by line.
func TestCorpus(t *testing.T) {
	files, _ := filepath.Glob("testdata/corpus/*.expect")
	if len(files) < 5 {
		t.Fatalf("%d expectations", len(files))
	}
	for _, e := range files {
		name := strings.TrimSuffix(e, ".expect")
		found := Read([]input.Artefact{{Name: name, Data: read(t, name)}}, input.Options{}).Findings
		for _, want := range strings.Split(strings.TrimSpace(string(read(t, e))), "\n") {
			m := expectLine.FindStringSubmatch(want)
			if m == nil {
				t.Fatalf("%s: cannot read %q", e, want)
			}
			line, _ := strconv.Atoi(m[1])
			matched := 0
			for _, f := range found {
				if strings.HasPrefix(m[3], "fine") && f.Line == line {
					t.Errorf("%s: %s, but found %+v", e, want, f)
				}
			}
			for _, s := range same {
				if strings.HasPrefix(m[3], "fine") || !strings.Contains(m[3], s.words) {
					continue
				}
				matched++
				if !at(found, line, s.codes) {
					t.Errorf("%s: %s: no %s at line %d", e, want, s.codes, line)
				}
			}
			if matched == 0 && !strings.HasPrefix(m[3], "fine") {
				t.Errorf("%s: no code answers %q", e, want)
			}
		}
	}
}

func at(found []finding.Finding, line int, code string) bool {
	for _, f := range found {
		if f.Line == line && f.Code == code {
			return true
		}
	}
	return false
}

func read(t testing.TB, name string) []byte {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// artefacts are a file, or the files of a folder, which are given together; a folder's
// values.yaml fills its templates in.
func artefacts(t *testing.T, name string) (as []input.Artefact, o input.Options) {
	err := filepath.WalkDir(name, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		rel, _ := filepath.Rel(filepath.Dir(name), path)
		if filepath.Base(path) == "with-values.yaml" {
			return yaml.Unmarshal(read(t, path), &o.Values)
		}
		as = append(as, input.Artefact{Name: rel, Data: read(t, path)})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return as, o
}

// TestGolden compares everything found in the artefacts with what was found before.
func TestGolden(t *testing.T) {
	files, _ := filepath.Glob("testdata/golden/*")
	more, _ := filepath.Glob("testdata/corpus/*")
	n := 0
	for _, name := range append(files, more...) {
		if ext := filepath.Ext(name); ext == ".want" || ext == ".expect" || ext == ".md" {
			continue
		}
		n++
		var b strings.Builder
		as, o := artefacts(t, name)
		r := Read(as, o)
		for _, f := range r.Findings {
			if len(as) > 1 {
				fmt.Fprintf(&b, "%s:", f.File)
			}
			fmt.Fprintf(&b, "%d %s %s: %s\n", f.Line, f.Severity, f.Code, f.Why)
		}
		if r.Unread > 0 {
			fmt.Fprintf(&b, "%d of %d lines were not read\n", r.Unread, r.Lines)
		}
		want := name + ".want"
		if rewriting() {
			if err := os.WriteFile(want, []byte(b.String()), 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		if d := cmp.Diff(string(read(t, want)), b.String()); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
	if n < 25 {
		t.Errorf("only %d artefacts", n)
	}
}

// TestOrder holds the review to the order of the commands, also on one line and
// across the shells that they run in.
func TestOrder(t *testing.T) {
	const save = "ssh a etcdctl snapshot save x\n"
	for _, c := range []struct {
		text, code string
		want       bool
	}{
		{save + `for h in a b; do ssh $h systemctl restart etcd; until ssh $h etcdctl endpoint health; do sleep 1; done; done`, "LOOP-NO-GATE", false},
		{save + `for h in a b; do until ssh $h etcdctl endpoint health; do sleep 1; done; ssh $h systemctl restart etcd; done`, "LOOP-NO-GATE", true},
		{save + "for h in a b; do ssh $h systemctl restart etcd; done\nuntil etcdctl endpoint health; do sleep 1; done", "LOOP-NO-GATE", true},
		{"ssh a 'etcdctl endpoint health; systemctl restart etcd'", "HEALTH-NONE", true},
		{"ssh a 'systemctl restart etcd; etcdctl endpoint health'", "HEALTH-NONE", false},
		{"docker run -d -v /d:/data etcd:v3.5.30 etcd --data-dir=/data\ndocker exec etcd rm -rf /data/x", "DATA-REMOVED", true},
		{"A=\" \"\n$A\nrm -rf /var/lib/etcd", "DATA-REMOVED", true},
		{strings.Repeat("ssh h $(", 40) + "rm -rf /var/lib/etcd" + strings.Repeat(")", 40), "DATA-REMOVED", true},
		{strings.Repeat("sudo ", 40) + "rm -rf /var/lib/etcd", "NOT-UNDERSTOOD", true},
	} {
		got := slices.ContainsFunc(Read([]input.Artefact{{Name: "a.sh", Data: []byte(c.text)}}, input.Options{}).Findings, func(f finding.Finding) bool { return f.Code == c.code })
		if got != c.want {
			t.Errorf("%s: %s is %v", c.text, c.code, got)
		}
	}
}

// TestRefused holds the review to config, by which members of ours start: what it refuses is
// found, as a flag, as a variable and in the configuration file.
func TestRefused(t *testing.T) {
	tier.Need(t, tier.Long)
	var names []string
	for name, f := range setting.History() {
		if f.Kind != "group" && name != "config-file" && name != "version" {
			names = append(names, name)
		}
	}
	for name := range model.Defaults() {
		if name != "config-file" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) < 170 {
		t.Fatalf("only %d flags", len(names))
	}
	valid := func(args, environ []string, file string) bool {
		c, err := config.Parse(args, environ, func(string) ([]byte, error) { return []byte(file), nil })
		return err == nil && c.Validate() == nil
	}
	refused := 0
	for _, name := range names {
		for _, value := range []string{"x", "-1", "true"} {
			variable := "ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value
			file := "listen-client-urls: http://127.0.0.1:2379\nadvertise-client-urls: http://127.0.0.1:2379\n" + name + ": " + value + "\n"
			for _, c := range []struct {
				is         bool
				name, text string
			}{
				{valid([]string{"--" + name + "=" + value}, nil, ""), "a.service", "[Service]\nExecStart=/usr/bin/etcd --" + name + "=" + value},
				{valid(nil, []string{variable}, ""), "b.service", "[Service]\nEnvironment=" + variable + "\nExecStart=/usr/bin/etcd"},
				{valid([]string{"--config-file=f"}, nil, file), "etcd.yaml", file},
			} {
				if c.is {
					continue
				}
				refused++
				if r := Read([]input.Artefact{{Name: c.name, Data: []byte(c.text)}}, input.Options{}); !finding.Blocks(r.Findings) {
					t.Errorf("%s %s: Theseus does not start with it, and nothing blocks", c.name, strings.ReplaceAll(c.text, "\n", "; "))
				}
			}
		}
	}
	if refused < 200 {
		t.Errorf("only %d settings were refused", refused)
	}
}

// FuzzReview gives any bytes to every parser: none may panic.
func FuzzReview(f *testing.F) {
	short.SkipSlow(f)
	err := filepath.WalkDir("testdata", func(path string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.Contains(path, "/fuzz/") {
			f.Add(read(f, path))
		}
		return err
	})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, name := range []string{"a.sh", "a.yaml", "a.service", "a.env", "a.tf", "Makefile", "Dockerfile", "Procfile", "a.j2", "a", "a.rb", "a.pp", "a.py", "a.ps1", "a.nix", "a.cmd", "a.md", "a.sls"} {
			Read([]input.Artefact{{Name: name, Data: data}, {Name: "b.service", Data: []byte("[Service]\nEnvironmentFile=a.env\nExecStart=a.sh")}}, input.Options{Values: map[string]any{"x": "{{ x }}"}})
		}
	})
}

// TestBrackets reads texts that are nothing but brackets: four times as many may take some four
// times as much, told by what is allocated, which no other program on the machine changes.
func TestBrackets(t *testing.T) {
	for _, unit := range []string{"{{}}", "[", "(", "{", "{%", "[a,", "@(a", "<<A\n"} {
		var took [3]uint64
		for i, n := range []int{100, 4000, 16000} { // the first makes the patterns
			text := []byte("etcd\n" + strings.Repeat(unit, n/len(unit)))
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			Read([]input.Artefact{{Name: "x.py", Data: text}}, input.Options{})
			runtime.ReadMemStats(&after)
			took[i] = after.TotalAlloc - before.TotalAlloc
		}
		if took[2] > 8*took[1] {
			t.Errorf("%q: %d bytes, and %d for four times as many", unit, took[1], took[2])
		}
	}
}
