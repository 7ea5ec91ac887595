package backupservice

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

func TestHostReportsTheMembersThatTheServiceReaches(t *testing.T) {
	short.SkipSlow(t)
	m := cluster.New(t, cluster.Options{}).Members[0]
	dir := t.TempDir()
	inv := &inventory.Inventory{Cluster: "c", Members: []inventory.Member{{Name: m.Name, Endpoint: m.ClientURL()}}}
	files, err := filesFor(inv, hostshell.Login{})
	must(t, err)
	for _, f := range append(files, File{"owner", fmt.Appendf(nil, "%d:%d", os.Getuid(), os.Getgid())}) {
		must(t, os.WriteFile(filepath.Join(dir, f.Name), f.Data, 0o600))
	}
	shell := hostshell.New(hostshell.Login{})
	defer shell.Close()
	for program, want := range map[string][]uint64{cluster.Theseus(t).Path: {m.ID()}, "false": nil} {
		out, err := shell.Script(t.Context(), script, string(opMembers), "unit", dir, program, InventoryFile)
		if err != nil || !slices.Equal(memberIDs(out), want) {
			t.Errorf("%s: got %q, %v; want %x", program, out, err, want)
		}
	}
}
