package rehearsal

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// Only a port that requires a certificate in every release may keep the member's settings.
func TestSeal(t *testing.T) {
	a := cluster.NewAuthority(t)
	a.Issue("m", "operator", 1, "10.0.0.1")
	files := strings.NewReplacer("CERT", a.Path("m.pem"), "KEY", a.Path("m.key"), "CA", a.Path("ca.pem"))
	const (
		server = "--cert-file CERT --key-file KEY "
		client = server + "--trusted-ca-file CA --client-cert-auth "
		shown  = "--peer-cert-file CERT --peer-key-file KEY "
		peer   = shown + "--peer-trusted-ca-file CA --peer-client-cert-auth "
	)
	for _, k := range []struct {
		name, scheme, args, file string
		skipVerify               bool
		throwaway                string
	}{
		{name: "no TLS", scheme: "http", throwaway: "client peer"},
		{name: "TLS flags on http URLs", scheme: "http", args: client + peer, throwaway: "client peer"},
		{name: "mutual TLS", args: client + peer},
		{name: "no client certificates", args: server + peer, throwaway: "client"},
		{name: "a peer certificate without a CA", args: client + shown, throwaway: "peer"},
		{name: "a CA that 3.3 ignores", args: client + shown + "--peer-trusted-ca-file CA", throwaway: "peer"},
		{name: "the system's CAs", args: server + "--client-cert-auth " + peer, throwaway: "client"},
		{name: "automatic certificates", args: "--auto-tls --peer-auto-tls", throwaway: "client peer"},
		{name: "an unverified server", args: client + peer, skipVerify: true, throwaway: "client"},
		{name: "unreadable certificates", args: client + peer + "--cert-file CERT.gone", throwaway: "client peer"},
		{name: "keys that etcd ignores", args: "--config-file f", throwaway: "client peer",
			file: "client-transport-security: {cert-file: CERT}\ntrusted-ca-file: CA\nclient-cert-auth: true\n"},
	} {
		scheme := scheme("http", k.scheme == "")
		m := facts.Member{Name: "m", ID: 7, Endpoint: scheme + "10.0.0.1:2379", Sees: []facts.Peer{{ID: 7, Peers: []string{scheme + "10.0.0.1:2380"}}}}
		m.Args, m.File = strings.Fields(files.Replace(k.args)), files.Replace(k.file)
		inv := &inventory.Inventory{
			TLS:     inventory.TLS{CACert: a.Path("ca.pem"), Cert: a.Path("m.pem"), SkipVerify: k.skipVerify},
			Members: []inventory.Member{{Name: "m", Host: host.Spec{Kind: "process", Command: []string{"etcd"}, PIDFile: "pid"}}},
		}
		s, _ := seal(t.Context(), inv, plan.Facts{Members: []facts.Member{m}}) // some cases cannot be read
		if got := strings.Join(lists.Map(s.throwaway, func(p port) string { return p.name }), " "); got != k.throwaway {
			t.Errorf("%s: throwaway certificates for %q, want %q", k.name, got, k.throwaway)
		}
		if k.scheme == "" && s.user != "operator" {
			t.Errorf("%s: the client's common name is %q", k.name, s.user)
		}
		own, err := s.write(t.TempDir(), []Member{{Name: "m", addr: loopback{ip: "127.1.2.3"}, tls: s.edit("m")}})
		if err != nil || own.SkipVerify || own.CACert == "" || own.Cert == "" {
			t.Errorf("%s: the client would use %+v, %v", k.name, own, err)
		}
	}
}

func TestClientName(t *testing.T) {
	for at, want := range map[version.Version]string{version.V3_1: "root", version.V3_2: "root", version.V3_3: ""} {
		if got := clientName("root", nil, plan.Facts{Members: []facts.Member{{Cluster: at}}}); got != want {
			t.Errorf("from %s: %q, want %q", at, got, want)
		}
	}
}

// The copy of a cluster without TLS responds only to the holder of its throwaway key, in every release.
func TestCopyIsClosed(t *testing.T) {
	t.Parallel()
	minors := []string{"3.4"}
	if tier.Runs(tier.Long) {
		minors = append(minors, "2.3", "3.0", "3.1", "3.2", "3.3", "3.5", "3.6", "3.7")
	}
	for _, minor := range minors {
		t.Run(minor, func(t *testing.T) {
			_, file := describeCluster(t, cluster.Options{Binary: cluster.Etcd(t, minor)}, cluster.Theseus(t).Path)
			inv, err := inventory.Load(file)
			if err != nil {
				t.Fatal(err)
			}
			r := &rehearsal{dir: openDir(t), o: Options{Inventory: inv, Out: t.Output()}}
			if r.facts, err = gather.All(t.Context(), inv, true); err == nil {
				err = r.open(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = r.s.close() }()
			if _, err := r.s.start(t.Context(), r.facts.Members[0].Cluster); err != nil {
				t.Fatal(err)
			}
			owner, err := r.s.inv.HTTP()
			if err != nil {
				t.Fatal(err)
			}
			other := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
			for _, at := range []string{r.s.members[0].addr.client(), r.s.members[0].addr.peer()} {
				if !responds(owner, "https://"+at) {
					t.Errorf("%s does not respond to the holder of the key", at)
				}
				if responds(other, "http://"+at) || responds(other, "https://"+at) {
					t.Errorf("%s responds without a certificate", at)
				}
			}
		})
	}
}

func responds(c *http.Client, base string) bool {
	r, err := c.Get(base + "/version")
	return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
}

// etcd logs the value of every variable that it does not know.
func TestCopyGetsNoSecretAndNoOtherPort(t *testing.T) {
	flags, env, left := transfer(
		strings.Fields("--experimental-v3demo --experimental-gRPC-addr secret:1 --listen-future-urls http://secret:2"),
		map[string]string{"ETCD_ROOT_PASSWORD": "secret", "ETCD_S3": "secret", "ETCD_DISCOVERY_PASSWORD": "secret",
			"AWS_KEY": "secret", "ETCD_LISTEN_METRICS_URLS": "http://secret:3", "ETCD_KEEP_FREE_PAGES": "true"}, closed)
	if len(flags) > 0 || !slices.Equal(env, []string{"ETCD_KEEP_FREE_PAGES=true"}) || strings.Contains(fmt.Sprint(left), "secret") {
		t.Errorf("flags %q, variables %q, omitted %q", flags, env, left)
	}
}

func TestCallers(t *testing.T) {
	member, stranger := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.9")
	allowed := callers{hosts: []netip.Addr{member}, users: []int{0, 113}}
	for who, want := range map[caller]bool{
		{addr: member, user: -1}:                true,
		{addr: stranger, user: -1}:              false,
		{addr: member, local: true, user: 113}:  true,
		{addr: member, local: true, user: 1000}: false,
		{addr: member, local: true, user: -1}:   false,
	} {
		if allowed.admit(who) != want {
			t.Errorf("%+v is admitted: %v", who, !want)
		}
	}
}

func TestGate(t *testing.T) {
	for user, want := range map[int]string{os.Geteuid(): "data", os.Geteuid() + 1: ""} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		g := openGate(l, callers{users: []int{user}}, func(context.Context) (net.Conn, error) {
			near, far := net.Pipe()
			go func() { _, _ = io.WriteString(far, "data"); _ = far.Close() }()
			return near, nil
		})
		conn, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(conn)
		g.close()
		if err := errors.Join(err, conn.Close()); err != nil || string(got) != want || (g.explain() == "") != (want != "") {
			t.Errorf("for user %d: read %q, %v%s", user, got, err, g.explain())
		}
	}
}

func TestConcluded(t *testing.T) {
	for want, r := range map[outcome.Outcome]Rehearsal{
		outcome.Complete: {Remarks: []plan.Remark{{Severity: finding.Warn}}},
		outcome.Refused:  {Remarks: []plan.Remark{{Severity: finding.Block}}},
		outcome.Unknown:  {Predictions: []Prediction{{unknown: true}}},
		outcome.Problem:  {Predictions: []Prediction{{unknown: true}, {}}},
	} {
		if r = concluded(r); r.Outcome != want || r.Passed != (want == outcome.Complete) {
			t.Errorf("%s, passed: %v; want %s", r.Outcome, r.Passed, want)
		}
	}
}
