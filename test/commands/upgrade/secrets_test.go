package upgrade

import (
	"bufio"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/test/harness/cluster"
)

// secretsRole tells the test binary which part of TestSecrets it is.
const secretsRole = "THESEUS_TEST_SECRETS_ROLE"

const (
	secretsMember  = "127.0.0.1"
	secretsControl = "127.0.0.2"
)

// TestSecrets plants secrets in the data and the environment of a real etcd, and upgrades, backs up and restores it as
// root with umask 022. Meanwhile another user searches files, processes and ports, and must find none of them. The test
// has its own network, processes and mounts, so that user sees nothing else.
func TestSecrets(t *testing.T) {
	switch os.Getenv(secretsRole) {
	case "operator":
		operateWithSecrets(t)
		return
	case "searcher":
		searchUntilEOF(strings.Split(os.Getenv(searchedDirs), ":"))
		return
	}
	t.Parallel()
	cluster.Etcd(t, "3.5")
	cluster.Etcd(t, "3.6")
	isolated := func(args ...string) *exec.Cmd {
		const script = `PATH=$PATH:/usr/sbin ip link set lo up && umask 022 && "$@"; exit $?`
		unshare := []string{"--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", script, "sh"}
		cmd := exec.CommandContext(t.Context(), "unshare", append(unshare, args...)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		return cmd
	}
	if out, err := isolated("true").CombinedOutput(); err != nil {
		cluster.Missing(t, "this test needs root, unshare and ip: %v: %s", err, out)
	}
	self, err := os.Executable()
	noError(t, err)
	cmd := isolated(self, "-test.run=^TestSecrets$", "-test.v", "-test.timeout=5m")
	cmd.Env = append(os.Environ(), secretsRole+"=operator", "THESEUS_BINARY="+cluster.Theseus(t).Path)
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatal(err)
	}
}

// secretsSite is the operator's machine. Everybody may enter its directories.
type secretsSite struct {
	t    *testing.T
	dir  string
	dirs []string // all that the commands may write to
}

func operateWithSecrets(t *testing.T) {
	releases, authority := cluster.EtcdArchives(t, "3.6"), cluster.NewAuthority(t)
	authority.Issue("m", "root", 2, secretsMember)
	s := newSecretsSite(t)
	search := s.startSearcher()
	s.checkSearcher(search)

	ca, cert, key := authority.Path("ca.pem"), authority.Path("m.pem"), authority.Path("m.key")
	clients, peers := "https://"+secretsMember+":2379", "https://"+secretsMember+":2380"
	// A peer certificate without a CA file cannot be cloned for the rehearsal.
	s.startEtcd("m", clients, peers, []string{"ETCD_ROOT_PASSWORD=" + planted + "password", "API_TOKEN=" + planted + "token"},
		"--client-cert-auth", "--trusted-ca-file", ca, "--cert-file", cert, "--key-file", key,
		"--peer-cert-file", cert, "--peer-key-file", key)
	login := clientv3.Config{Endpoints: []string{clients}, TLS: authority.Client("m")}
	s.do(login, clientv3.OpPut(planted+"key", planted+"value"))

	s.run("upgrade", "--to", "3.6", "--releases", releases, "--yes", "--verbose",
		"--endpoints", clients, "--cacert", ca, "--cert", cert, "--key", key)
	s.run("upgrade", "check", "-o", "json")
	s.run("backup", "take", "-f", "upgrade.yaml")
	s.run("backup", "restore", "-f", "upgrade.yaml", "--data-dir", "restored")
	s.run("backup", "restore", "-f", "upgrade.yaml", "--file", "restored.db")
	s.do(login, clientv3.OpDelete(planted+"key"))
	s.run("cluster", "restore", "-f", "upgrade.yaml", "--snapshot", "restored.db", "--yes")
	if r := s.do(login, clientv3.OpGet(planted+"key")); r.Get().Count != 1 {
		t.Error("the restore has not brought the secret back")
	}

	triedCopy := false
	noError(t, search.stop.Close())
	for search.lines.Scan() {
		line := search.lines.Text()
		if address, ok := strings.CutPrefix(line, triedPort); ok {
			host, _, _ := strings.Cut(address, ":")
			triedCopy = triedCopy || host != secretsMember && host != secretsControl
		} else if strings.HasPrefix(line, foundSecret) && !strings.HasPrefix(line, foundSecret+planted+"control") {
			t.Errorf("another user %s", line)
		}
	}
	noError(t, search.cmd.Wait())
	if !triedCopy {
		t.Error("the other user saw no port of the rehearsal")
	}
}

func newSecretsSite(t *testing.T) *secretsSite {
	dir := t.TempDir()
	noError(t, os.Chmod(filepath.Dir(dir), 0o755))
	s := &secretsSite{t: t, dir: dir, dirs: []string{dir}}
	for _, name := range []string{"bin", "home", "tmp"} {
		noError(t, os.Mkdir(filepath.Join(dir, name), 0o755))
	}
	// The upgrade replaces the member's program, and the originals may be hidden by the mounts below.
	for name, from := range map[string]string{"etcd": cluster.Etcd(t, "3.5").Path, "theseus": cluster.Theseus(t).Path} {
		program, err := os.ReadFile(from)
		noError(t, err)
		noError(t, os.WriteFile(filepath.Join(dir, "bin", name), program, 0o755))
	}
	// The commands keep programs, locks and records there, and look for a container engine in /run.
	for _, system := range []string{"/opt", "/run", "/dev/shm", "/var/lib"} {
		if !strings.HasPrefix(dir, system+"/") {
			noError(t, syscall.Mount("test", system, "tmpfs", 0, "mode=755"))
			s.dirs = append(s.dirs, system)
		}
	}
	return s
}

func (s *secretsSite) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(s.t.Context(), filepath.Join(s.dir, "bin", program), args...)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir + "/home", "TMPDIR=" + s.dir + "/tmp", cluster.NoObserve, cluster.NoProgress}
	return cmd
}

// run redirects the output of a command to a file that everybody can read, as a shell would.
func (s *secretsSite) run(args ...string) {
	s.t.Helper()
	log, err := os.Create(filepath.Join(s.dir, args[0]+"-"+args[1]+".log"))
	noError(s.t, err)
	cmd := s.command("theseus", args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Run(); err != nil {
		out, _ := os.ReadFile(log.Name()) // the error says enough without it
		s.t.Errorf("%s: %v\n%s", args, err, out)
	}
	noError(s.t, log.Close())
}

// startEtcd starts a member that ends with the test's namespace at the latest. Its output is discarded.
func (s *secretsSite) startEtcd(name, clients, peers string, env []string, args ...string) *exec.Cmd {
	cmd := s.command("etcd", append(args, "--name", name, "--data-dir", filepath.Join(s.dir, name+".etcd"),
		"--listen-client-urls", clients, "--advertise-client-urls", clients, "--listen-peer-urls", peers,
		"--initial-advertise-peer-urls", peers, "--initial-cluster", name+"="+peers)...)
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	noError(s.t, cmd.Start())
	return cmd
}

func (s *secretsSite) do(login clientv3.Config, op clientv3.Op) (r clientv3.OpResponse) {
	s.t.Helper()
	login.Logger = zap.NewNop()
	c, err := clientv3.New(login)
	noError(s.t, err)
	defer func() { _ = c.Close() }()
	noError(s.t, cluster.Eventually(s.t, func(ctx context.Context) (err error) {
		r, err = c.Do(ctx, op)
		return err
	}))
	return r
}

// searcher is the other user's process.
type searcher struct {
	cmd   *exec.Cmd
	stop  io.Closer
	lines *bufio.Scanner
}

func (s *secretsSite) startSearcher() searcher {
	const nobody = 65534
	cmd := exec.Command("/proc/self/exe", "-test.run=^TestSecrets$") // that user cannot enter the directory of the binary
	cmd.Dir, cmd.Stderr = "/", os.Stderr
	cmd.Env = []string{secretsRole + "=searcher", searchedDirs + "=" + strings.Join(s.dirs, ":")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	stop, err := cmd.StdinPipe()
	noError(s.t, err)
	out, err := cmd.StdoutPipe()
	noError(s.t, err)
	noError(s.t, cmd.Start())
	return searcher{cmd, stop, bufio.NewScanner(out)}
}

// checkSearcher is the positive control: it leaves a secret in each kind of place, and waits until all are found.
func (s *secretsSite) checkSearcher(search searcher) {
	noError(s.t, os.WriteFile(filepath.Join(s.dir, "tmp", "control"), []byte(planted+"controlfile"), 0o644))
	compress := exec.Command("sh", "-c", `gzip >control.gz`)
	compress.Dir, compress.Stdin = s.dir, strings.NewReader(strings.Repeat(planted+"controlgzip ", 100))
	noError(s.t, compress.Run())
	clients := "http://" + secretsControl + ":2379"
	open := s.startEtcd("control", clients, "http://"+secretsControl+":2380", nil, "--initial-cluster-token", planted+"controlargs")
	s.do(clientv3.Config{Endpoints: []string{clients}}, clientv3.OpPut("key", planted+"controlport"))
	missing := []string{"controlfile in file", "controlgzip in file", "controlargs in process", "controlport in port"}
	s.t.Logf("waiting for the controls %q", missing)
	for len(missing) > 0 {
		if !search.lines.Scan() {
			s.t.Fatalf("the other user has not found %q", missing)
		}
		missing = slices.DeleteFunc(missing, func(control string) bool { return strings.Contains(search.lines.Text(), control) })
	}
	noError(s.t, open.Process.Kill())
	_ = open.Wait() // it reports the signal
}
