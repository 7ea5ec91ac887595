package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/inventory"
	"theseus/test/cluster"
	"theseus/test/short"
	"theseus/upgrade/host"
)

// TestInit asks a real cluster that wants certificates, on a member's own host, and lets
// check take what was written as it is.
func TestInit(t *testing.T) {
	a := cluster.NewAuthority(t)
	c := cluster.Prepare(t, cluster.Options{Size: 2, Binary: cluster.Etcd(t, "3.4"), Scheme: "https", Token: "prod", Args: []string{
		"--peer-auto-tls", "--client-cert-auth", "--trusted-ca-file", a.Path("ca.pem"), "--cert-file", a.Path("m.pem"), "--key-file", a.Path("m.key")}})
	var hosts []string
	for _, m := range c.Members {
		hosts = append(hosts, strings.TrimSuffix(strings.TrimPrefix(m.ClientURL(), "https://"), ":2379"))
	}
	a.Issue("m", "m", 2, hosts...)
	for _, m := range c.Members {
		m.Start()
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "prod.yaml")
	err := cluster.Eventually(t, func(ctx context.Context) error {
		var out, errs bytes.Buffer
		if code := Main([]string{"init", "--endpoints", c.Members[1].ClientURL(), "-o", file}, &out, &errs); code != 0 {
			return errors.New(errs.String())
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	if inv.Cluster != "prod" || len(inv.Members) != 2 || inv.TLS.CACert != a.Path("ca.pem") {
		t.Errorf("%+v", inv)
	}
	all, err := inv.Hosts()
	if err != nil {
		t.Fatal(err)
	}
	for name, x := range all {
		if st, err := x.Inspect(t.Context()); err != nil || !st.Running {
			t.Errorf("%s: %+v, %v", name, st, err)
		}
	}
	mustRun(t, 0, "check", "-f", file)
	before, _ := os.ReadFile(file)
	var out, errs bytes.Buffer
	if code := Main([]string{"init", "-o", file}, &out, &errs); code != 1 || !strings.Contains(errs.String(), "already exists") {
		t.Errorf("code %d: %s", code, errs.String())
	}
	if after, _ := os.ReadFile(file); !bytes.Equal(before, after) {
		t.Error("the inventory was overwritten")
	}
}

// A rehearsal, or another cluster on the host, can have a member of the same name on the same port.
func TestInitNamesTheClusterAfterItsOwnProcess(t *testing.T) {
	process := func(pid int, address, token string) host.Found {
		return host.Found{PID: pid, Boot: "b", Args: []string{
			"--name=s1", "--initial-advertise-peer-urls=http://" + address + ":2380", "--initial-cluster-token=" + token,
		}}
	}
	s := survey{members: []surveyed{{Member: &pb.Member{Name: "s1", PeerURLs: []string{"http://10.0.0.1:2380"}}}}}
	s.match([]host.Found{process(1, "127.9.9.9", "rehearsal"), process(2, "10.0.0.1", "prod")})
	if s.cluster != "prod" {
		t.Errorf("the cluster is named %s, want prod", s.cluster)
	}
}

// TestInitMatches: what names a member is its name with its URLs; a second cluster on the
// host, a copy, and a machine that was looked at twice mislead nobody.
func TestInitMatches(t *testing.T) {
	flags := func(name, host string) []string {
		return []string{"--name=" + name, "--initial-advertise-peer-urls=http://" + host + ":2380", "--advertise-client-urls=http://" + host + ":2379"}
	}
	proc := func(pid int, ssh string, args []string) host.Found {
		return host.Found{PID: pid, Boot: "b", Args: args, Spec: host.Spec{Kind: "systemd", Unit: "etcd", SSH: ssh}}
	}
	one := proc(1, "", flags("s1", "10.0.0.1"))
	for _, c := range []struct {
		name  string
		found []host.Found
		want  string // as how says it
	}{
		{"nothing", nil, "could not detect how it is run: use --ssh user@10.0.0.1, or write the host entry manually"},
		{"itself", []host.Found{one}, "systemd etcd"},
		{"other name", []host.Found{proc(1, "", flags("s2", "10.0.0.1"))}, "could not detect how it is run: use --ssh user@10.0.0.1, or write the host entry manually"},
		{"copy elsewhere", []host.Found{proc(2, "copy", flags("s1", "127.9.9.9")), one}, "systemd etcd"},
		{"twice the same", []host.Found{one, proc(1, "root@s1", one.Args)}, "systemd etcd at root@s1"},
		{"two of them", []host.Found{one, proc(2, "", one.Args)}, "more than one process matches this member: check whether a copy of it is running"},
	} {
		s := survey{members: []surveyed{{answers: true, Member: &pb.Member{Name: "s1", PeerURLs: []string{"http://10.0.0.1:2380"}, ClientURLs: []string{"http://10.0.0.1:2379"}}}}}
		s.match(c.found)
		if got := s.members[0].how(); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
	for url, want := range map[string]string{"https://etcd-1.etcd.prod.svc.cluster.local:2380": "statefulset etcd-1", "https://etcd.prod.svc:2380": "could not detect how it is run"} {
		s := survey{members: []surveyed{{Member: &pb.Member{Name: "etcd-1", PeerURLs: []string{url}}}}}
		if s.match(nil); !strings.HasPrefix(s.members[0].how(), want) {
			t.Errorf("%s: %s, want %s", url, s.members[0].how(), want)
		}
	}
	short := surveyed{Member: &pb.Member{Name: "theseus-1", PeerURLs: []string{"http://theseus-1.theseus-peer:2380"}}}
	if text := short.text(); !strings.Contains(text, "kind: statefulset, namespace: NAMESPACE, pod: theseus-1") {
		t.Errorf("a peer name without .svc:\n%s", text)
	}
}

// TestInitSaysWhatIsMissing: an inventory with members that nobody could look at is one, and
// names from a hostile cluster stay within their comments.
func TestInitSaysWhatIsMissing(t *testing.T) {
	s := survey{cluster: "prod", asked: "http://10.0.0.1:2379", file: "-", missed: []string{"root@s2:\ntarget: {binary: /evil}"}, members: []surveyed{
		{Member: &pb.Member{Name: "yes", PeerURLs: []string{"http://10.0.0.1:2380"}}, endpoint: "http://10.0.0.1:2379"},
		{Member: &pb.Member{ID: 7, PeerURLs: []string{"http://10.0.0.2:2380"}}},
	}}
	var out bytes.Buffer
	if err := s.write(&out); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "upgrade.yaml")
	if err := os.WriteFile(file, out.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	inv, err := inventory.Load(file)
	if err != nil || len(inv.Members) != 1 || inv.Members[0].Name != "yes" || inv.Target != (inventory.Program{}) {
		t.Errorf("%+v, %v\n%s", inv, err, out.String())
	}
	if n := len(slices.DeleteFunc(strings.Split(out.String(), "\n"), func(l string) bool { return !strings.Contains(l, todo) })); n != 3 {
		t.Errorf("%d things to fill in:\n%s", n, out.String())
	}
}

// TestAnotherBuildIsAnUpgrade: two programs of one version are told apart, and the program
// that runs is the target wherever it lies.
func TestAnotherBuildIsAnUpgrade(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{})
	dir := t.TempDir()
	file := filepath.Join(dir, "upgrade.yaml")
	mustRun(t, 0, "init", "--endpoints", c.Members[0].ClientURL(), "-o", file)
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(c.Members[0].Binary.Path)
	if err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]string{"copy": "", "rebuilt": "another build"} {
		target := filepath.Join(dir, name)
		if err := os.WriteFile(target, append(slices.Clone(program), change...), 0o755); err != nil {
			t.Fatal(err)
		}
		text := string(before) + "target: {binary: " + target + "}\nbackup: {archive: dir:" + dir + "/backups}\n"
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		out := mustRun(t, 0, "plan", "-f", file)
		if moves := strings.Contains(out, "swap "); moves != (change != "") {
			t.Errorf("%s: %s", name, out)
		}
	}
}

// TestInitWithoutQuorum checks that a survivor is enough to begin the inventory for a recovery.
func TestInitWithoutQuorum(t *testing.T) {
	for name, binary := range map[string]cluster.Binary{"theseus": cluster.Theseus(t), "3.5": cluster.Etcd(t, "3.5")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := cluster.New(t, cluster.Options{Size: 2, Binary: binary})
			awaitPublished(t, c.Members[0])
			c.Members[1].Kill()
			file := filepath.Join(t.TempDir(), "late.yaml")
			var out, errs bytes.Buffer
			if code := Main([]string{"init", "--endpoints", c.Members[0].ClientURL(), "-o", file}, &out, &errs); code != 0 {
				t.Fatalf("exit code %d: %s", code, &errs)
			}
			if !strings.Contains(out.String(), "theseus cluster recover") {
				t.Errorf("the next step is not a recovery:\n%s", &out)
			}
			inv, err := inventory.Load(file)
			if err != nil {
				t.Fatal(err)
			}
			if len(inv.Members) != 2 || inv.Members[0].Host.Kind == "" || inv.Members[1].Endpoint != c.Members[1].ClientURL() {
				t.Errorf("members: %+v", inv.Members)
			}
		})
	}
}

// awaitPublished waits until m knows every member's client URLs. A member can be healthy before that.
func awaitPublished(t *testing.T, m *cluster.Member) {
	t.Helper()
	cli := m.Client()
	err := cluster.Eventually(t, func(ctx context.Context) error {
		list, err := cli.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, peer := range list.Members {
			if len(peer.ClientURLs) == 0 {
				return fmt.Errorf("member %x has not published its client URLs", peer.ID)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
