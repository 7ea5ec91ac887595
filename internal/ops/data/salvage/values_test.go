package salvage_test

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/lists"
	"theseus/internal/ops/data/salvage"
	"theseus/test/harness/cluster"
)

func valueOf(key string) string { return "value of " + key + strings.Repeat(".", 1500) }

// create writes keys as Kubernetes does.
func create(t *testing.T, m *cluster.Member, prefix string, n int) {
	c := m.Client()
	for i := range n {
		key := fmt.Sprintf("%s%02d", prefix, i)
		_, err := c.Txn(t.Context()).If(clientv3.Compare(clientv3.ModRevision(key), "=", 0)).Then(clientv3.OpPut(key, valueOf(key))).Commit()
		check(t, err)
	}
}

// spoiled returns a database in which every copy of a key's value is damaged.
func spoiled(db []byte, key string, how harm) []byte {
	db = bytes.Clone(db)
	for from := 0; ; from++ {
		at := bytes.Index(db[from:], []byte("value of "+key))
		if at < 0 {
			return db
		}
		if from += at; how == flipBit {
			db[from+2*sectorBytes] ^= 4
		} else {
			spoil(db, from+2*sectorBytes, how, nil)
		}
	}
}

func TestChangedValues(t *testing.T) {
	t.Parallel()
	args := []string{"--heartbeat-interval", "10", "--election-timeout", "100", "--unsafe-no-fsync"}
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Args: args}).Members[0]
	create(t, m, "old", 30)
	// A free page may hold a second copy of a value. spoiled would damage both alike, and they would outvote an intact one.
	_, err := m.Client().Defragment(t.Context(), m.ClientURL())
	check(t, err)
	backup := save(t, m)
	restore(t, m, backup)
	m.Start()
	m.WaitHealthy()
	create(t, m, "new", 10)
	m.Stop()
	intact := readFiles(t, m.Dir)
	holed := intact.zeroed("value of old20")
	for name, c := range map[string]struct {
		from      files
		key       string
		how       harm
		backup    []byte
		flags     string // --best-effort unless it is set
		right     int
		doubt, is string
	}{
		"a bit does not cost the backup": {from: holed, key: "old05", how: flipBit, backup: backup, right: 40, doubt: "unconfirmed"},
		"nor does a bit in the backup":   {from: holed, key: "none", backup: spoiled(backup, "old05", flipBit), right: 40},
		"the backup corrects a sector":   {from: intact, key: "old05", how: zeroSector, backup: backup, right: 40},
		"a damaged backup confirms nothing": {
			from: intact, key: "old05", how: zeroSector, backup: spoiled(backup, "old05", flipBit), right: 39, doubt: "unconfirmed",
		},
		"the log corrects a transaction": {from: intact, key: "new05", how: flipBit, right: 40, doubt: "corrected"},
		"also the last one":              {from: intact, key: "new09", how: flipBit, right: 40, doubt: "corrected"},
		"an exact state lists it":        {from: intact, key: "new05", how: flipBit, flags: "--trust-db --exact", right: 39, doubt: "unconfirmed"},
		"a zeroed sector is listed":      {from: intact, key: "old05", how: zeroSector, right: 39, doubt: "zeroed"},
		"also in a best-effort result":   {from: intact.zeroed("value of new05"), key: "old05", how: zeroSector, right: 39, doubt: "zeroed"},
		"a bit without another copy":     {from: intact, key: "old05", how: flipBit, right: 39, is: "cannot be noticed in 30 values"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			f := maps.Clone(c.from)
			f[dbFile] = spoiled(f[dbFile], c.key, c.how)
			f.write(t, filepath.Join(dir, "in"))
			flags := strings.Fields(cmp.Or(c.flags, "--best-effort"))
			if c.backup != nil {
				flags = append(flags, "--snapshot", filepath.Join(dir, "backup"))
				check(t, os.WriteFile(flags[len(flags)-1], c.backup, 0o600))
			}
			o := runSalvage(t, filepath.Join(dir, "in"), filepath.Join(dir, "out"), flags...)
			o.expect(t, 40, 40, c.is)
			right := 0
			for key, kv := range o.keys {
				if string(kv.Value) == valueOf(key) {
					right++
				}
			}
			if right != c.right || (c.doubt != "" && o.doubts[c.key] != c.doubt) {
				t.Errorf("%d values are right, and the doubts are %v:\n%s", right, o.doubts, strings.Join(o.Lines(), "\n"))
			}
		})
	}
}

// Without a log, nothing but the records shows that a backup with a higher revision is of another history.
func expectOwnHistory(t *testing.T, own files, backup []byte) {
	dir := t.TempDir()
	own.write(t, filepath.Join(dir, "in"))
	check(t, os.WriteFile(filepath.Join(dir, "backup"), backup, 0o600))
	o := runSalvage(t, filepath.Join(dir, "in"), filepath.Join(dir, "out"), "--best-effort", "--snapshot", filepath.Join(dir, "backup"))
	o.expect(t, 10, 10, "is not used")
}

// A member that is started empty gets its old IDs, terms and revisions.
func TestRankTellsHistoriesApart(t *testing.T) {
	t.Parallel()
	args := []string{"--heartbeat-interval", "10", "--election-timeout", "100", "--unsafe-no-fsync"}
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Args: args}).Members[0]
	live := func(prefix string, keys int) files {
		create(t, m, prefix, keys)
		m.Stop()
		f := readFiles(t, m.Dir)
		check(t, os.RemoveAll(m.Dir))
		m.Start()
		m.WaitHealthy()
		return f
	}
	first, second := live("old", 30), live("new", 10)
	only := func(f files, log bool) files {
		f = maps.Clone(f)
		maps.DeleteFunc(f, func(name string, _ []byte) bool { return isLog(name) != log })
		return f
	}
	all := map[string]files{
		"db": only(first, false), "log": only(first, true), "holed": first.zeroed("value of old20"), "nothing": {},
		"other": second, "other-db": only(second, false), "other-log": only(second, true),
	}
	expectOwnHistory(t, only(second, false), first[dbFile])
	for names, want := range map[string]string{
		"nothing holed db": "[[db holed nothing]]",
		"log db":           "[[db log]]",
		"other log holed":  "[[holed log] [other]]",
		"other-db db":      "[[db] [other-db]]",
		"other-log db log": "[[db log] [other-log]]",
	} {
		var members []salvage.Member
		for name := range strings.FieldsSeq(names) {
			members = append(members, salvage.Member{Name: name, DataDir: t.TempDir()})
			all[name].write(t, members[len(members)-1].DataDir)
		}
		histories, err := salvage.Rank(t.Context(), members)
		check(t, err)
		got := lists.Map(histories, func(h []salvage.Ranked) []string {
			return lists.Map(h, func(r salvage.Ranked) string { return r.Name })
		})
		if fmt.Sprint(got) != want {
			t.Errorf("%s: %v, want %s", names, got, want)
		}
	}
}
