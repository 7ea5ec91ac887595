package clusterops

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"theseus/internal/ops/host/pki"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/tier"
)

// freePorts returns the first of enough free ports for four local members, below the ephemeral ones. Each
// test passes its own slot, so that parallel tests do not choose the same.
func freePorts(t *testing.T, slot int) string {
	t.Helper()
	const span, slots = 40, 10
	free := func(first int) bool {
		for port := first; port < first+span; port++ {
			l, err := net.Listen("tcp", ":"+strconv.Itoa(port))
			if err != nil {
				return false
			}
			_ = l.Close()
		}
		return true
	}
	for first := 10000 + (os.Getpid()%40*slots+slot)*span; first < 30000; first += span * slots {
		if free(first) {
			return strconv.Itoa(first)
		}
	}
	t.Fatal("no free ports")
	return ""
}

// expectCtl runs `theseus ctl ARGS`, and fails the test unless it prints text.
func expectCtl(t *testing.T, c *Cluster, text string, args ...string) {
	t.Helper()
	if r := c.Theseus(append([]string{"ctl"}, args...)...); !strings.Contains(r.Stdout+r.Stderr, text) {
		t.Fatalf("ctl %v did not print %q", args, text)
	}
}

// checkSecure checks that only a client with a certificate and a login gets in, and that the password is
// in no other file than its own.
func checkSecure(t *testing.T, c *Cluster) {
	t.Helper()
	expectCtl(t, c, "Authentication Status: true", "auth", "status")
	expectCtl(t, c, "requires a client certificate", "get", "k", "--cert=", "--key=", "--command-timeout=500ms")
	file := filepath.Join(c.Dir, "root-test.password")
	expectCtl(t, c, "OK", "put", "by", "password", "--user=root", "--password-file", file)
	password, err := os.ReadFile(file)
	c.must(err)
	c.must(filepath.WalkDir(c.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.Name() == "data" {
			return fs.SkipDir
		}
		if text, _ := os.ReadFile(path); path != file && strings.Contains(string(text), string(password[:20])) {
			return fmt.Errorf("%s has the password", path)
		}
		return nil
	}))
}

func TestCreateLocal(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	create := []string{"create", "test", "--local=3", "--port", freePorts(t, 0)}
	c.Expect(0, "enable authentication", append(create, "--dry-run")...)
	if left, err := os.ReadDir(c.Dir); err != nil || len(left) > 0 {
		t.Fatalf("a dry run has left %v: %v", left, err)
	}
	c.MustRun(append(create, "--yes")...)
	checkSecure(t, c)
	c.Expect(0, "nothing to do", create...)
	c.Expect(3, "lists other members", "create", "test", "--local=1", "--yes")
}

func TestCreateLocalKilledAtEveryStep(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	create := []string{"create", "test", "--local=3", "--port", freePorts(t, 1)}
	c.RunKilled(create...)
	checkSecure(t, c)

	load := c.Writers()
	c.KillAfter("-install", "add", "m4", "--host=127.0.0.1")
	c.KillAfter("-add-learner", "add", "m4", "--host=127.0.0.1")
	c.MustRun("add", "m4", "--host=127.0.0.1", "--yes")
	c.must(load.Verify())

	c.RunKilled("stop")
	c.Exits(3, append(create, "--local=4")...)
	c.RunKilled("start")
	c.must(load.Verify())

	c.MustRun("stop", "--yes")
	c.must(os.Rename(filepath.Join(c.Dir, "data-test/m4/data"), filepath.Join(c.Dir, "lost")))
	c.Exits(3, "start", "--yes")
}

func TestCreateRefusesDataAndAbandons(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	port := freePorts(t, 2)
	create := []string{"create", "test", "--local=3", "--port", port}
	old := filepath.Join(c.Dir, "data-test/m2/data/member/snap/db")
	c.must(errors.Join(os.MkdirAll(filepath.Dir(old), 0o700), os.WriteFile(old, []byte("data"), 0o600)))
	c.Exits(3, append(create, "--yes")...)
	c.must(os.Remove(old))

	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	c.must(err)
	c.Expect(3, "port "+port+" is in use", append(create, "--yes")...)
	c.must(l.Close())

	c.KillAfter("-install", create...)
	c.MustRun("abandon", "--yes")
	for _, name := range []string{"cluster.yaml", "pki-test", "root-test.password", "data-test/m1/pki"} {
		if _, err := os.Stat(filepath.Join(c.Dir, name)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s after abandon: %v", name, err)
		}
	}

	c.KillAfter("-secure", create...)
	expectCtl(t, c, "OK", "put", "k", "kept")
	c.MustRun("abandon", "--yes")
	expectCtl(t, c, "kept", "get", "k")
}

func TestCreateWithSuppliedCertificates(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	own := pki.Store{FS: vfs.OS, Dir: t.TempDir(), Cluster: "own"}
	c := Blank(t)
	for _, side := range []pki.Side{pki.Peer, pki.Client} {
		_, err := own.CA(side)
		c.must(err)
	}
	create := []string{"create", "test", "--local=1", "--port", freePorts(t, 3), "--certs", own.Dir, "--yes"}
	c.MustRun(create...)
	expectCtl(t, c, "OK", "put", "k", "v", "--cacert", own.CAFile(pki.Client))
	c.MustRun("stop", "--yes")

	c = Blank(t)
	for _, name := range []string{"m1", "m2"} {
		_, err := own.Member(name, nil)
		c.must(err)
	}
	c.Exits(3, create...)
	operator, err := own.Client("operator")
	c.must(err)
	root := own.ClientFiles("root")
	c.must(errors.Join(os.Rename(operator.Cert, root.Cert), os.Rename(operator.Key, root.Key),
		os.Remove(own.CAKeyFile(pki.Peer)), os.Remove(own.CAKeyFile(pki.Client))))
	c.MustRun(create...)
	checkSecure(t, c)
	c.Exits(3, "add", "m2", "--host=127.0.0.1", "--yes")
	c.MustRun("add", "m2", "--host=127.0.0.1", "--certs", own.Dir, "--yes")
	if _, err := os.Stat(filepath.Join(c.Dir, "pki-test", "peer-ca.key")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("add has created a CA that no member trusts: %v", err)
	}
}
