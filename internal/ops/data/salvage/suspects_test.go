package salvage_test

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/test/harness/cluster"
)

func TestZeroedValues(t *testing.T) {
	t.Parallel()
	args := []string{"--heartbeat-interval", "10", "--election-timeout", "100", "--unsafe-no-fsync"}
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.5"), Args: args}).Members[0]
	values := map[string]string{}
	put := func(key string, fill byte) {
		values[key] = "value of " + key + string(bytes.Repeat([]byte{fill}, 4*pageBytes)) + "end"
		_, err := m.Client().Put(t.Context(), key, values[key])
		check(t, err)
	}
	put("text", '.')
	put("old zeros", 0)
	restore(t, m, save(t, m))
	m.Start()
	m.WaitHealthy()
	put("logged zeros", 0)
	m.Stop()
	intact := readFiles(t, m.Dir)
	damaged := func(how harm, offset int) files {
		f := maps.Clone(intact)
		f[dbFile] = bytes.Clone(intact[dbFile])
		for at := range len(f[dbFile]) {
			if bytes.HasPrefix(intact[dbFile][at:], []byte("value of text")) {
				spoil(f[dbFile], at+offset, how, nil)
			}
		}
		return f
	}
	dirOf := func(f files) string {
		dir := filepath.Join(t.TempDir(), "data")
		f.write(t, dir)
		return dir
	}
	sector, page := damaged(zeroSector, 2*sectorBytes), damaged(zeroPage, 2*pageBytes)

	for _, f := range []files{sector, page} {
		code, stdout, _ := runOffline("verify", "--data-dir", dirOf(f))
		if code != 4 || !strings.Contains(stdout, "value of text has") || strings.Contains(stdout, "logged zeros") {
			t.Errorf("verify exits with %d:\n%s", code, stdout)
		}
	}
	if code, stdout, _ := runOffline("verify", "--data-dir", dirOf(intact)); code != 0 {
		t.Errorf("on intact data, verify exits with %d:\n%s", code, stdout)
	}
	if code, stdout, _ := runOffline("verify", "--data-dir", dirOf(sector), "--trust-db"); code != 0 || !strings.Contains(stdout, "not checked:") {
		t.Errorf("verify --trust-db exits with %d:\n%s", code, stdout)
	}

	for name, c := range map[string]struct {
		own, other       files
		backup           bool
		mended, doubtful []string
	}{
		"alone":                    {own: sector, other: files{}, doubtful: []string{"text"}},
		"the members agree":        {own: intact, other: intact},
		"the other is worse":       {own: intact, other: page},
		"a sector":                 {own: sector, other: intact, mended: []string{"text"}},
		"a page":                   {own: page, other: intact, mended: []string{"text"}},
		"each has lost a part":     {own: page, other: sector, mended: []string{"text"}},
		"a backup mends":           {own: sector, other: intact, backup: true, mended: []string{"text"}},
		"a backup confirms no one": {own: sector, other: sector, backup: true, doubtful: []string{"text"}},
		"intact and alone":         {own: intact, other: files{}},
	} {
		dir := dirOf(c.own)
		_, db, err := salvage.Replay(t.Context(), dir, rebuild.ReplayOptions{})
		check(t, err)
		mended, err := salvage.Mend(t.Context(), db, []salvage.Witness{{DB: filepath.Join(dirOf(c.other), dbFile), Backup: c.backup}})
		check(t, err)
		keys, _, err := stored(filepath.Join(dir, dbFile))
		check(t, err)
		if !slices.Equal(mended, c.mended) || !slices.Equal(db.Doubtful(), c.doubtful) {
			t.Errorf("%s: %q are mended, and %q doubtful", name, mended, db.Doubtful())
		}
		for key, value := range values {
			if string(keys[key].GetValue()) != value && !slices.Contains(c.doubtful, key) {
				t.Errorf("%s: the value of %s is wrong", name, key)
			}
		}
	}

	out := filepath.Join(t.TempDir(), "out")
	runSalvage(t, dirOf(page), out, "--trust-db").ends(t, "unknown", 4).expect(t, 3, 3, "1 key may be damaged")
	o := runSalvage(t, dirOf(page), out, "--trust-db", "--other-data-dir", dirOf(intact)).ends(t, "complete", 0)
	if string(o.keys["text"].GetValue()) != values["text"] {
		t.Error("the salvage has not taken the better copy")
	}

	copied := filepath.Join(t.TempDir(), "db")
	check(t, os.WriteFile(copied, sector[dbFile], 0o600))
	s, err := salvage.ReadSnapshot(t.Context(), copied, copied+".work", 1<<30)
	if check(t, err); !slices.Contains(s.Doubtful(), "text") {
		t.Errorf("the doubtful keys of a copied db file are %q", s.Doubtful())
	}
}
