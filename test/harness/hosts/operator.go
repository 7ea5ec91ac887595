package hosts

import (
	"path/filepath"
	"testing"
	"time"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

// Operator is an operator's own machine. Its user has an SSH key for the hosts and the theseus program, but no
// root, no etcd and no container engine.
type Operator struct {
	t         testing.TB
	container string
}

// NewOperator starts an operator's machine on the network of a host. theseus is the path of the program.
func NewOperator(beside *Host, theseus string) *Operator {
	t := beside.t
	t.Helper()
	debian := beside.options.Debian
	o := &Operator{t: t, container: beside.network + "-operator"}
	beside.options.cleanup(t, "rm", "-fv", o.container)
	hosttest.MustCommand(t, "docker", "run", "-d", "--name", o.container, "--hostname", "laptop",
		"--network", beside.network, "--user", "1000:1000", "--workdir", "/home/user", "--env", cluster.NoObserve, "--env", cluster.NoProgress,
		"--security-opt", "seccomp=unconfined", "-v", "/home", "-v", "/tmp", "-v", "/usr/local/bin",
		"-v", "/etc", "-v", debian.programs()+":/usr", // faster than the image
		"-v", "/dev/null:/usr/bin/docker", "-v", "/dev/null:/usr/bin/podman", "-v", "/dev/null:/usr/bin/sudo",
		debian.image(), "sleep", "infinity")
	hosttest.MustCommand(t, "docker", "cp", "-L", theseus, o.container+":/usr/local/bin/theseus")
	hosttest.MustCommand(t, "docker", "cp", filepath.Join(beside.Home, ".ssh"), o.container+":/home/user")
	hosttest.MustCommand(t, "docker", "exec", "--user", "root", o.container, "sh", "-ec", `
		useradd --uid 1000 user
		chown -R user: /home/user
		rm -r /srv/packages`)
	return o
}

// Try runs a line of shell in the user's home directory, and returns its output.
func (o *Operator) Try(line string) (string, error) {
	o.t.Helper()
	return hosttest.Command(o.t, 15*time.Minute, "docker", "exec", o.container, "sh", "-c", line)
}

// Run is Try. It logs the output, and fails the test on an error.
func (o *Operator) Run(line string) string {
	o.t.Helper()
	began := time.Now()
	out, err := o.Try(line)
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Logf("$ %s # %v\n%s", line, time.Since(began).Round(time.Second), out)
	return out
}

// Install gives the machine a further program.
func (o *Operator) Install(file, name string) {
	o.t.Helper()
	hosttest.MustCommand(o.t, "docker", "cp", "-L", file, o.container+":/usr/local/bin/"+name)
}

// Copy gives the user a directory of this machine, under a name in the home directory.
func (o *Operator) Copy(dir, name string) {
	o.t.Helper()
	hosttest.MustCommand(o.t, "docker", "cp", dir, o.container+":/home/user/"+name)
	hosttest.MustCommand(o.t, "docker", "exec", "--user", "root", o.container, "chown", "-R", "user:", name)
}

// Forget deletes all of the user's files but the SSH key, so that the machine is like a colleague's.
func (o *Operator) Forget() {
	o.t.Helper()
	o.Run("find /home/user /tmp -mindepth 1 -maxdepth 1 ! -name .ssh -exec rm -rf {} +")
}

// Block drops every packet from this machine to the hosts.
func (o *Operator) Block(all ...*Host) {
	o.t.Helper()
	drop(o.t, o.container, "output", "ip daddr {"+Addresses(all...)+"}")
}
