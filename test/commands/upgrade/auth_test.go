package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// authMode is how clients identify themselves.
type authMode string

const (
	noLogin         authMode = "none"
	password        authMode = "password" // with simple tokens, etcd's default
	jwt             authMode = "jwt"
	certificateName authMode = "certificate"
)

// startWithAuth starts three etcd members with the given authentication and transport.
func startWithAuth(t *testing.T, from cluster.Binary, mode authMode, scheme string) *live {
	t.Helper()
	l := prepare(t, scheme)
	a := cluster.NewAuthority(t)
	ca := a.Path("ca.pem")
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("m%d", i)
		var args []string
		if scheme == "https" {
			a.Issue(name, name, int64(100+i), fmt.Sprintf("%s.%d", l.net, i), "127.0.0.1") // peers connect from 127.0.0.1
			cert, key := a.Path(name+".pem"), a.Path(name+".key")
			args = []string{"--cert-file", cert, "--key-file", key,
				"--peer-cert-file", cert, "--peer-key-file", key, "--peer-trusted-ca-file", ca, "--peer-client-cert-auth"}
		}
		switch mode {
		case password: // after each restart, every client logs in again
			args = append(args, "--bcrypt-cost", "4")
		case jwt:
			args = append(args, "--auth-token", "jwt,sign-method=ES256,ttl=1h,priv-key="+a.Path("ca.key"))
		case certificateName:
			args = append(args, "--trusted-ca-file", ca, "--client-cert-auth")
		}
		l.process(i, from, args...)
	}
	if scheme == "https" {
		l.login.TLS, l.inv.TLS.CACert = a.Client(""), ca
	}
	if mode == certificateName {
		a.Issue("root", "root", 7)
		l.login.TLS, l.inv.TLS.Cert, l.inv.TLS.Key = a.Client("root"), a.Path("root.pem"), a.Path("root.key")
	}
	l.target(cluster.Theseus(t))
	l.up()
	if mode == noLogin {
		return l
	}
	l.authOn("root", "a pass:word")
	if mode == certificateName { // nobody uses the password
		l.login.Username, l.login.Password, l.inv.Auth = "", "", inventory.Auth{}
		l.write()
	}
	return l
}

// TestOnePass_auth upgrades a real cluster under load and rolls it back, for each kind of
// authentication, with and without TLS. It starts from etcd 3.5, whose simple tokens differ
// from those of 3.4.
func TestOnePass_auth(t *testing.T) {
	tier.Need(t, tier.Long) // in the short form, TestApply_secured upgrades a cluster with TLS and a login
	t.Parallel()            // most of its time is spent waiting for etcd to stop
	for _, c := range []struct {
		mode   authMode
		scheme string
	}{
		{password, "https"}, {password, "http"}, {noLogin, "https"}, {noLogin, "http"},
		{jwt, "https"}, {jwt, "http"}, {certificateName, "https"},
	} {
		t.Run(string(c.mode)+"-"+c.scheme, func(t *testing.T) {
			t.Parallel()
			l := startWithAuth(t, cluster.Etcd(t, "3.5"), c.mode, c.scheme)
			l.initAgrees()
			l.must("check")
			x := l.load()
			out := l.must("apply", "--yes")
			says(t, out, map[authMode]string{password: "will lose its lease", jwt: "kept its token"}[c.mode])
			l.versions("Theseus")
			l.must("rollback")
			x.end(handover)
			l.felt(handover)
			l.versions("3.5.")
		})
	}
}

// TestOldest_tls upgrades etcd 3.0 with TLS on both ports, rolls it back, and finishes.
func TestOldest_tls(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l := startWithAuth(t, cluster.Etcd(t, "3.0"), noLogin, "https")
	_, err := l.client().Put(t.Context(), "v3", "kept")
	noError(t, err)
	l.initAgrees()
	says(t, l.must("check"), "etcd 3.0")
	l.must("apply")
	l.versions("Theseus")
	l.must("rollback")
	l.versions("3.0.")
	l.must("apply", "--no-hold", "--yes")
	got, err := l.client().Get(t.Context(), "v3")
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != "kept" {
		t.Errorf("the v3 key: %v, %v", got, err)
	}
}

// initAgrees runs init with the inventory's credentials, which must be enough for it.
func (l *live) initAgrees() {
	l.t.Helper()
	file := filepath.Join(l.t.TempDir(), "init.yaml")
	code, out := l.run("init", "-o", file, "--endpoints", l.inv.Members[0].Endpoint, "--user", l.inv.Auth.User, "--password-file", l.inv.Auth.PasswordFile,
		"--cacert", l.inv.TLS.CACert, "--cert", l.inv.TLS.Cert, "--key", l.inv.TLS.Key)
	text, err := os.ReadFile(file)
	if code != 0 || err != nil || strings.Contains(string(text), "authentication is enabled") || strings.Contains(string(text), "unreachable") {
		l.t.Errorf("init: exit code %d, %v\n%s\n%s", code, err, out, text)
	}
}

// TestRehearse_password rehearses a cluster whose copy needs the same login.
func TestRehearse_password(t *testing.T) {
	tier.Need(t, tier.Long)
	l := startWithAuth(t, cluster.Etcd(t, "3.5"), password, "https")
	if out := l.must("rehearse"); !strings.Contains(out, "was rolled back and upgraded again") {
		t.Error(out)
	}
}
