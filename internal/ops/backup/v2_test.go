package backup_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/v2client"
	"theseus/internal/ops/client/v2tree"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
)

func v2Of(m *cluster.Member) v2tree.Source {
	return v2tree.Source{Name: m.Name, Hidden: []string{"/app/_named"}, Client: v2client.Client{Endpoint: m.ClientURL(), HTTP: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}}
}

func putV2(t *testing.T, m *cluster.Member, key string, params url.Values) {
	t.Helper()
	if _, err := v2Of(m).Key(t.Context(), http.MethodPut, key, params); err != nil {
		t.Fatal(err)
	}
}

// commandSays runs `theseus backup`, and requires an exit code and some parts of the output.
func commandSays(t *testing.T, code int, line string, parts ...string) {
	t.Helper()
	var out bytes.Buffer
	if got := command.Main(backupcmd.Command(), strings.Fields(line), &out, &out); got != code {
		t.Fatalf("%s: exit code %d\n%s", line, got, &out)
	}
	for _, part := range parts {
		if !strings.Contains(out.String(), part) {
			t.Errorf("%s: %q is missing from:\n%s", line, part, &out)
		}
	}
}

// TestV2 backs up the v2 keys of etcd and of Theseus, and restores each for the other.
func TestV2(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to cluster.Binary
		args     []string
		keys     string
	}{
		"from etcd":    {cluster.Etcd(t, "3.3"), cluster.Theseus(t), nil, "6 v2 keys, equal on 1 live member (etcd does not list hidden v2 keys"},
		"from Theseus": {cluster.Theseus(t), cluster.Etcd(t, "3.5"), []string{"--enable-v2"}, "7 v2 keys, equal on 1 live member\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := cluster.New(t, cluster.Options{Binary: c.from, Args: c.args}).Members[0]
			dir := t.TempDir()
			take := "take --cluster c --v2-hidden /app/_named --endpoints " + m.ClientURL() + " --archive " + dir
			for _, key := range []string{"/app/plain", "/app/_named", "/app/_unnamed", "/_coreos.com/fleet"} {
				putV2(t, m, key, url.Values{"value": {"<ü>" + key}})
			}
			putV2(t, m, "/empty", url.Values{"dir": {"true"}, "ttl": {"3000"}})
			want, err := v2Of(m).Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			commandSays(t, 0, take, c.keys)
			first, err := backup.List(t.Context(), "dir:"+dir)
			if err != nil {
				t.Fatal(err)
			}
			putV2(t, m, "/app/plain", url.Values{"value": {"in the second backup, at the same v3 revision"}})
			commandSays(t, 0, take)
			commandSays(t, 0, "verify --all --archive "+dir, "v2 keys")

			restored := cluster.Prepare(t, cluster.Options{Binary: c.to, Args: c.args}) // Theseus needs no flag after etcd 3.3
			r := restored.Members[0]
			restore := "restore --archive " + dir + " --id " + first[0].ID + " --initial-cluster " + restored.InitialCluster()
			commandSays(t, 0, restore+" --data-dir "+r.Dir, "v2 keys, as of the full backup")
			r.Start()
			r.WaitHealthy()
			got, err := v2Of(r).Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if d := v2tree.Differ(want, got); d != "" || got.Index < want.Index {
				t.Errorf("restored at index %d, was %d: %s", got.Index, want.Index, d)
			}
			if _, err := v2Of(r).Key(t.Context(), http.MethodGet, "/app/_unnamed", nil); (err == nil) != c.from.Ours() {
				t.Errorf("the hidden key that was not named: %v", err)
			}
			commandSays(t, 3, restore+" --file "+filepath.Join(t.TempDir(), "f.db"), "a snapshot file cannot hold")

			if err := os.WriteFile(filepath.Join(dir, first[0].ID+".v2"), []byte("{}"), 0o600); err != nil {
				t.Fatal(err)
			}
			commandSays(t, 1, "verify --archive "+dir+" --id "+first[0].ID, "the v2 keys are damaged")
			commandSays(t, 1, restore+" --data-dir "+filepath.Join(t.TempDir(), "d"), "--no-v2")
			commandSays(t, 0, restore+" --no-v2 --data-dir "+filepath.Join(t.TempDir(), "d"))
			commandSays(t, 0, "prune --damaged --archive "+dir)
			commandSays(t, 0, "prune --keep monthly=1 --archive "+dir)
			if left := names(t, dir); len(left) != 3 {
				t.Errorf("after prune: %v", left)
			}
		})
	}
}

// TestV2_bytes: a backup from Theseus keeps bytes that are not UTF-8. One from etcd cannot, but says so,
// and keeps every key.
func TestV2_bytes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from cluster.Binary
		says string
		want []string
	}{
		"from etcd":    {cluster.Etcd(t, "3.5"), "not UTF-8 in 2 v2 keys", []string{"/\uFFFD=first\uFFFD", "/\uFFFD~=second"}},
		"from Theseus": {cluster.Theseus(t), "2 v2 keys, equal on 1 live member\n", []string{"/\xe8=first\xff", "/\xe9=second"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := cluster.Options{Binary: c.from, Args: []string{"--enable-v2"}}
			m, dir := cluster.New(t, o).Members[0], t.TempDir()
			putV2(t, m, "/\xe8", url.Values{"value": {"first\xff"}})
			putV2(t, m, "/\xe9", url.Values{"value": {"second"}})
			commandSays(t, 0, "take --cluster c --endpoints "+m.ClientURL()+" --archive "+dir, c.says)
			o.Binary = cluster.Theseus(t)
			restored := cluster.Prepare(t, o)
			r := restored.Members[0]
			commandSays(t, 0, "restore --archive "+dir+" --initial-cluster "+restored.InitialCluster()+" --data-dir "+r.Dir)
			r.Start()
			r.WaitHealthy()
			tree, err := v2Of(r).Read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, e := range tree.Entries {
				got = append(got, strings.TrimRight(e.Key, "0123456789")+"="+e.Value)
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("restored %q, want %q", got, c.want)
			}
			if _, err := v2Of(r).Key(t.Context(), http.MethodGet, "/\xe8", nil); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestV2_unverifiable: members that disagree give no backup, and a refused login is reported.
func TestV2_unverifiable(t *testing.T) {
	t.Parallel()
	a, b := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.3")}), cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.3")})
	m := a.Members[0]
	putV2(t, m, "/k", url.Values{"value": {"a"}})
	putV2(t, b.Members[0], "/k", url.Values{"value": {"b"}})
	o := options(t, a)
	o.V2.HTTP, o.Witnesses = v2Of(m).HTTP, append(a.Endpoints(), b.Endpoints()...)
	if _, err := backup.Take(t.Context(), o); !errors.Is(err, backup.ErrDiffers) || !errors.Is(err, v2tree.ErrDiffers) {
		t.Errorf("different v2 keys: %v", err)
	}

	root := v2Of(m).Client
	root.User, root.Password = "root", "secret"
	for _, r := range []v2client.Request{
		{Method: http.MethodPut, Path: "/v2/auth/users/root", JSON: []byte(`{"user":"root","password":"secret"}`)},
		{Method: http.MethodPut, Path: "/v2/auth/enable"},
		{Method: http.MethodDelete, Path: "/v2/auth/roles/guest"},
	} {
		if err := cluster.Eventually(t, func(ctx context.Context) error { // etcd refuses until it has a cluster version
			reply, err := root.Do(ctx, r)
			if err == nil && reply.Status >= 300 {
				return reply.Unexpected()
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	password := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(password, []byte("secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	take := "take --cluster c --endpoints " + m.ClientURL() + " --archive " + t.TempDir()
	verify := "verify" + take[strings.Index(take, " --archive"):]
	commandSays(t, 3, take, "WITHOUT v2 keys: ", "incomplete: ")
	commandSays(t, 3, verify, "incomplete: ")
	commandSays(t, 0, verify+" --no-v2", "WITHOUT v2 keys: ")
	commandSays(t, 0, take+" --no-v2", "v2 keys left out")
	checkRunGoesOnWithoutV2(t, m)
	commandSays(t, 0, take+" --v2-user root --v2-password-file "+password, "1 v2 key,", "v2 authentication is OFF after a restore")
}

// checkRunGoesOnWithoutV2 waits for two reports of a member whose v2 keys may not be read.
func checkRunGoesOnWithoutV2(t *testing.T, m *cluster.Member) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var reports atomic.Int32
	err := backup.Run(ctx, backup.RunOptions{
		Archive: "dir:" + t.TempDir(), Cluster: "c", Endpoints: []string{m.ClientURL()}, Connect: connect,
		V2: sources.V2Options{HTTP: v2Of(m).HTTP}, FullEvery: 100 * time.Millisecond,
		Tell: func(line string) {
			if strings.HasPrefix(line, "incomplete: ") && reports.Add(1) == 2 {
				cancel()
			}
		},
	})
	if reports.Load() < 2 {
		t.Errorf("%d reports, and then: %v", reports.Load(), err)
	}
}

// TestTake_etcd2WithLogin checks that take does not wait for a gRPC login, which etcd 2 lacks.
func TestTake_etcd2WithLogin(t *testing.T) {
	t.Parallel()
	m := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "2.3")}).Members[0]
	putV2(t, m, "/k", url.Values{"value": {"v"}})
	commandSays(t, 0, "take --cluster c --user root:secret --endpoints "+m.ClientURL()+" --archive "+t.TempDir(), "1 v2 key")
}
