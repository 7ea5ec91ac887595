package backup_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
)

func TestTakeThroughOneEndpointAsksTheOthers(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.6")})
	check := func(member, takeCode, verifyCode int, want string) {
		t.Helper()
		var out strings.Builder
		archive := t.TempDir()
		take := []string{"take", "--cluster", "c", "--archive", archive, "--endpoints", c.Endpoints(member)[0]}
		taken := command.Main(backupcmd.Command(), take, &out, &out)
		verified := command.Main(backupcmd.Command(), []string{"verify", "--archive", archive}, &out, &out)
		if taken != takeCode || verified != verifyCode || !strings.Contains(out.String(), want) {
			t.Errorf("take exits with %d and verify with %d; want %d, %d and %q:\n%s", taken, verified, takeCode, verifyCode, want, &out)
		}
	}
	bad := c.Members[0]
	if _, err := bad.Client().Put(t.Context(), "victim", "GOODVALUE"); err != nil {
		t.Fatal(err)
	}
	check(0, 0, 0, "matches 3 live members")

	bad.Stop()
	check(1, 0, 0, "not checked: whether "+bad.Name)

	file := filepath.Join(bad.Dir, "member/snap/db")
	db, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(file, bytes.ReplaceAll(db, []byte("GOODVALUE"), []byte("EVILVALUE")), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	bad.Start()
	c.WaitHealthy()
	check(0, 3, 3, "so it may have wrong values")
	check(1, 3, 0, "but a majority confirms it")
}
