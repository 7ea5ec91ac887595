package upgradecmd

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/client/v2client"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestV2Warnings covers an open v2 API beside v3 authentication, and bytes that are not UTF-8.
func TestV2Warnings(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	for name, b := range map[string]cluster.Binary{"etcd": cluster.Etcd(t, "3.5"), "Theseus": cluster.Theseus(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			m := cluster.New(t, cluster.Options{Binary: b, Args: []string{"--enable-v2", "--bcrypt-cost", "4"}}).Members[0]
			ctx, file := t.Context(), filepath.Join(t.TempDir(), "up.yaml")
			text := "cluster: c\nmembers: [{name: m, endpoint: '" + m.ClientURL() + "'}]\n"
			must(os.WriteFile(file, []byte(text), 0o600))
			says := func(command, part string, want bool) {
				t.Helper()
				var out strings.Builder
				runUpgrade(append(strings.Fields(command), "-f", file), &out, &out)
				if strings.Contains(out.String(), part) != want {
					t.Fatalf("%s: %q should be there: %t\n%s", command, part, want, &out)
				}
			}
			web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			v2, v3 := v2client.Client{Endpoint: m.ClientURL(), HTTP: web}, m.Client()
			must(errOnly(v2.Key(ctx, http.MethodPut, "/caf\xe9", url.Values{"value": {"\xe8"}})))
			says("migrate-v2 --from /", "not UTF-8", !b.Ours())
			if r, err := v3.Get(ctx, "/caf\xe9"); err != nil || b.Ours() && (r.Count != 1 || string(r.Kvs[0].Value) != "\xe8") {
				t.Fatalf("the v3 copy: %v, %v", r, err)
			}
			says("check", "block V2-BYTES", !b.Ours())
			says("check --allow-garbled-v2-keys", "warn V2-BYTES", !b.Ours())
			must(errOnly(v2.Key(ctx, http.MethodDelete, "/caf\xe9", nil)))

			must(errOnly(v3.RoleAdd(ctx, "root")))
			must(errOnly(v3.UserAdd(ctx, "root", "p")))
			must(errOnly(v3.UserGrantRole(ctx, "root", "root")))
			must(errOnly(v3.AuthEnable(ctx)))
			must(os.WriteFile(file+".password", []byte("p"), 0o600))
			must(os.WriteFile(file, []byte(text+"auth: {user: root, passwordFile: up.yaml.password}\n"), 0o600))
			says("check", "V2-OPEN", true)
			if b.Ours() {
				m.Stop()
				before := len(m.Log())
				m.Start()
				must(cluster.Eventually(t, func(context.Context) error {
					if !strings.Contains(m.Log()[before:], "the v2 API is open") {
						return errors.New("no warning at start")
					}
					return nil
				}))
			}
			for _, r := range [][2]string{
				{"users/root", `{"user":"root","password":"p"}`}, {"roles/guest", `{"role":"guest"}`}, {"enable", "{}"},
			} {
				must(errOnly(v2.Do(ctx, v2client.Request{Method: http.MethodPut, Path: "/v2/auth/" + r[0], JSON: []byte(r[1])})))
			}
			says("check", "V2-OPEN", false)
			says("check", "no-response", false)
		})
	}
}

func errOnly[T any](_ T, err error) error { return err }
