package upgradecmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// tlsPeers is a running cluster with TLS between its members, and its inventory.
type tlsPeers struct {
	*cluster.Cluster
	t         *testing.T
	ca        *cluster.Authority
	hosts     []string // at which the members listen; they connect from 127.0.0.1
	inventory string
}

// startTLSPeers starts members whose certificate names their own addresses and those in also.
// Without flags they verify each other.
func startTLSPeers(t *testing.T, b cluster.Binary, also []string, flags ...string) *tlsPeers {
	p := &tlsPeers{t: t, ca: cluster.NewAuthority(t), Cluster: cluster.Prepare(t, cluster.Options{Size: 3, Binary: b})}
	p.ca.NotAfter = time.Now().AddDate(1, 0, 0)
	for _, m := range p.Members {
		u, _ := url.Parse(m.PeerURL())
		p.hosts = append(p.hosts, u.Hostname())
	}
	p.issue(p.ca, also...)
	if len(flags) == 0 {
		flags = []string{"--peer-client-cert-auth", "--peer-trusted-ca-file", p.ca.Path("ca.pem"),
			"--peer-cert-file", p.ca.Path("peer.pem"), "--peer-key-file", p.ca.Path("peer.key")}
	}
	secure := strings.NewReplacer("http:", "https:").Replace
	dir := t.TempDir()
	text := fmt.Sprintf("cluster: c\nbackup: {archive: \"dir:%s\"}\ntarget: {binary: %q}\nmembers:\n", dir, cluster.Theseus(t).Path)
	for _, m := range p.Members {
		m.Args = append([]string{"--listen-peer-urls", secure(m.PeerURL()), "--initial-advertise-peer-urls", secure(m.PeerURL()),
			"--initial-cluster", secure(p.InitialCluster())}, flags...)
		m.Start()
		pidFile := filepath.Join(dir, m.Name+".pid")
		p.write(pidFile, fmt.Appendln(nil, m.PID()))
		command, _ := json.Marshal(append([]string{b.Path}, m.Flags()...))
		text += fmt.Sprintf("- {name: %s, endpoint: %q, host: {kind: process, pidFile: %q, command: %s}}\n",
			m.Name, m.ClientURL(), pidFile, command)
	}
	p.inventory = filepath.Join(dir, "upgrade.yaml")
	p.write(p.inventory, []byte(text))
	for _, m := range p.Members {
		m.WaitHealthy()
	}
	return p
}

func (p *tlsPeers) write(file string, data []byte) {
	if err := os.WriteFile(file, data, 0o600); err != nil {
		p.t.Fatal(err)
	}
}

// issue puts a new certificate from ca, and ca itself, in the members' files.
func (p *tlsPeers) issue(ca *cluster.Authority, also ...string) {
	ca.Issue("peer", "peer", 2, append(also, p.hosts...)...)
	for _, name := range []string{"ca.pem", "peer.pem", "peer.key"} {
		data, err := os.ReadFile(ca.Path(name))
		if err != nil {
			p.t.Fatal(err)
		}
		p.write(p.ca.Path(name), data)
	}
}

// wantPeers runs check until its findings about peers include want, or are none if that is empty.
// A cluster that has just formed may still be connecting.
func (p *tlsPeers) wantPeers(want string) {
	p.t.Helper()
	err := cluster.Eventually(p.t, func(context.Context) error {
		var out strings.Builder
		code := runUpgrade([]string{"check", "-f", p.inventory}, &out, &out)
		found := strings.Contains(out.String(), "PEERS-")
		if (want == "" && !found && code == 0) || (want != "" && found && code == 3 && strings.Contains(out.String(), want)) {
			return nil
		}
		return fmt.Errorf("want %q; check exits %d:\n%s", want, code, &out)
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

// TestCheck_sourceAddress: these releases do not compare a peer's address with its certificate, and
// Theseus does. An upgrade would end without a leader.
func TestCheck_sourceAddress(t *testing.T) {
	for _, minor := range []string{"2.3", "3.1"} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			p := startTLSPeers(t, cluster.Etcd(t, minor), nil)
			p.wantPeers("connects from 127.0.0.1")
			mustRun(t, 3, "apply", "--yes", "-f", p.inventory)
			for _, m := range p.Members {
				if !m.Running() {
					t.Errorf("%s was stopped", m.Name)
				}
			}
			p.issue(p.ca, "127.0.0.1")
			p.wantPeers("")
		})
	}
}

// TestCheck_hiddenByStreams changes the files under members whose connections stay open.
func TestCheck_hiddenByStreams(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	p := startTLSPeers(t, cluster.Etcd(t, "3.5"), []string{"127.0.0.1"})
	p.wantPeers("")
	p.ca.NotAfter = time.Now().Add(-time.Minute)
	p.issue(p.ca, "127.0.0.1")
	p.wantPeers("expired")
	// The files agree with each other, but etcd has read its CA only once.
	p.issue(cluster.NewAuthority(t), "127.0.0.1")
	p.wantPeers("closes new connections")
}

func TestCheck_autoTLSWithOneMemberDown(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	p := startTLSPeers(t, cluster.Etcd(t, "3.4"), nil, "--peer-auto-tls")
	p.Members[(p.Leader()+1)%3].Kill()
	p.wantPeers("")
}

// TestCheck_clientsAndLogin: etcd 3.4 serves calls without a login that Theseus refuses, and 3.6
// tells nothing without one.
func TestCheck_clientsAndLogin(t *testing.T) {
	for minor, refused := range map[string]bool{"3.4": true, "3.6": false} {
		t.Run(minor, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, minor), Args: []string{"--bcrypt-cost=4"}})
			password, target := enableAuth(t, c), fmt.Sprintf("target: {binary: %q}\n", cluster.Theseus(t).Path)
			if out := mustRun(t, 3, "check", "-f", inventoryOf(t, c, target)); !strings.Contains(out, "auth: {user: root") {
				t.Errorf("without a login:\n%s", out)
			}
			login := fmt.Sprintf("auth: {user: root, passwordFile: %q}\n", password)
			out := mustRun(t, 0, "check", "-f", inventoryOf(t, c, target+login))
			if strings.Contains(out, "a member list without a login") != refused {
				t.Errorf("with a login:\n%s", out)
			}
		})
	}
}
