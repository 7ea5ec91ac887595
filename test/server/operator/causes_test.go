package operator

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestToolsNameTheCause runs every tool against a member that wants a client certificate and
// a login, without one or the other.
func TestToolsNameTheCause(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	a, dir := cluster.NewAuthority(t), t.TempDir()
	m := secureMember(t, a)
	a.Issue("alice", "alice", 7)
	ctx, cli := t.Context(), secureClient(t, m, a.Client("alice"))
	noError(t, cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, "k", "v"); return err }))
	tool := func(line string) (stdout, stderr []byte, err error) {
		line, v2 := strings.CutPrefix(line, "ETCDCTL_API=2 ")
		cmd := exec.CommandContext(ctx, cluster.Theseus(t).Path, strings.Fields(line)...)
		if v2 {
			cmd.Env = []string{"ETCDCTL_API=2"}
		}
		var errs bytes.Buffer
		cmd.Dir, cmd.Stderr = dir, &errs
		stdout, err = cmd.Output()
		return stdout, errs.Bytes(), err
	}
	says := func(line, want string) {
		t.Helper()
		noError(t, cluster.Eventually(t, func(context.Context) error { // a busy machine can outlast one diagnosis
			out, errs, err := tool(line)
			if said := string(out) + string(errs); err == nil || !strings.Contains(said, want) {
				return fmt.Errorf("%s: %v, without %q in:\n%s", line, err == nil, want, said)
			}
			return nil
		}))
	}
	at := " --endpoints " + m.ClientURL() + " --cacert " + a.Path("ca.pem")
	inventory := fmt.Sprintf("cluster: c\ntls: {cacert: %s}\nmembers:\n- {name: m, endpoint: %q}\n", a.Path("ca.pem"), m.ClientURL())
	noError(t, os.WriteFile(filepath.Join(dir, "inventory.yaml"), []byte(inventory), 0o600))
	const take = "backup take --archive archive --cluster c"
	for _, line := range []string{"top --once" + at, "explain" + at, take + at, "upgrade init" + at, "upgrade check -f inventory.yaml"} {
		says(line, "requires a client certificate")
	}
	says("ETCDCTL_API=2 ctl"+strings.Replace(at, "--cacert", "--ca-file", 1)+" get k", "requires a client certificate")
	says("top --once"+strings.Replace(at, "https:", "http:", 1), "expects TLS")

	at += " --cert " + a.Path("alice.pem") + " --key " + a.Path("alice.key")
	t.Run("restore to stdout", func(t *testing.T) {
		for _, line := range []string{take + at, "backup restore --archive archive --file -"} {
			out, errs, err := tool(line)
			if err != nil {
				t.Fatalf("%s: %v: %s", line, err, errs)
			}
			noError(t, os.WriteFile(filepath.Join(dir, "out"), out, 0o600))
		}
		if _, errs, err := tool("offline snapshot restore out --data-dir restored"); err != nil {
			t.Errorf("stdout is not a snapshot: %s", errs)
		}
	})

	for _, line := range []string{"ctl user add root:pw", "ctl auth enable"} {
		if _, errs, err := tool(line + " --command-timeout=1m" + at); err != nil {
			t.Fatalf("%s: %s", line, errs)
		}
	}
	a.Issue("nameless", "", 8)
	at = strings.ReplaceAll(at, "alice.", "nameless.")
	noError(t, os.WriteFile(filepath.Join(dir, "password"), []byte("wrong"), 0o600))
	for _, line := range []string{"top --once --user root:wrong", "explain --user root:wrong", take + " --user root --password-file password"} {
		says(line+at, "authentication failed")
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: a.Client("alice")}}
	defer web.CloseIdleConnections()
	for header, want := range map[string]string{"": "from a client certificate", "Basic cm9vdDpwdw==": "basic authentication"} {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, m.ClientURL()+"/v3/kv/range", strings.NewReader(`{"key":"aw=="}`))
		noError(t, err)
		if header != "" {
			req.Header.Set("Authorization", header)
		}
		resp, err := web.Do(req)
		noError(t, err)
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		if err != nil || !strings.Contains(string(body), want) {
			t.Errorf("JSON with %q: %s, %v; want %q", header, body, err, want)
		}
	}
}
