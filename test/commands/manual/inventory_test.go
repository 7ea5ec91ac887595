package manual

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
)

// initScript starts three members, and writes their inventory to prod.yaml.
const initScript = `set -e
cluster=m1=http://127.0.0.1:12380,m2=http://127.0.0.1:22380,m3=http://127.0.0.1:32380
for n in 1 2 3; do
  theseus serve --name m$n --data-dir m$n --initial-cluster $cluster \
    --listen-client-urls http://127.0.0.1:${n}2379 --advertise-client-urls http://127.0.0.1:${n}2379 \
    --listen-peer-urls http://127.0.0.1:${n}2380 --initial-advertise-peer-urls http://127.0.0.1:${n}2380 \
    >m$n.log 2>&1 &
done
until theseus ctl --endpoints 127.0.0.1:12379,127.0.0.1:22379,127.0.0.1:32379 endpoint health; do sleep 1; done
theseus upgrade init --cluster prod --endpoints http://127.0.0.1:12379 -o prod.yaml
`

// siteSpecific matches what depends on where and how the members run: addresses and host entries.
var siteSpecific = regexp.MustCompile(`http://[\d.:]+|\{kind: .*\}`)

// TestUpgradeInventory checks that the reference shows the inventory as "upgrade init" writes it.
func TestUpgradeInventory(t *testing.T) {
	t.Parallel()
	blocks := readPage(t, filepath.Join(cluster.Root(), "docs", "reference", "upgrades.md")).blocks
	shown := slices.IndexFunc(blocks, func(b block) bool { return b.language == "yaml" })
	if shown < 0 {
		t.Fatal("upgrades.md shows no inventory")
	}
	path := linkPrograms(t, cluster.Theseus(t).Path) + ":" + os.Getenv("PATH")
	ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
	defer cancel()
	cmd := isolated(ctx, t, initScript)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + path}
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("write the inventory: %v\n%s", err, text)
	}
	written, err := os.ReadFile(filepath.Join(cmd.Dir, "prod.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	mask := func(s string) string { return siteSpecific.ReplaceAllString(s, "...") }
	if diff := cmp.Diff(mask(string(written)), mask(blocks[shown].text)); diff != "" {
		t.Errorf("upgrades.md:%d (-written +shown):\n%s", blocks[shown].line, diff)
	}
}
