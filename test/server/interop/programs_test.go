package interop

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// goClients are etcd's Go clients: where the module of each is, and the import path of clientv3.
var goClients = []struct{ minor, module, path string }{
	{"3.1", "test/harness/peers/v31", "github.com/coreos/etcd/clientv3"},
	{"3.2", "test/harness/peers/v32", "github.com/coreos/etcd/clientv3"},
	{"3.3", "test/harness/peers/v33", "github.com/coreos/etcd/clientv3"},
	{"3.4", "test/harness/peers/v34", "go.etcd.io/etcd/clientv3"},
	{"3.5", "test/harness/peers/v35", "go.etcd.io/etcd/client/v3"},
	{"3.6", "test/harness/peers/v36", "go.etcd.io/etcd/client/v3"},
	{"3.7", ".", "go.etcd.io/etcd/client/v3"},
}

// buildClient builds clients/main.go with the client of a minor version, in that one's module,
// and with the flags of peers/build.sh, so that what the servers had compiled is used again.
func buildClient(t *testing.T, minor, module, path string) string {
	t.Helper()
	root := cluster.Root()
	text, err := os.ReadFile(filepath.Join(root, "test/server/interop/clients/main.go"))
	must(t, err)
	dir, err := filepath.Abs(filepath.Join(root, module))
	must(t, err)
	source, overlay, out := filepath.Join(t.TempDir(), "main.go"), filepath.Join(t.TempDir(), "overlay"), filepath.Join(t.TempDir(), "client-"+minor)
	must(t, os.WriteFile(source, []byte(strings.ReplaceAll(string(text), "go.etcd.io/etcd/client/v3", path)), 0o600))
	replace, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(dir, "client/main.go"): source}})
	must(t, err)
	must(t, os.WriteFile(overlay, replace, 0o600))
	cmd := exec.Command("go", "build", "-mod=readonly", "-trimpath", "-ldflags=-s -w", "-overlay", overlay, "-o", out, "./client")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off", "CGO_ENABLED=0", "GOFLAGS=")
	if text, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the client of %s: %v\n%s", minor, err, text)
	}
	return out
}

// program is a client that runs, and says "ready" when it waits for a line.
type program struct {
	name  string
	in    io.WriteCloser
	out   *bufio.Scanner
	err   strings.Builder
	lines []string
	cmd   *exec.Cmd
}

func startProgram(t *testing.T, name string, args ...string) *program {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	p := &program{name: name, cmd: exec.CommandContext(ctx, args[0], args[1:]...)}
	in, err := p.cmd.StdinPipe()
	must(t, err)
	out, err := p.cmd.StdoutPipe()
	must(t, err)
	p.in, p.out, p.cmd.Stderr = in, bufio.NewScanner(out), &p.err
	must(t, p.cmd.Start())
	return p
}

// untilReady notes what the program says until it waits or ends.
func (p *program) untilReady() {
	for p.out.Scan() && p.out.Text() != "ready" {
		p.lines = append(p.lines, p.out.Text())
	}
}

// programs are clients that run at the same time, each below a prefix of its own.
type programs []*program

// tell lets all go on, and waits until they wait again.
func (all programs) tell(line string) {
	for _, p := range all {
		_, _ = fmt.Fprintln(p.in, line)
	}
	for _, p := range all {
		p.untilReady()
	}
}

// run takes the programs through what they want to see of a cluster.
func (all programs) run(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	for _, p := range all {
		p.untilReady()
	}
	for i, m := range c.Members {
		m.Kill()
		all.tell(fmt.Sprintf("without %d", i+1))
		m.Start()
		m.WaitHealthy()
	}
	all.tell("all back")
	cli := c.Client()
	now, err := cli.Get(t.Context(), "a")
	must(t, err)
	_, err = cli.Compact(t.Context(), now.Header.Revision)
	must(t, err)
	c.WaitHealthy() // a watch is served by whichever member gets it, so each must have applied the compaction
	all.tell("compacted")
	enableAuth(t, cli)
	all.tell("login")
	for _, p := range all {
		if err := p.cmd.Wait(); err != nil {
			t.Errorf("%s: %v\n%s", p.name, err, p.err.String())
		}
	}
}

// enableAuth makes root, and u who may do all below "/of/".
func enableAuth(t *testing.T, cli *clientv3.Client) {
	t.Helper()
	for _, user := range []string{"root", "u"} {
		_, err := cli.RoleAdd(t.Context(), user)
		must(t, err)
		_, err = cli.UserAdd(t.Context(), user, "p")
		must(t, err)
		_, err = cli.UserGrantRole(t.Context(), user, user)
		must(t, err)
	}
	_, err := cli.RoleGrantPermission(t.Context(), "u", "/of/", clientv3.GetPrefixRangeEnd("/of/"), clientv3.PermissionType(clientv3.PermReadWrite))
	must(t, err)
	_, err = cli.AuthEnable(t.Context())
	must(t, err)
}

// programSays is what every client says, whatever its version and whoever serves it.
const programSays = `
put a:
put b:
put c:
get : c=1 b=1
txn:
succeeded true
txn:
succeeded false
delete:
deleted 1 1
members:
a member true 1 1
a member true 1 1
a member true 1 1
session:
session:
lock:
unlock:
second lock:
campaign:
leader me
resign:
end:
end:
grant:
put leased:
keep alive:
event PUT watched1=without 1
event PUT watched2=without 2
event PUT watched3=without 3
get leased: leased=1
revoke:
get leased:
no longer alive
get a: etcdserver: mvcc: required revision has been compacted
watch a: etcdserver: mvcc: required revision has been compacted
compacted true true
get a: etcdserver: user name is empty
connect: etcdserver: authentication failed, invalid user ID or password
get a: a=2
put elsewhere: etcdserver: permission denied
users: etcdserver: permission denied
end:
`

// pythonSays is what python.py says.
const pythonSays = `
get: [(b'1', 'c'), (b'1', 'b'), (b'1', 'a')]
txn: True
txn: False
delete: True
members: [1, 1, 1]
locked: True
second lock: False
locked: False
event watched1 b'without 1'
event watched2 b'without 2'
event watched3 b'without 3'
watch a: RevisionCompactedError
get a: etcdserver: user name is empty
connect: etcdserver: authentication failed, invalid user ID or password
`

// postgresSays is what postgres.py says.
const postgresSays = `
initialize True False
members True True
leader True None
the replica knows 1
the replica knows 2
the replica knows 3
the replica knows 4
given up True
taken over True
leader two ['one', 'two']
logged in True two
`

// client is a program, what it should say, and the proxy that it goes through, if any. Some
// are not tried with etcd 3.7: it answers HAProxy's health check with 415, and keeps
// Patroni up to 4.1.0 waiting.
type client struct {
	name, says string
	args       []string
	proxy      string
	oursOnly   bool
}

func goClientsBuilt(t *testing.T) (all []client) {
	t.Helper()
	for _, c := range goClients {
		says := programSays
		if c.minor < "3.3" { // they say nothing of it, also to a real etcd
			says = strings.ReplaceAll(says, "watch a: etcdserver: mvcc: required revision has been compacted\ncompacted true true", "watch a:\ncompacted false false")
		}
		all = append(all, client{"Go " + c.minor, says, []string{buildClient(t, c.minor, c.module, c.path)}, "", false})
	}
	for _, proxy := range []string{"nginx", "haproxy"} {
		if installed(t, "/usr/sbin/"+proxy, proxy) {
			newest := all[len(goClients)-1]
			all = append(all, client{newest.name + " through " + proxy, newest.says, newest.args, proxy, true})
		}
	}
	return all
}

// pythonClients need Debian's Python: one from elsewhere does not find Debian's packages.
func pythonClients(t *testing.T) (all []client) {
	t.Helper()
	for _, c := range []struct{ pkg, script, says string }{{"python3-etcd3", "python.py", pythonSays}, {"patroni", "postgres.py", postgresSays}} {
		if installed(t, "/usr/share/doc/"+c.pkg, c.pkg) {
			all = append(all, client{c.pkg, c.says, []string{"/usr/bin/python3", filepath.Join(cluster.Root(), "test/server/interop/clients", c.script)}, "", c.pkg == "patroni"})
		}
	}
	return all
}

// installed reports whether a file of a Debian package is there. In CI it has to be.
func installed(t *testing.T, file, pkg string) bool {
	t.Helper()
	_, err := os.Stat(file)
	if err != nil && os.Getenv("THESEUS_REQUIRE_PEERS") != "" {
		t.Errorf("%s is missing: apt-get install %[1]s", pkg)
	} else if err != nil {
		t.Logf("%s is not installed, and so not tried", pkg)
	}
	return err == nil
}

func newestEtcd(t testing.TB) cluster.Binary { return cluster.Etcd(t, "3.7") }

// TestEveryClient: programs with the Go client of each version, with Python's, and Patroni, do
// what they do with etcd, also while one member after the other is killed and comes back.
func TestEveryClient(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	clients := append(goClientsBuilt(t), pythonClients(t)...)
	for name, binary := range map[string]func(testing.TB) cluster.Binary{"theseus": cluster.Theseus, "etcd": newestEtcd} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: 3, Binary: binary(t), Args: []string{"--bcrypt-cost", "4"}})
			clients := slices.DeleteFunc(slices.Clone(clients), func(client client) bool { return client.oursOnly && name != "theseus" })
			var all programs
			for _, client := range clients {
				endpoints := strings.Join(c.Endpoints(), ",")
				if client.proxy != "" {
					endpoints = startProxy(t, client.proxy, c)
				}
				all = append(all, startProgram(t, client.name, append(slices.Clone(client.args), endpoints, "/of/"+client.name+"/")...))
			}
			all.run(t, c)
			for i, p := range all {
				if diff := cmp.Diff(strings.Split(strings.TrimSpace(clients[i].says), "\n"), p.lines); diff != "" {
					t.Errorf("%s (-want +got):\n%s%s", p.name, diff, p.err.String())
				}
			}
		})
	}
}
