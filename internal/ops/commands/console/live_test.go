package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

// browser is somebody at the console.
type browser struct {
	t    *testing.T
	base string
	http *http.Client
}

// open starts a console of a cluster, on a port of its own.
func open(t *testing.T, o Options, changes ...func(*Console)) *browser {
	t.Helper()
	o.Listen = "127.0.0.1:0"
	c, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	for _, change := range changes {
		change(c)
	}
	over := make(chan error, 1)
	go func() { over <- c.Run(context.Background()) }()
	t.Cleanup(func() {
		c.Close()
		if err := <-over; err != nil {
			t.Error(err)
		}
	})
	return visit(t, c.URL())
}

// visit is one more browser at a console.
func visit(t *testing.T, base string) *browser {
	jar, _ := cookiejar.New(nil) // never fails
	return &browser{t, base, &http.Client{Jar: jar, Timeout: time.Minute}}
}

// do asks for a page, by a form if there is one, with further headers in pairs.
func (b *browser) do(path string, form url.Values, headers ...string) (status int, at, body string) {
	b.t.Helper()
	method, text := http.MethodGet, ""
	if form != nil {
		method, text = http.MethodPost, form.Encode()
	}
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.base+path, strings.NewReader(text))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	got, err := b.http.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer func() { _ = got.Body.Close() }()
	all, err := io.ReadAll(got.Body)
	if err != nil {
		b.t.Fatal(err)
	}
	return got.StatusCode, got.Request.URL.RequestURI(), string(all)
}

// want asks for a page and holds it against a status and a text.
func (b *browser) want(status int, text, path string, form url.Values, headers ...string) string {
	b.t.Helper()
	got, at, body := b.do(path, form, headers...)
	if got != status || !strings.Contains(body, text) {
		b.t.Errorf("%s %v: %d at %s, want %d with %q:\n%s", path, form, got, at, status, text, body)
	}
	return body
}

// sees waits until a page has a text.
func (b *browser) sees(text, path string) {
	b.t.Helper()
	if err := cluster.Eventually(b.t, func(context.Context) error {
		if _, _, body := b.do(path, nil); !strings.Contains(body, text) {
			return fmt.Errorf("%s lacks %q: %s", path, text, body)
		}
		return nil
	}); err != nil {
		b.t.Error(err)
	}
}

func write(key, mod, value string) url.Values {
	return url.Values{"key": {key}, "mod": {mod}, "value": {value}}
}

var modOf = regexp.MustCompile(`name="mod" value="(\d+)"`)

// TestWithoutUsers: others' pages change nothing, nobody writes unless that was asked for,
// and then nobody writes over what somebody else has written.
func TestWithoutUsers(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	target := inventory.Reach{Endpoints: []string{c.Members[0].ClientURL()}}
	b := open(t, Options{Reach: target})
	b.want(http.StatusForbidden, "The console is read-only", "/key/put", write("a", "0", "1"))
	b.want(http.StatusOK, "No keys have this prefix", "/keys", nil)
	b.want(http.StatusOK, "This console was started without an inventory", "/upgrade", nil)
	b.want(http.StatusForbidden, "--anyone write", "/upgrade/hold", url.Values{})

	inventoryFile := filepath.Join(t.TempDir(), "upgrade.yaml")
	if err := os.WriteFile(inventoryFile, fmt.Appendf(nil, "cluster: prod\nmembers: [{name: a, endpoint: %q}]\n", target.Endpoints[0]), 0o600); err != nil {
		t.Fatal(err)
	}
	b = open(t, Options{Reach: target, Anyone: Writes, Inventory: inventoryFile})
	b.want(http.StatusOK, "no run yet", "/upgrade", nil)
	b.want(http.StatusConflict, "Nothing was changed", "/upgrade/apply", url.Values{"seq": {"0"}})
	b.want(http.StatusOK, "no run yet", "/upgrade/hold", url.Values{})
	b.want(http.StatusForbidden, "another site", "/upgrade/release", url.Values{}, "Sec-Fetch-Site", "cross-site")
	b.sees("Release the pin", "/upgrade")
	b.want(http.StatusOK, "no run yet", "/upgrade/release", url.Values{})
	b.sees("Pin the version", "/upgrade")
	for _, header := range [][]string{{"Sec-Fetch-Site", "cross-site"}, {"Sec-Fetch-Site", "same-site"}, {"Origin", "https://evil.example.com"}, {"Origin", "null"}} {
		b.want(http.StatusForbidden, "another site", "/key/put", write("a", "0", "1"), header...)
	}
	b.want(http.StatusMisdirectedRequest, "does not accept this host name", "/keys", nil, "Host", "evil.example.com")
	if got, err := c.Client().Get(t.Context(), "a"); err != nil || got.Count != 0 {
		t.Fatalf("another site wrote: %v, %v", got, err)
	}

	evil := `</textarea><script>alert(1)</script>`
	page := b.want(http.StatusOK, "Saved.", "/key/put", write(evil, "0", evil+"\r\nnext"))
	if strings.Contains(page, "<script>alert") {
		t.Error("a value became part of the page")
	}
	cli := c.Client()
	got, err := cli.Get(t.Context(), evil)
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != evil+"\nnext" {
		t.Fatalf("%v, %v", got, err)
	}
	mod := modOf.FindStringSubmatch(page)[1]
	lease, err := cli.Grant(t.Context(), 600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := cli.Put(t.Context(), evil, "theirs", clientv3.WithLease(lease.ID)); err != nil {
		t.Fatal(err)
	}
	page = b.want(http.StatusConflict, "theirs", "/key/put", write(evil, mod, "mine"))
	b.want(http.StatusConflict, "Nothing was changed", "/key/delete", write(evil, mod, ""))
	b.want(http.StatusOK, "Saved.", "/key/put", write(evil, modOf.FindStringSubmatch(page)[1], "mine"))
	if got, err = cli.Get(t.Context(), evil); err != nil || string(got.Kvs[0].Value) != "mine" || got.Kvs[0].Lease != int64(lease.ID) {
		t.Errorf("%v, %v", got, err)
	}
	b.want(http.StatusOK, "theirs", link("/key/history", "key", evil), nil)
	b.want(http.StatusOK, "&lt;/textarea&gt;", link("/lease", "id", hexOf(int64(lease.ID))), nil)
	b.want(http.StatusOK, "Deleted.", "/key/delete", write(evil, strconv.FormatInt(got.Kvs[0].ModRevision, 10), ""))
	b.want(http.StatusOK, "There is no such key", link("/key", "key", evil), nil)
	b.sees("&lt;/textarea&gt;", "/space")
	b.want(http.StatusOK, "Authentication is off", "/users", nil)
}

// TestUsers has a cluster judge who may do what, and the certificate that the console shows,
// which is root's, lend its rights to nobody.
func TestUsers(t *testing.T) {
	for _, bin := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		t.Run(bin.Name, func(t *testing.T) {
			target := withMutualTLS(t, bin)
			accounts(t, target)
			b := open(t, Options{Reach: target, Anyone: Writes})
			for _, path := range []string{"/keys", "/key?key=secret", "/key/value?key=secret", "/users", "/leases", "/space", "/key/history?key=secret"} {
				if page := b.want(http.StatusOK, "<h1>Log in</h1>", path, nil); strings.Contains(page, "classified") {
					t.Errorf("%s shows what is stored", path)
				}
			}
			b.want(http.StatusOK, "to see member status", "/", nil)
			b.want(http.StatusForbidden, "invalid or not permitted", "/watch/events?prefix=", nil)
			b.want(http.StatusForbidden, "incorrect user name or password", "/login", url.Values{"user": {"app"}, "password": {"wrong"}})
			b.want(http.StatusOK, "<h1>Keys</h1>", "/login", url.Values{"user": {"app"}, "password": {"pw"}, "to": {"/keys"}})
			if err := cluster.Eventually(t, func(context.Context) error { // a look may have come too soon for the member
				if _, _, page := b.do("/", nil); !strings.Contains(page, "healthy: 1 member") {
					return errors.New(page)
				}
				return nil
			}); err != nil {
				t.Error(err)
			}
			b.want(http.StatusOK, "You can read", "/keys", nil)
			b.want(http.StatusForbidden, "The roles of app do not allow this", "/key?key=secret", nil)
			b.want(http.StatusForbidden, "The roles of app do not allow this", "/key/put", write("secret", "0", "x"))
			b.sees("The roles of app do not allow this", "/space")
			b.want(http.StatusOK, "Saved.", "/key/put", write("app/x", "0", "x"))
			b.want(http.StatusOK, "prefix app/", "/users", nil)
			b.want(http.StatusForbidden, "requires the root role", "/upgrade/hold", url.Values{})
			root := visit(t, b.base)
			root.want(http.StatusOK, "<h1>Log in</h1>", "/upgrade/hold", url.Values{})
			root.want(http.StatusOK, "<h1>Upgrade</h1>", "/login", url.Values{"user": {"root"}, "password": {"pw"}, "to": {"/upgrade"}})
			root.want(http.StatusOK, "<h1>Upgrade</h1>", "/upgrade/hold", url.Values{})
			root.sees("/key/history?key=secret", "/space")
			root.sees("The cluster version is pinned", "/upgrade")
			visit(t, b.base).want(http.StatusOK, "<h1>Log in</h1>", "/keys", nil)
			b.want(http.StatusOK, "Log in", "/logout", url.Values{})
			b.want(http.StatusOK, "<h1>Log in</h1>", "/keys", nil)
		})
	}
}

// withMutualTLS starts a member, and returns how to reach it with a certificate for the user root.
func withMutualTLS(t *testing.T, bin cluster.Binary) inventory.Reach {
	a := cluster.NewAuthority(t)
	c := cluster.Prepare(t, cluster.Options{Scheme: "https", Binary: bin})
	m := c.Members[0]
	a.Issue("server", "server", 2, strings.TrimSuffix(strings.TrimPrefix(m.ClientURL(), "https://"), ":2379"), "127.0.0.1")
	a.Issue("root", "root", 3)
	for _, side := range []string{"--", "--peer-"} {
		m.Args = append(m.Args, side+"cert-file", a.Path("server.pem"), side+"key-file", a.Path("server.key"),
			side+"trusted-ca-file", a.Path("ca.pem"))
	}
	m.Args = append(m.Args, "--client-cert-auth")
	m.Start()
	target := inventory.Reach{Endpoints: []string{m.ClientURL()}}
	target.TLS.TrustedCAFile = a.Path("ca.pem")
	target.TLS.CertFile = a.Path("root.pem")
	target.TLS.KeyFile = a.Path("root.key")
	return target
}

// etcd 3.4.23 rejects an invalid token even while authentication is off.
func TestCertificateCountsOnlyWhileAuthenticationIsOff(t *testing.T) {
	target := withMutualTLS(t, cluster.Etcd(t, "3.4"))
	b := open(t, Options{Reach: target})
	b.sees("<h1>Keys</h1>", "/keys")
	accounts(t, target)
	b.want(http.StatusOK, "<h1>Log in</h1>", "/key/value?key=secret", nil)
}

// accounts makes root, a user app that may use prefix app/, and a secret.
func accounts(t *testing.T, target inventory.Reach) {
	t.Helper()
	cli, err := target.Client(inventory.Login{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cli.Close() }()
	ctx := t.Context()
	if err := cluster.Eventually(t, func(ctx context.Context) error { _, err := cli.Put(ctx, "secret", "classified"); return err }); err != nil {
		t.Fatal(err)
	}
	for _, do := range []func() error{
		func() error { _, err := cli.UserAdd(ctx, "root", "pw"); return err },
		func() error { _, err := cli.UserAdd(ctx, "app", "pw"); return err },
		func() error { _, err := cli.RoleAdd(ctx, "app"); return err },
		func() error {
			_, err := cli.RoleGrantPermission(ctx, "app", "app/", "app0", clientv3.PermissionType(clientv3.PermReadWrite))
			return err
		},
		func() error { _, err := cli.UserGrantRole(ctx, "root", "root"); return err },
		func() error { _, err := cli.UserGrantRole(ctx, "app", "app"); return err },
		func() error { _, err := cli.AuthEnable(ctx); return err },
	} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
}
