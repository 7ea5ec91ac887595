package upgradecmd

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/client/v2client"
	"theseus/test/harness/cluster"
)

func TestMigrateV2(t *testing.T) {
	t.Parallel()
	for name, b := range map[string]cluster.Binary{"etcd": cluster.Etcd(t, "3.3"), "Theseus": cluster.Theseus(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := cluster.New(t, cluster.Options{Binary: b, Args: []string{"--enable-v2"}}).Members[0]
			file := filepath.Join(t.TempDir(), "up.yaml")
			text := "cluster: c\nmembers: [{name: m, endpoint: '" + m.ClientURL() + "'}]\nbackup: {archive: 'dir:backups'}\n"
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			v2, v3 := v2client.Client{Endpoint: m.ClientURL(), HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}, m.Client()
			set := func(key, query string) {
				t.Helper()
				params, _ := url.ParseQuery(query)
				if _, err := v2.Key(t.Context(), http.MethodPut, key, params); err != nil {
					t.Fatal(err)
				}
			}
			migrate := func(code int, flags string, want string) {
				t.Helper()
				var out strings.Builder
				args := append([]string{"migrate-v2", "-f", file, "--from", "app/", "--to", "/new"}, strings.Fields(flags)...)
				if got := runUpgrade(args, &out, &out); got != code || !strings.Contains(out.String(), want) {
					t.Fatalf("%s: exit code %d, want %d and %q:\n%s", flags, got, code, want, &out)
				}
			}
			get := func(key string) (value string, lease clientv3.LeaseID) {
				t.Helper()
				r, err := v3.Get(t.Context(), key)
				if err != nil {
					t.Fatal(err)
				}
				for _, kv := range r.Kvs {
					value, lease = string(kv.Value), clientv3.LeaseID(kv.Lease)
				}
				return value, lease
			}
			migrate(1, "", "has nothing at")
			set("/app/plain", "value=1")
			set("/app/locks", "dir=true&ttl=3000")
			set("/app/locks/a", "value=2")
			set("/app/locks/b", "value=3")
			set("/application", "value=stays")
			if _, err := v3.Put(t.Context(), "/new/plain", "theirs"); err != nil {
				t.Fatal(err)
			}

			migrate(2, "--compare --remove", "only one of")
			migrate(3, "--dry-run --remove", "nothing was removed")
			migrate(0, "--dry-run --overwrite", `missing    "/app/locks/a" -> "/new/locks/a", lease of `)
			migrate(3, "", "nothing was written")
			migrate(3, "-o json", `"outcome": "refused"`)
			migrate(3, "--remove", "nothing was removed")
			if value, _ := get("/new/locks/a"); value != "" {
				t.Fatal("a dry run or a refused copy wrote a key")
			}
			migrate(0, "--overwrite", "3 same")
			migrate(0, "", "copied 0 keys")
			migrate(0, "--yes -o json", `"changed": false`)
			migrate(0, "--remove --dry-run", "5 v2 keys and directories would be removed")
			_, a := get("/new/locks/a")
			_, shared := get("/new/locks/b")
			if ttl, err := v3.TimeToLive(t.Context(), a); err != nil || a != shared || ttl.GrantedTTL < 2000 || ttl.GrantedTTL > 3002 {
				t.Errorf("leases %x and %x: %+v, %v", a, shared, ttl, err)
			}
			if value, lease := get("/new/plain"); value != "1" || lease != 0 {
				t.Errorf("/new/plain is %q with lease %x", value, lease)
			}

			set("/app/plain", "value=changed")
			migrate(3, "--compare", `differs    "/app/plain"`)
			migrate(3, "--compare -o json", `"outcome": "problem"`)
			set("/app/_hidden", "value=4")
			migrate(0, "--overwrite -o json", `"changed": true`)
			migrate(0, "--overwrite", "0 missing, 0 differ")
			if b.Ours() {
				migrate(0, "--remove", "removed 6 v2 keys")
			} else { // what etcd does not list was not copied, so it must stay
				migrate(3, "--remove", `"/app" was kept`)
			}
			if _, err := v2.Key(t.Context(), http.MethodGet, "/app/_hidden", nil); (err != nil) != b.Ours() {
				t.Errorf("the hidden key: %v", err)
			}
			if _, err := v2.Key(t.Context(), http.MethodGet, "/application", nil); err != nil {
				t.Errorf("a key outside the subtree: %v", err)
			}
			if saved, err := filepath.Glob(filepath.Join(filepath.Dir(file), "backups", "*.v2")); err != nil || len(saved) != 1 {
				t.Errorf("backups before the removal: %v, %v", saved, err)
			}
		})
	}
}

// Theseus keeps the v2 keys while the API is off, and they bar the way to etcd 3.6.
func TestMigrateV2_removesKeysWhileTheAPIIsOff(t *testing.T) {
	t.Parallel()
	m := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t), Args: []string{"--enable-v2"}}).Members[0]
	v2 := v2client.Client{Endpoint: m.ClientURL(), HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	if _, err := v2.Key(t.Context(), http.MethodPut, "/old", url.Values{"value": {"1"}}); err != nil {
		t.Fatal(err)
	}
	m.Stop()
	m.Args = []string{"--enable-v2=false"}
	m.Start()
	m.WaitHealthy()
	file := filepath.Join(t.TempDir(), "up.yaml")
	text := "cluster: c\nmembers: [{name: m, endpoint: '" + m.ClientURL() + "'}]\nbackup: {archive: 'dir:backups'}\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{{"", "copied 1 key"}, {"--remove", "removed 1 v2 key"}} {
		var out strings.Builder
		args := append([]string{"migrate-v2", "-f", file, "--from", "/"}, strings.Fields(step[0])...)
		if code := runUpgrade(args, &out, &out); code != 0 || !strings.Contains(out.String(), step[1]) {
			t.Fatalf("%s: exit code %d, want 0 and %q:\n%s", args, code, step[1], &out)
		}
	}
}
