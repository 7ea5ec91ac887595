package upgradecmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/run/journal"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/internal/storage/vfs"
)

func TestCopiedKeyIsKeptOnlyDuringARun(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, stays := range map[string]bool{inventory.UpgradeKey: false, "client.key": true} {
		dir := t.TempDir()
		v := verb{Call: &runcli.Call{Stderr: io.Discard}, file: filepath.Join(dir, "upgrade.yaml")}
		key := filepath.Join(dir, "secrets-c", name)
		text := "{cluster: c, members: [{name: m, endpoint: 'https://m:1'}], tls: {cert: client.crt, key: '" + key + "'}}"
		check(errors.Join(os.Mkdir(filepath.Dir(key), 0o700), os.WriteFile(key, nil, 0o600), os.WriteFile(v.file, []byte(text), 0o600)))
		var err error
		v.inv, err = inventory.Load(v.file)
		check(err)
		j, err := journal.Open[plan.Plan, plan.Step](vfs.OS, v.inv.State, "")
		check(err)
		t.Cleanup(j.Close)
		check(j.Begin(plan.Plan{Format: 1, Cluster: "c"}, nil))
		v.settlePassword()
		_, during := os.Stat(key)
		check(j.Append(journal.Record[plan.Step]{Kind: journal.End, Text: rollout.Ended}))
		v.settlePassword()
		if _, after := os.Stat(key); during != nil || (after == nil) != stays {
			t.Errorf("%s: during the run: %v; after it: %v", name, during, after)
		}
	}
}
