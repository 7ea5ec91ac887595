package upgradecmd

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
	"theseus/test/harness/tier"
)

// Every line with --to VERSION that gets past its flags must have --releases, or it would download from GitHub.

func TestUpgradeTo_commandLine(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"":                                     "COMMANDS",
		"3.7 --yes":                            "3.7 is a version, not a host: write --to 3.7",
		"localhost v3.7.5 --yes":               "write --to v3.7.5",
		"aply":                                 "did you mean apply?",
		"rolback --to 3.7":                     "did you mean rollback?",
		"begin":                                "write a host as ssh://begin",
		"admin@node1 --yes":                    "--yes needs a target: add --to",
		"-f x apply":                           "put flags after the command",
		"status --to 3.7":                      "If status is a host, write ssh://status",
		"--to 3.7 --releases . rollback":       "run `theseus upgrade rollback`",
		"--to 3.7 --releases . ssh://status/x": `"status/x" is not an SSH login`,
		"--to 3.7 --releases . plan a/b":       "--to takes no command. If plan is a host",
		"--to 3.7 --relases .":                 "did you mean --releases?",
		"--too 3.7":                            "did you mean --to?",
		"node1 --to latest":                    "give a version such as",
		"node1 --to=":                          "give a version such as",
		"node1 --to ./absent.tar.gz":           "an existing archive",
		"node1 --to 2.3":                       "a version of etcd 3",
		"node1 --to .":                         "--releases DIR",
		"node1 --to theseus":                   "theseus migrate",
		"--to 3.7 --releases absent":           "no such file",
		"--to 3.7 --releases ftp://a.invalid":  "begins with https://",
		"--to 3.7 --releases . --via teleport": "the paths are theseus and snapshot",
		"--to 3.7 --releases . --binary x":     "only with --via theseus",
		"migrate-v2 --to /a --output xml":      `-o "xml"`,
	} {
		var out strings.Builder
		if code := runUpgrade(strings.Fields(line), &out, &out); code != 2 || !strings.Contains(out.String(), want) {
			t.Errorf("upgrade %s: exit code %d, want 2 and %q:\n%s", line, code, want, &out)
		}
	}
}

// session runs command lines in one directory, with a cache of its own.
func session(t *testing.T) (expect func(line string, code int, texts ...string)) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	dir := t.TempDir()
	return func(line string, code int, texts ...string) {
		t.Helper()
		got, out := program(t, dir, line)
		for _, text := range texts {
			if got != code || !strings.Contains(out, text) {
				t.Fatalf("%s: exit code %d, want %d and %q:\n%s", line, got, code, text, out)
			}
		}
	}
}

func TestAskingForEtcdLeavesNoWayToTheseusUnasked(t *testing.T) {
	short.SkipSlow(t)
	cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4"), Token: "wantsetcd"})
	expect := session(t)
	archives, _ := filepath.Glob(filepath.Join(cluster.EtcdArchives(t, "3.6"), "*.gz"))
	again := "theseus migrate --binary " + archives[0]
	expect("migrate --cluster wantsetcd --yes --binary "+archives[0], 3, "HOP-MISSING", "etcd 3.6")
	expect("upgrade status", 0, "next:     "+again)
	expect("upgrade apply --yes", 3, "you last asked for etcd", again)
	expect("upgrade plan", 3, again)
	expect("migrate --dry-run", 0, "→ Theseus")
}

// withoutSums hides the checksums of a directory.
type withoutSums struct{ fs.FS }

func (w withoutSums) Open(name string) (fs.File, error) {
	return w.FS.Open(strings.ReplaceAll(name, "SHA256SUMS", "absent"))
}

func TestUpgradeTo_getsTheReleases(t *testing.T) {
	tier.Need(t, tier.Long)
	cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4"), Token: "getsreleases"})
	expect := session(t)
	dir := cluster.EtcdArchives(t, "3.5", "3.6")
	const upgrade = "upgrade --cluster getsreleases --releases "
	expect(upgrade+dir+" --to 3.6 --dry-run", 0, "Copy 2 releases", "with etcd 3.5.", "with etcd 3.6.")
	expect(upgrade+dir+" --to 3.7 --yes", 1, "not found in "+dir, "no host was changed")
	expect(upgrade+dir+" --to 3.4.23 --yes", 0, "already runs etcd 3.4.23")

	mislabeled := filepath.Join(t.TempDir(), "etcd-v3.7.0-linux-amd64.tar.gz")
	if older, _ := filepath.Glob(filepath.Join(dir, "etcd-v3.6*")); os.Link(older[0], mislabeled) != nil {
		t.Fatal("the archive cannot be linked")
	}
	expect(upgrade+dir+" --to "+mislabeled+" --yes", 1, "contains etcd 3.6.")

	server := httptest.NewServer(http.FileServerFS(withoutSums{os.DirFS(dir)}))
	defer server.Close()
	archives, _ := filepath.Glob(filepath.Join(dir, "etcd-v3.5*"))
	download := upgrade + server.URL + " --to " + strings.Split(filepath.Base(archives[0]), "-")[1]
	expect(download+" --yes", 3, "add --allow-unverified")
	expect(download+" --allow-unverified", 3, "is not verified", "Copy etcd 3.5.", "add --yes")
	expect("upgrade status", 0, "next:     theseus upgrade --to v3.5.")
	expect(upgrade+dir+" --to 3.5 --yes --no-rehearsal", 0, "The way back: 'rollback --via theseus'",
		"next:    theseus upgrade status", "or:    theseus upgrade rollback -f upgrade.yaml --via theseus")
	expect("upgrade apply", 3, "you last asked for etcd")
}

func TestWarningsText_usualOnesAreShort(t *testing.T) {
	refused := func(why, fix string) plan.Remark {
		return plan.Remark{Code: finding.ClientsRefused.String(), Severity: finding.Warn, Why: why, Mend: fix}
	}
	differs := func(why, fix string) plan.Remark {
		return plan.Remark{Code: finding.ApplyDiffers.String(), Severity: finding.Warn, Why: why, Mend: fix}
	}
	general := finding.ApplyDiffers.Hazard().Mend
	got := warningsText([]plan.Remark{
		differs("D", general), differs("E", general), differs("F", "add no user"),
		refused("A", "log in"), refused("B", "log in"), refused("C", "update Patroni"),
		{Code: finding.V2Keys.String(), Severity: finding.Warn, Member: "m1", Why: "G", Mend: "remove them"},
	})
	want := `m1: warn V2-KEYS: G
    fix: remove them
warn APPLY-DIFFERS: add no user
warn APPLY-DIFFERS: different etcd releases run together, and apply some requests differently; --verbose lists them
warn CLIENTS-REFUSED: C
         It refuses 2 more kinds of request, which --verbose lists.
    fix: update Patroni

`
	if got != want {
		t.Errorf("got:\n%s", got)
	}
}
