package hostfacts

import (
	"os"
	"slices"
	"strconv"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/executor"
)

func TestFilesOfThisMachine(t *testing.T) {
	data := t.TempDir() + "/a b"
	read := func(user, program string) facts.OnHost {
		l := layout{user: user, dataDir: data, walDir: data + "/member/wal"}
		out, err := executor.NewHost(executor.Spec{}).Script(t.Context(), filesScript,
			strconv.Itoa(os.Getpid()), program, user, l.dataDir, l.walDir, "")
		if err != nil {
			t.Fatal(err)
		}
		return withFiles(facts.OnHost{}, l, out)
	}
	h := read("", data+"/etcd")
	if !h.NoData || !h.ProgramMissing || h.Uptime == 0 || len(h.Disks) != 1 || h.Disks[0].Mount == "" {
		t.Errorf("without files: %+v", h)
	}
	if err := os.MkdirAll(data+"/member/wal/0.wal", 0o700); err != nil {
		t.Fatal(err)
	}
	if h = read(strconv.Itoa(os.Getuid()), "/bin/sh"); h.NoData || h.ProgramMissing || h.Denied != nil {
		t.Errorf("for the owner: %+v", h)
	}
	if h = read("54321:54321", ""); h.Denied == nil || h.Denied.Path != data || h.Denied.Tree != data {
		t.Errorf("for another user: %+v", h.Denied)
	}
}

func TestDatabaseOfAFailedJoinIsNoData(t *testing.T) {
	empty := make([]byte, 16<<20+20<<10) // bbolt allocates ahead
	for name, c := range map[string]struct {
		database []byte // nil for one that cannot be read
		used     bool
	}{
		"failed join": {empty, false},
		"unreadable":  {nil, true},
		"small":       {slices.Concat(empty, []byte(`{"id":1,"peerURLs":["http://m1:2380"]}`)), true},
		"large":       {make([]byte, 33<<20), true},
	} {
		data := t.TempDir()
		l := layout{dataDir: data, walDir: data + "/member/wal"}
		if err := os.MkdirAll(data+"/member/snap", 0o700); err != nil {
			t.Fatal(err)
		}
		db := data + "/member/snap/db"
		if c.database == nil { // root may read any file, but grep fails on a directory for every user
			if err := os.MkdirAll(db+"/entry", 0o700); err != nil {
				t.Fatal(err)
			}
		} else if err := os.WriteFile(db, c.database, 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := executor.NewHost(executor.Spec{}).Script(t.Context(), filesScript, "0", "", "", l.dataDir, l.walDir)
		if h := withFiles(facts.OnHost{}, l, out); err != nil || !h.NoData || h.OnlyDatabase != c.used {
			t.Errorf("%s: NoData is %t and OnlyDatabase is %t: %v", name, h.NoData, h.OnlyDatabase, err)
		}
	}
}
