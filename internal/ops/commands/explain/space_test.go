package explain

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/internal/statemachine/space"
	"theseus/test/harness/cluster"
)

const (
	hotKey  = "/registry/configmaps/shop/status"
	goneKey = "/registry/example.com/widgets/lab/gone"
)

func spaceOf(t *testing.T, args ...string) space.Report {
	t.Helper()
	var r Report
	must(t, cluster.Eventually(t, func(context.Context) error { // a busy machine may miss a time limit
		var out, errs bytes.Buffer
		if code := command.Main(Command(), append(args, "--space", "--for=1m", "-o=json"), &out, &errs); code != 0 {
			return fmt.Errorf("%q: code %d: %s", args, code, &errs)
		}
		return json.Unmarshal(out.Bytes(), &r)
	}))
	return *r.Space
}

// fillWithHistory leaves a store whose current values say nothing about what fills it.
func fillWithHistory(t *testing.T, c *clientv3.Client) {
	put := func(key string, size, times int) (revision int64) {
		for range times {
			r, err := c.Put(t.Context(), key, strings.Repeat("x", size))
			must(t, err)
			revision = r.Header.Revision
		}
		return revision
	}
	put(goneKey, 90_000, 1)
	_, err := c.Compact(t.Context(), put("/registry/minions/n1", 60_000, 5), clientv3.WithCompactPhysical())
	must(t, err)
	put(hotKey, 50_000, 10)
	put(hotKey, 1, 1)
	_, err = c.Delete(t.Context(), goneKey)
	must(t, err)
}

func TestSpaceOfEachSource(t *testing.T) {
	t.Parallel()
	for _, b := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		c := cluster.New(t, cluster.Options{Binary: b})
		fillWithHistory(t, c.Client())
		endpoint := "--endpoints=" + c.Endpoints()[0]
		archive := "--archive=" + t.TempDir()
		var out bytes.Buffer
		if command.Main(backupcmd.Command(), []string{"take", endpoint, archive, "--cluster=c"}, &out, &out) != 0 {
			t.Fatal(&out)
		}
		stream, err := c.Client().SnapshotWithVersion(t.Context())
		must(t, err)
		image, err := io.ReadAll(stream.Snapshot)
		must(t, err)
		file := filepath.Join(t.TempDir(), "snapshot.db")
		must(t, os.WriteFile(file, image, 0o600))

		want := spaceOf(t, "--snapshot", file)
		hot := want.LargestKeys[0]
		gone := want.LargestKeys[1]
		if hot.Name != hotKey || hot.OldRevisions != 10 || hot.HistoryBytes/1000 != 500 || gone.Name != goneKey || gone.Keys != 0 {
			t.Errorf("%s: the largest keys are %+v", b.Name, want.LargestKeys)
		}
		live := spaceOf(t, endpoint)
		for _, got := range []space.Report{live, spaceOf(t, archive, "--backup=now")} {
			if diff := cmp.Diff(want.Namespaces, got.Namespaces); diff != "" { // all of so small a store is read
				t.Errorf("%s: %s differs from the snapshot:\n%s", b.Name, got.Source, diff)
			}
		}
		full := idle()
		full.Space = &live
		full.Space.FreeBytes = 0
		must(t, full.change([]string{"m1", "quota=0", "etcd_server_quota_backend_bytes=1100000"}))
		figures := Explain(full).Findings[0].Figures
		if !strings.Contains(figures, "/registry/configmaps/ has") || strings.Contains(figures, "~") == b.Ours() {
			t.Errorf("%s: the finding says %q", b.Name, figures)
		}

		image[len(image)/2]++
		must(t, os.WriteFile(file, image, 0o600))
		if code := command.Main(Command(), []string{"--snapshot", file}, &out, &out); code != 1 {
			t.Errorf("a damaged snapshot gives code %d", code)
		}
	}
}
