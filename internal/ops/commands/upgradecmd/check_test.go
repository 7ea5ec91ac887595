package upgradecmd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// inventoryOf makes an inventory of a running cluster, which is looked at over the
// wire only.
func inventoryOf(t *testing.T, c *cluster.Cluster, more string) string {
	t.Helper()
	var b strings.Builder
	b.WriteString("cluster: test\nmembers:\n")
	for _, m := range c.Members {
		fmt.Fprintf(&b, "- {name: %s, endpoint: %q, host: {}}\n", m.Name, m.ClientURL())
	}
	fmt.Fprintf(&b, "backup: {archive: \"dir:%s\"}\n%s", t.TempDir(), more)
	path := filepath.Join(t.TempDir(), "upgrade.yaml")
	if err := os.WriteFile(path, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// mustRun is one verb with what it wrote.
func mustRun(t *testing.T, want int, args ...string) string {
	t.Helper()
	var out, errs bytes.Buffer
	if code := runUpgrade(args, &out, &errs); code != want {
		t.Fatalf("%v: code %d, want %d\n%s%s", args, code, want, out.String(), errs.String())
	}
	return out.String()
}

// TestRealEtcdIsAsked looks at a real cluster of 3.4, then at the same with a member
// down, and leaves no key behind.
func TestRealEtcdIsAsked(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Etcd(t, "3.4")})
	path := inventoryOf(t, c, fmt.Sprintf("target: {binary: %q}\n", cluster.Theseus(t).Path))
	inv, err := inventory.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	f, err := gather.Gather(context.Background(), inv, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range f.Members {
		if m.Err != "" || !m.Healthy || m.Leader == 0 || m.Hash == nil || len(m.Sees) != 3 || m.Quota == 0 || !m.Server.SameMinor(version.V3_4) || m.Cluster != version.V3_4 {
			t.Errorf("%+v", m)
		}
	}
	if f.Target.Version != version.Current || !f.Target.Theseus || f.Target.Product == "" {
		t.Errorf("target %+v", f.Target)
	}
	table := mustRun(t, 0, "check", "-f", path)
	if !strings.Contains(table, "reachable         yes") || !strings.Contains(table, "cluster version   3.4") || !strings.Contains(table, "0 block") {
		t.Error(table)
	}
	cli := c.Client()
	if r, err := cli.Get(t.Context(), "", clientv3.WithPrefix()); err != nil || r.Count != 0 {
		t.Errorf("check left %v behind: %v", r, err)
	}
	for _, verb := range []string{"check", "plan", "status"} {
		out := mustRun(t, 0, verb, "-f", path, "-o", "json")
		if !strings.Contains(out, `"outcome": "complete"`) {
			t.Errorf("%s: %s", verb, out)
		}
		if verb != "plan" {
			continue
		}
		saved := filepath.Join(t.TempDir(), "plan.json")
		if err := os.WriteFile(saved, []byte(out), 0o600); err != nil {
			t.Fatal(err)
		}
		if p, err := loadPlan(saved); err != nil || len(p.Steps) != 24 {
			t.Errorf("%d steps: %v", len(p.Steps), err)
		}
	}
	leader := c.Leader()
	c.Members[(leader+1)%3].Kill()
	text := mustRun(t, 0, "plan", "-f", path)
	if first := strings.Index(text, "swap "+c.Members[(leader+1)%3].Name); first < 0 || strings.Index(text, "stop ") < first {
		t.Errorf("the dead member is not the first:\n%s", text)
	}
	if text := mustRun(t, 0, "check", "-f", path); !strings.Contains(text, "no-response") {
		t.Error(text)
	}
}

// TestHostsAreAsked names a member's process in the inventory: its command line is
// judged, the target is asked for its version there, and the snapshots are seen.
func TestHostsAreAsked(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.4"), Args: []string{"--enable-v2=true"}})
	m := c.Members[0]
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "pid"), fmt.Append(nil, m.PID(), "\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	command, err := json.Marshal(append([]string{m.Binary.Path}, m.Flags()...))
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("cluster: test\nmembers:\n- {name: m1, endpoint: %q, host: {kind: process, pidFile: pid, command: %s}}\ntarget: {binary: %q}\nhops: [{binary: /none/etcd, version: 3.5.35}]\nbackup: {archive: \"dir:backups\"}\n",
		m.ClientURL(), command, cluster.Theseus(t).Path)
	path := filepath.Join(dir, "upgrade.yaml")
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	out := mustRun(t, 0, "check", "-f", path, "-o", "json")
	var got struct {
		Facts   plan.Facts
		Remarks []plan.Remark `json:"findings"`
	}
	if err := json.Unmarshal([]byte(out), &got); err != nil {
		t.Fatal(err)
	}
	f := got.Facts.Members[0]
	if f.HostErr != "" || !f.Running || f.Snapshot != -1 || f.Free == 0 {
		t.Errorf("%+v", f)
	}
	if v, product, ours := plan.ReadVersion(f.Staged[cluster.Theseus(t).Path]); !ours || product == "" || v != version.Current {
		t.Errorf("staged %q", f.Staged)
	}
	if !strings.HasPrefix(f.Staged["/none/etcd"], "error: ") {
		t.Errorf("staged %q", f.Staged)
	}
	if !slices.ContainsFunc(got.Remarks, func(r plan.Remark) bool { return r.Code == "FLAG-REMOVED" && r.Severity == finding.Info }) {
		t.Errorf("nothing is said of --enable-v2: %+v", got.Remarks)
	}
}

// TestAuthAndV2KeysAreSeen turns auth on and writes a key of the v2 store.
func TestAuthAndV2KeysAreSeen(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.4"), Args: []string{"--enable-v2=true"}})
	m := c.Members[0]
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, m.ClientURL()+"/v2/keys/old", strings.NewReader("value=1"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	r, err := http.DefaultClient.Do(req)
	if err != nil || r.StatusCode/100 != 2 {
		t.Fatalf("%v: %v", r, err)
	}
	_ = r.Body.Close()
	cli := c.Client()
	if _, err := cli.UserAdd(t.Context(), "root", "secret"); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.UserGrantRole(t.Context(), "root", "root"); err != nil {
		t.Fatal(err)
	}
	if _, err := cli.AuthEnable(t.Context()); err != nil {
		t.Fatal(err)
	}
	path := inventoryOf(t, c, "")
	if out := mustRun(t, 3, "check", "-f", path); !strings.Contains(out, "AUTH-NO-LOGIN") || !strings.Contains(out, "V2-KEYS") {
		t.Error(out)
	}
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	path = inventoryOf(t, c, fmt.Sprintf("auth: {user: root, passwordFile: %q}\n", secret))
	if out := mustRun(t, 0, "check", "-f", path); strings.Contains(out, "HASH-UNKNOWN") || !strings.Contains(out, "0 block") {
		t.Error(out)
	}
}

// TestMixedClusterIsAsked looks at an upgrade that is half done: no question may end a
// member of 3.4, and the plan goes on where it was left.
func TestMixedClusterIsAsked(t *testing.T) {
	old, ours := cluster.Etcd(t, "3.4"), cluster.Theseus(t)
	c := cluster.New(t, cluster.Options{Binaries: []cluster.Binary{old, ours, old}})
	path := inventoryOf(t, c, fmt.Sprintf("target: {binary: %q}\n", ours.Path))
	if out := mustRun(t, 0, "check", "-f", path); !strings.Contains(out, "VERSION-MIXED") || strings.Contains(out, "HASH-") {
		t.Error(out)
	}
	var p plan.Plan
	if err := json.Unmarshal([]byte(mustRun(t, 0, "plan", "-f", path, "-o", "json")), &p); err != nil {
		t.Fatal(err)
	}
	for _, s := range p.Steps {
		if s.Member == "m2" {
			t.Errorf("step %s: m2 is there already", s.ID)
		}
	}
	for _, m := range c.Members {
		if !m.Running() {
			t.Errorf("%s has ended", m.Name)
		}
	}
}

// TestBucketIsChecked names a bucket in the inventory, at a local server that has only one.
func TestBucketIsChecked(t *testing.T) {
	short.SkipSlow(t)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasPrefix(r.URL.Path, "/present") {
			w.WriteHeader(http.StatusNotFound)
			_, _ = fmt.Fprint(w, "<Error><Code>NoSuchBucket</Code></Error>")
			return
		}
		_, _ = fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	}))
	defer server.Close()
	inv, err := inventory.Load(inventoryOf(t, cluster.New(t, cluster.Options{}), ""))
	if err != nil {
		t.Fatal(err)
	}
	for _, bucket := range []string{"absent", "present"} {
		inv.Backup.Archive = "s3://" + bucket + "/etcd?region=us-east-1&endpoint=" + server.URL
		if err := inv.Validate(); err != nil {
			t.Fatal(err)
		}
		f, err := gather.Gather(t.Context(), inv, nil)
		if usable := f.Backup.Err == "" && f.Backup.Free > 0; err != nil || usable != (bucket == "present") {
			t.Errorf("the bucket is %s: %v, %+v", bucket, err, f.Backup)
		}
	}
}
