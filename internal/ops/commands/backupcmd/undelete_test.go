package backupcmd_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
)

// accident is a member on which keys are deleted and restored.
type accident struct {
	*testing.T
	cli          *clientv3.Client
	endpoint     string
	tmp, archive string
	state        string // where undelete saves values
}

func (a accident) check(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a accident) write(ops ...clientv3.Op) (revision int64) {
	a.Helper()
	r, err := a.cli.Txn(a.Context()).Then(ops...).Commit()
	a.check(err)
	return r.Header.Revision
}

func (a accident) put(value string, keys ...string) (revision int64) {
	var ops []clientv3.Op
	for _, key := range keys {
		ops = append(ops, clientv3.OpPut(key, value))
	}
	return a.write(ops...)
}

func (a accident) remove(prefix string) int64 {
	return a.write(clientv3.OpDelete(prefix, clientv3.WithPrefix()))
}

func (a accident) compact() {
	_, err := a.cli.Compact(a.Context(), a.put("", "tick"), clientv3.WithCompactPhysical())
	a.check(err)
}

func (a accident) run(code int, line string, parts ...string) {
	a.Helper()
	var out strings.Builder
	got := command.Main(backupcmd.Command(), strings.Fields(line+" --endpoints "+a.endpoint), &out, &out)
	for _, part := range append(parts, "") {
		if got != code || !strings.Contains(out.String(), part) {
			a.Fatalf("%s: exit code %d, want %d and %q:\n%.2000s", line, got, code, part, &out)
		}
	}
}

// has compares the keys under a prefix. A star marks a lease.
func (a accident) has(prefix, want string) {
	a.Helper()
	r, err := a.cli.Get(a.Context(), prefix, clientv3.WithPrefix())
	a.check(err)
	var all []string
	for _, kv := range r.Kvs {
		text := fmt.Sprintf("%s=%s", kv.Key[len(prefix):], kv.Value)
		if kv.Lease != 0 {
			text += "*"
		}
		all = append(all, text)
	}
	if got := strings.Join(all, " "); got != want {
		a.Fatalf("the cluster has %q, want %q", got, want)
	}
}

func (a accident) onlyFile(pattern string) string {
	a.Helper()
	all, err := filepath.Glob(pattern)
	if err != nil || len(all) != 1 {
		a.Fatalf("%s: %v, %v", pattern, all, err)
	}
	return all[0]
}

func (a accident) empty(dir string) {
	a.Helper()
	if left, _ := os.ReadDir(dir); len(left) > 0 {
		a.Errorf("left behind in %s: %v", dir, left)
	}
}

// copyOf returns a copy of a file of saved keys, which no run removes.
func (a accident) copyOf(path string) string {
	data, err := os.ReadFile(path)
	a.check(err)
	path = filepath.Join(a.TempDir(), "saved")
	a.check(os.WriteFile(path, data, 0o600))
	return path
}

func (a accident) take() { a.run(0, "take --cluster c --archive "+a.archive) }

func TestGettingKeysBack(t *testing.T) {
	for _, binary := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		c := cluster.New(t, cluster.Options{Binary: binary, Args: []string{"--max-txn-ops", "20000"}})
		for name, test := range map[string]func(accident){
			"live": fromLiveHistory, "saved": afterDryRunAndCompaction, "later": fromALaterBackup,
			"earlier": fromAnEarlierBackup, "leases": withLeases, "many": withManyKeys, "leased last": withLeasedKeysLast,
			"twice": withAPlaceholder, "loop": afterALoopBetweenWrites, "encrypted": withAKey,
		} {
			if name == "many" && binary.Ours() { // once is enough
				continue
			}
			t.Run(binary.Name+"/"+name, func(t *testing.T) {
				a := accident{T: t, cli: c.Client(), endpoint: c.Endpoints()[0], tmp: t.TempDir(), archive: t.TempDir()}
				t.Setenv("TMPDIR", a.tmp)
				t.Setenv("XDG_STATE_HOME", t.TempDir())
				a.state = os.Getenv("XDG_STATE_HOME") + "/theseus"
				test(a)
				a.empty(a.tmp)
			})
		}
	}
}

func withAPlaceholder(a accident) {
	a.put("tuned", "twice/a", "twice/b")
	since := fmt.Sprint(" --since rev:", a.remove("twice/"))
	a.put("default", "twice/a", "twice/c")
	again := fmt.Sprintf(" --since rev:%d --overwrite", a.remove("twice/"))
	a.run(3, "undelete --prefix twice/ --dry-run")
	saved := " --saved " + a.copyOf(a.onlyFile(a.state+"/*.gz"))
	for _, source := range []string{"", saved} {
		a.run(0, "undelete --prefix twice/"+since+source, "3 keys as of revisions", "more than once", again)
		a.has("twice/", "a=tuned b=tuned c=default")
		a.run(0, "undelete twice/a"+again+source)
		a.has("twice/a", "=default")
		a.remove("twice/")
	}
	a.run(1, "undelete twice/a --since 5m", "only a continuous backup records times")
	a.run(0, "undelete twice/a"+since)
	a.has("twice/", "a=tuned")
}

func fromLiveHistory(a accident) {
	a.put("old", "l/a", "l/b")
	a.take()
	before := a.put("new", "l/a")
	a.remove("l/")
	a.run(0, "get l/a", "new\n")
	a.run(0, fmt.Sprint("get l/a --revision ", before-1), "old\n")
	a.run(0, "diff --prefix l/", "-l/a", "-l/b")
	a.run(0, fmt.Sprintf("diff rev:%d now --archive %s", before, a.archive), "-l/a", "-l/b")
	a.run(0, fmt.Sprintf("diff now rev:%d --archive %s", before, a.archive), "+l/a", "+l/b")
	a.run(1, "undelete --prefix l/ --at 1m", "leave out the time")
	a.run(1, "undelete --prefix l/ --revision 99999", "only at revision")
	a.run(1, "undelete --prefix typo/", "no such deletion")
	a.run(0, "undelete l/a --archive "+a.archive, "restored 1 key ") // the archive's value is outdated
	a.run(0, "undelete --prefix l/", "restored 1 key ", "1 already")
	a.has("l/", "a=new b=old")
	a.empty(a.state)
}

func afterALoopBetweenWrites(a accident) {
	a.put("1", "loop/a", "loop/b", "loop/c")
	var at []int64
	for _, key := range []string{"a", "b", "c"} {
		at = append(at, a.remove("loop/"+key))
		a.put("", "tick")
	}
	first, last := fmt.Sprint(" --since rev:", at[0]), fmt.Sprint(" --since rev:", at[2])
	a.run(3, "undelete --prefix loop/ --dry-run -o json", `"outcome": "incomplete"`, `"changed": false`)
	a.run(3, "undelete --prefix loop/", "restored 1 key ", "incomplete: not included: 2 keys", first, last)
	a.run(0, "undelete --prefix loop/"+last)
	a.has("loop/", "c=1")
	a.run(0, "undelete --prefix loop/ --yes -o json"+first, `"outcome": "complete"`, `"changed": true`)
	a.run(0, "undelete --prefix loop/ -o json"+first, `"changed": false`)
	a.has("loop/", "a=1 b=1 c=1")
	a.empty(a.state)
}

func withAKey(a accident) {
	key, err := age.GenerateHybridIdentity()
	a.check(err)
	identity := filepath.Join(a.archive, "key")
	a.check(os.WriteFile(identity, []byte(key.String()), 0o600))
	a.put("1", "k/a")
	a.remove("k/")
	a.run(0, "undelete --prefix k/ --dry-run --encrypt-to "+key.Recipient().String())
	saved := a.onlyFile(a.state + "/*")
	if data, _ := os.ReadFile(saved); !strings.HasPrefix(string(data), "age-encryption.org/") {
		a.Errorf("%s is not encrypted", saved)
	}
	a.compact()
	a.run(1, "undelete --saved "+saved, "--identity")
	a.run(0, "undelete --saved "+saved+" --identity "+identity)
	a.has("k/", "a=1")
	a.empty(a.state)
}

func afterDryRunAndCompaction(a accident) {
	a.put("1", "s/a", "s/b", "s/c")
	first := a.remove("s/a")
	a.remove("s/")
	since := fmt.Sprint(" --since rev:", first)
	a.run(0, "undelete --prefix s/ --dry-run", "would restore 2 keys", "--saved", since)
	a.run(0, "diff --prefix s/", "1 key deleted earlier")
	a.has("s/", "")
	a.compact()
	a.run(1, fmt.Sprint("undelete --prefix s/ --revision ", first), "has compacted")
	line := "undelete --prefix s/ --saved " + a.onlyFile(a.state+"/*")
	a.run(0, line+" --dry-run", "would restore 2 keys", "not included: 1 key deleted earlier")
	a.run(0, line+since)
	a.has("s/", "a=1 b=1 c=1")
	a.empty(a.state)
}

func fromALaterBackup(a accident) {
	before := a.put("1", "b/a", "b/b")
	a.remove("b/")
	a.take()
	for _, source := range []string{" --archive " + a.archive, " --snapshot " + a.onlyFile(a.archive+"/*.db")} {
		for _, point := range []string{"", fmt.Sprint(" --revision ", before), fmt.Sprint(" --since rev:", before)} {
			a.remove("b/")
			a.compact()
			a.run(0, "undelete --prefix b/"+source+point)
			a.has("b/", "a=1 b=1")
		}
	}
}

func fromAnEarlierBackup(a accident) {
	a.put("1", "e/a", "e/b", "e/intended")
	a.remove("e/intended")
	a.take()
	snapshot := " --snapshot " + a.onlyFile(a.archive+"/*.db")
	a.run(1, "undelete --prefix e/ --revision 99999"+snapshot, "has only revisions")
	for _, source := range []string{snapshot, " --archive " + a.archive} {
		a.remove("e/")
		a.compact()
		a.take() // has no trace of the keys
		a.run(0, "undelete --prefix e/"+source, "restored 2 keys")
		a.run(0, "undelete --prefix e/"+source, "restored 0 keys")
		a.has("e/", "a=1 b=1")
	}
	a.take()
	a.put("2", "e/a")
	a.remove("e/a")
	a.compact()
	a.run(0, "undelete e/a --archive "+a.archive, "restored 1 key ", "may not be its last")
}

func withLeases(a accident) {
	leased := func(key string) clientv3.LeaseID {
		l, err := a.cli.Grant(a.Context(), 900)
		a.check(err)
		a.write(clientv3.OpPut(key, "1", clientv3.WithLease(l.ID)))
		return l.ID
	}
	alive := leased("t/alive")
	ended := leased("t/ended")
	line := fmt.Sprintf("undelete --prefix t/ --archive %s --revision %d", a.archive, a.put("1", "t/plain"))
	a.take()
	a.remove("t/")
	_, err := a.cli.Revoke(a.Context(), ended)
	a.check(err)
	a.run(0, line+" --dry-run", "with its lease", "with a new lease of 900 s")
	a.run(0, line+" --leases skip", "2 keys had a lease")
	a.has("t/", "plain=1")
	a.run(0, line+" -o json", `"replaced"`, "will expire again")
	a.has("t/", "alive=1* ended=1* plain=1")
	a.run(0, line+" --leases drop", "never expire")
	_, err = a.cli.Revoke(a.Context(), alive)
	a.check(err)
	a.has("t/", "ended=1 plain=1")
}

func withLeasedKeysLast(a accident) {
	a.put("1", "y/intended")
	a.remove("y/")
	l, err := a.cli.Grant(a.Context(), 3600)
	a.check(err)
	a.take()
	a.compact()
	a.write(clientv3.OpPut("y/a", "1", clientv3.WithLease(l.ID)), clientv3.OpPut("z/a", "1", clientv3.WithLease(l.ID)))
	a.put("1", "z/p", "z/pp")
	a.remove("z/p")
	a.run(3, "undelete --prefix z/", fmt.Sprint("--since rev:", a.remove("z/")))
	a.run(0, "undelete --prefix z/ --leases skip --dry-run", "would restore 2 keys")
	a.has("z/", "")
	since := fmt.Sprint(" --since rev:", a.remove("y/"))
	_, err = a.cli.Revoke(a.Context(), l.ID)
	a.check(err)
	a.run(0, "undelete --prefix z/", "restored 2 keys", "1 key with a lease, deleted later")
	a.run(0, "undelete --prefix y/ --dry-run", "after 60 s", "does not keep the TTL")
	line := "undelete --prefix y/ --archive " + a.archive
	a.run(3, line, "nothing was written", since)
	a.run(0, line+since, "after 3600 s, at 2")
	a.run(3, line, "nothing was written")
	a.has("y/", "a=1*")
}

// withManyKeys reads a revision in pages, and from a snapshot.
func withManyKeys(a accident) {
	var keys []string
	for i := range 10_001 {
		keys = append(keys, fmt.Sprintf("m/%05d", i))
	}
	line := fmt.Sprintf("undelete --dry-run --revision %d --prefix ", a.put("1", keys...))
	a.remove("m/")
	a.run(0, line+"m/00", "would restore 1000 keys")
	a.run(0, line+"m/", "would restore 10001 keys")
	a.compact()
}

// RKE2, k3s and Talos serve HTTP on a port of its own.
func TestTakeFindsTheHTTPPort(t *testing.T) {
	c := cluster.Prepare(t, cluster.Options{Binary: cluster.Etcd(t, "3.5")})
	m := c.Members[0]
	m.Args = append(m.Args, "--listen-client-http-urls", strings.TrimSuffix(m.ClientURL(), "2379")+"2383")
	m.Start()
	a := accident{T: t, cli: m.Client()}
	a.put("1", "k")
	var out strings.Builder
	code := command.Main(backupcmd.Command(), []string{"take", "--cluster", "c", "--archive", t.TempDir(), "--endpoints", m.ClientURL()}, &out, &out)
	if code != 0 || strings.Contains(out.String(), "WITHOUT v2") {
		t.Errorf("exit code %d\n%s", code, &out)
	}
}
