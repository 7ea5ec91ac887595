package upgrade

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestApply_docker takes three containers of real etcd 3.4 to Theseus, one of them back
// and forth again, and holds what the engine has against what the operator is promised.
func TestApply_docker(t *testing.T) {
	tier.Need(t, tier.Long)
	e := newEngine(t)
	etcd := cluster.Peer(t, "3.4", "etcd")
	plain := e.image("etcd", etcd, "/usr/local/bin/etcd", `CMD ["/usr/local/bin/etcd"]`, "ENV FROM=etcd")
	ours := e.image("ours", cluster.Theseus(t).Path, "/usr/local/bin/etcd", `CMD ["/usr/local/bin/etcd"]`, "ENV FROM=ours")
	l := prepare(t, "http")
	e.container(l, 1, plain, "/usr/local/bin/etcd")
	e.container(l, 2, plain, "etcd")
	e.container(l, 3, plain, "/usr/local/bin/etcd")
	l.inv.Target.Image = ours
	l.write()
	l.up()
	l.awaitClusterVersion("3.4")
	x := l.load()
	l.must("apply", "--yes")
	l.felt(handover)
	l.versions("Theseus")
	e.holds(1, ours, plain)
	l.must("rollback", "--member", "m2")
	e.holds(2, plain, ours)
	l.must("apply", "--yes")
	x.end(handover)
	l.felt(handover) // m2 was etcd again, which fails the requests that it has in hand when it stops
	l.versions("Theseus")
	for i := 1; i <= 3; i++ {
		e.holds(i, ours, plain)
	}
	l.must("finish")
	for i := 1; i <= 3; i++ {
		e.holds(i, ours, "")
	}
}

// awaitClusterVersion waits until every member reports that minor version for the cluster. etcd
// begins at 3.0 if its first leader cannot reach all members, and apply pins no version that is
// about to rise.
func (l *live) awaitClusterVersion(minor string) {
	l.t.Helper()
	for _, m := range l.inv.Members {
		noError(l.t, cluster.Eventually(l.t, func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.Endpoint+"/version", nil)
			if err != nil {
				return err
			}
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer func() { _ = response.Body.Close() }()
			text, err := io.ReadAll(response.Body)
			if err == nil && !strings.Contains(string(text), `"etcdcluster":"`+minor+".") {
				err = fmt.Errorf("%s reports %s", m.Name, text)
			}
			return err
		}))
	}
}

// holds says whether the i-th member's container runs one image with everything else as
// it was, and the one before, of the other image, is kept and cannot start by itself.
// An empty kept is for a run that has ended, which leaves no other container.
func (e *engine) holds(i int, image, kept string) {
	e.t.Helper()
	name := fmt.Sprintf("%s-m%d", e.name, i)
	all := e.containers(fmt.Sprintf("-m%d", i))
	at := slices.IndexFunc(all, func(n string) bool { return strings.HasPrefix(n, name+"-theseus-kept-") })
	if (kept == "" && len(all) != 1) || (kept != "" && at < 0) {
		e.t.Errorf("the containers of %s are %q, want %q kept", name, all, kept)
		return
	}
	const format = `{{.Config.Image}} {{.State.Running}} {{.HostConfig.RestartPolicy.Name}} {{.HostConfig.NetworkMode}} {{.Config.Labels.team}} {{.Config.Env}}`
	now := e.docker("inspect", "--format", format, name)
	from := image[strings.LastIndex(image, ":")+1:]
	if !strings.HasPrefix(now, image+" true unless-stopped host store [") || !strings.Contains(now, "FROM="+from) || !strings.Contains(now, "ETCD_LOG_LEVEL=info") {
		e.t.Errorf("%s: %s, want it to run %s", name, now, image)
	}
	if kept == "" {
		return
	}
	before := e.docker("inspect", "--format", format, all[at])
	if !strings.HasPrefix(before, kept+" false no host store [") {
		e.t.Errorf("kept of %s: %s, want %s", name, before, kept)
	}
}

// secured is a cluster that wants certificates on both ports and a login. Those of its
// members are signed in a given way.
func secured(t *testing.T, signed x509.SignatureAlgorithm, env ...string) *live {
	t.Helper()
	l := prepare(t, "https")
	a := cluster.NewAuthority(t)
	a.Issue("client", "operator", 7)
	for i := 1; i <= 3; i++ {
		name := fmt.Sprintf("m%d", i)
		at, ca := fmt.Sprintf("%s.%d", l.net, i), a.Path("ca.pem")
		a.Issue(name, name, int64(100+i), at)
		a.Algorithm = signed
		a.Issue(name+"-peer", name, int64(200+i), at, "127.0.0.1") // where a peer is seen to come from
		a.Algorithm = 0
		l.process(i, cluster.Etcd(t, "3.4"), "--cert-file", a.Path(name+".pem"), "--key-file", a.Path(name+".key"), "--trusted-ca-file", ca, "--client-cert-auth",
			"--peer-cert-file", a.Path(name+"-peer.pem"), "--peer-key-file", a.Path(name+"-peer.key"), "--peer-trusted-ca-file", ca, "--peer-client-cert-auth")
		l.inv.Members[i-1].Host.Env = env
	}
	l.login.TLS = a.Client("client")
	l.inv.TLS.CACert, l.inv.TLS.Cert, l.inv.TLS.Key = a.Path("ca.pem"), a.Path("client.pem"), a.Path("client.key")
	l.target(cluster.Theseus(t))
	l.up()
	l.authOn("root", "a pass:word")
	return l
}

// TestApply_secured does all that the tool does over such connections. After each restart, every client logs in
// again. That must not wait for a processor, so passwords are cheap to check and the test is not parallel.
func TestApply_secured(t *testing.T) {
	tier.Need(t, tier.Long)
	l := secured(t, 0, "ETCD_BCRYPT_COST=4")
	x := l.load()
	l.must("check")
	l.must("plan")
	for _, args := range [][]string{{"take", "--cluster", l.inv.Cluster, "--endpoints", strings.Join(l.inv.Endpoints(), ","),
		"--cacert", l.inv.TLS.CACert, "--cert", l.inv.TLS.Cert, "--key", l.inv.TLS.Key, "--user", l.inv.Auth.User, "--password-file", l.inv.Auth.PasswordFile}, {"verify"}} {
		args = append([]string{"backup", args[0], "--archive", l.inv.Backup.Archive}, args[1:]...)
		if text, err := exec.Command(l.bin, args...).CombinedOutput(); err != nil {
			t.Fatalf("%q: %v\n%s", args, err, text)
		}
	}
	l.must("apply", "--yes")
	x.end(handover)
	l.felt(handover)
	l.versions("Theseus")
	if _, err := l.client().Delete(t.Context(), "k", clientv3.WithPrefix()); err != nil { // a history begins with nothing
		t.Fatal(err)
	}
	x = l.load()
	l.must("rollback")
	x.end(0)
	l.felt(0)
	l.versions("3.4.")
}

// authOn turns authentication on, and has the inventory and the test's clients log in.
func (l *live) authOn(user, password string) {
	l.t.Helper()
	c, ctx := l.client(), l.t.Context()
	_, err := c.UserAdd(ctx, user, password)
	if err == nil {
		_, err = c.UserGrantRole(ctx, user, "root")
	}
	if err == nil {
		_, err = c.AuthEnable(ctx)
	}
	file := filepath.Join(l.dir, "password")
	if err == nil {
		err = os.WriteFile(file, []byte(password+"\n"), 0o600)
	}
	if err != nil {
		l.t.Fatal(err)
	}
	l.login.Username, l.login.Password = user, password
	l.inv.Auth.User, l.inv.Auth.PasswordFile = user, file
	l.write()
}

// TestApply_mixed moves a process, a container and a static pod of one cluster.
func TestApply_mixed(t *testing.T) {
	tier.Need(t, tier.Long)
	e := newEngine(t)
	etcd, ours := cluster.Etcd(t, "3.4"), cluster.Theseus(t)
	from := e.image("etcd", etcd.Path, "/usr/local/bin/etcd", `ENTRYPOINT ["/usr/local/bin/etcd"]`, "ENV FROM=etcd")
	to := e.image("ours", ours.Path, "/theseus", `ENTRYPOINT ["/theseus"]`, "ENV FROM=ours")
	l := prepare(t, "http")
	l.process(1, etcd)
	e.container(l, 2, from, "")
	l.staticPod(3, from, map[string]string{from: etcd.Path, to: l.named(ours.Path)})
	l.inv.Target.Image = to
	l.target(ours)
	l.up()
	x := l.load()
	l.must("check")
	l.must("apply", "--yes", "--allow-unkept-program") // the stand-in for the kubelet has no image store
	l.felt(handover)
	l.versions("Theseus")
	e.holds(2, to, from)
	l.must("rollback", "--member", "m3")
	l.must("rollback", "--member", "m1")
	l.must("apply", "--yes", "--allow-unkept-program")
	l.felt(handover)
	l.versions("Theseus")
	l.must("rollback")
	x.end(2 * handover)
	l.versions("3.4.")
	e.holds(2, from, "")
}

// named is the program by the name that a static pod's command has for it.
func (l *live) named(program string) string {
	l.t.Helper()
	path := filepath.Join(l.dir, "etcd")
	if err := os.Symlink(program, path); err != nil {
		l.t.Fatal(err)
	}
	return path
}

// TestRehearse_secured: the copies speak TLS as the members do, and meet what these would.
// Their peers' certificates are signed with SHA-1, which real etcd can be told to take, and
// no program made with a Go of today does. The learner that brings their log speaks it, too.
func TestRehearse_secured(t *testing.T) {
	tier.Need(t, tier.Long)
	l := secured(t, x509.ECDSAWithSHA1, "GODEBUG=x509sha1=1")
	l.inv.Limits.Catchup = "60s"
	l.write()
	code, out := l.run("rehearse", "-f", l.file, "--with-log")
	if code != 3 || strings.Contains(out, "] stop ") {
		t.Errorf("exit code %d, want 3 before any member is stopped", code)
	}
	for _, want := range []string{
		"entries, fetched by a learner", "--peer-client-cert-auth", "predicted failure 1: ", "reject the certificate",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q", want)
		}
	}
	t.Log(out)
	if left, err := filepath.Glob(filepath.Join(os.TempDir(), "theseus-rehearse-*")); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v %v", left, err)
	}
}

// TestApply_pausedClients takes real etcd 3.5 to Theseus without one failed request, under
// clients that repeat none of their writes.
func TestApply_pausedClients(t *testing.T) {
	tier.Need(t, tier.Long)
	if out, err := exec.Command("nsenter", "-t", strconv.Itoa(os.Getpid()), "-n", "nft", "list", "tables").CombinedOutput(); err != nil {
		cluster.Missing(t, "it takes root and nftables: %v %s", err, out)
	}
	l := start(t, cluster.Etcd(t, "3.5"), cluster.Theseus(t), nil)
	x := l.load()
	if out := l.must("apply", "--yes", "--pause-clients"); strings.Contains(out, "could not pause") {
		t.Error(out)
	}
	x.end(0)
	l.felt(0)
}
