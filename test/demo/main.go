// Command demo is `make demo`. It starts a three-member etcd 3.4 cluster on loopback, with
// TLS and password authentication, and runs the commands that an operator would: review a
// script, plan and rehearse the upgrade to Theseus, apply it under load, roll one member back
// and forward, remove the version pin, restore a deleted prefix, and recover from the loss of two
// disks. It fails if an acknowledged write is lost, and it leaves no processes or files behind.
package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"theseus/upgrade"
	"theseus/upgrade/host"
)

const (
	theseus = "build/theseus"
	etcd    = "build/peers/3.4/etcd"
	script  = "test/demo/upgrade-etcd.sh"
	members = 3
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	for _, p := range []string{theseus, etcd} {
		if _, err := os.Stat(p); err != nil {
			return fmt.Errorf("%s is missing: run make demo in the repository root", p)
		}
	}
	dir, err := os.MkdirTemp("", "theseus-demo-")
	if err != nil {
		return err
	}
	d := &demo{dir: dir, file: filepath.Join(dir, "prod.yaml")}
	defer func() { err = errors.Join(err, d.close()) }()
	if err := d.up(ctx); err != nil {
		return err
	}
	if err := d.enableAuth(ctx); err != nil {
		return err
	}
	if err := d.record(); err != nil {
		return err
	}
	if err := d.show(); err != nil {
		return err
	}
	l, err := startLoad(ctx, d.inv)
	if err != nil {
		return err
	}
	began := time.Now()
	steps := []struct {
		say  string
		args []string
		code int
	}{
		{"Review a hand-written upgrade script for hazards.", []string{"upgrade", "review", script}, 3},
		{"Check the cluster and plan the upgrade.", []string{"upgrade", "plan", "-f", d.file}, 0},
		{"Rehearse the plan on a copy that is restored from a backup.", []string{"upgrade", "rehearse", "-f", d.file}, 0},
		{"Upgrade the real cluster while clients write, read and watch.", []string{"upgrade", "apply", "-f", d.file, "--yes"}, 0},
		{"All members run Theseus, and the cluster version is pinned at 3.4. Roll one member back to etcd.", []string{"upgrade", "rollback", "-f", d.file, "--member", "s1"}, 0},
		{"Upgrade that member again.", []string{"upgrade", "apply", "-f", d.file, "--yes"}, 0},
		{"Remove the version pin.", []string{"upgrade", "finish", "-f", d.file}, 0},
		{"Show the result.", []string{"upgrade", "status", "-f", d.file}, 0},
	}
	for _, s := range steps {
		if err := d.step(ctx, s.say, s.args, s.code); err != nil {
			l.Stop()
			return err
		}
	}
	if err := d.mishap(ctx); err != nil {
		l.Stop()
		return err
	}
	felt, err := l.End(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("\n\nUpgraded three members from etcd 3.4 to Theseus, including one rollback, in %s.\n%s\n", time.Since(began).Round(time.Second), told(felt))
	if felt.Lost+felt.Missed > 0 {
		return errors.New("acknowledged writes were lost or missed by the watcher: this is a bug")
	}
	return d.disaster(ctx)
}

// demo is the cluster and what belongs to it.
type demo struct {
	dir, file string
	inv       *upgrade.Inventory
	hosts     map[string]host.Executor
	endpoints string
	password  string      // of root
	beside    []*exec.Cmd // the backup and the console
}

// step types one command and holds its exit code against what it ought to be.
func (d *demo) step(ctx context.Context, say string, args []string, want int) error {
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	fmt.Printf("\n\n# %s\n$ theseus %s\n\n", say, strings.ReplaceAll(strings.Join(args, " "), d.dir+"/", ""))
	cmd := exec.Command(theseus, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = nil, os.Stdout, os.Stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		return err
	}
	if ctx.Err() != nil {
		return errors.New("interrupted")
	}
	if got := cmd.ProcessState.ExitCode(); got != want {
		return fmt.Errorf("theseus %s exited with %d, expected %d", strings.Join(args[:2], " "), got, want)
	}
	return nil
}

// show serves the console until the demo ends, and says where.
func (d *demo) show() error {
	cmd := exec.Command(theseus, "console", "--inventory", d.file, "--listen", "127.0.0.1:0")
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	d.beside = append(d.beside, cmd)
	line, err := bufio.NewReader(out).ReadString('\n')
	if err != nil {
		return fmt.Errorf("read the console's address: %w", err)
	}
	_, at, _ := strings.Cut(strings.TrimSpace(line), "http://")
	fmt.Printf("# Follow the demo at http://%s/upgrade (user root, password in %s)\n", at, d.path("password"))
	return nil
}

// up writes the inventory and starts what it describes.
func (d *demo) up(ctx context.Context) error {
	hosts, err := freeHosts()
	if err != nil {
		return err
	}
	here, err := os.Getwd()
	if err != nil {
		return err
	}
	if err := d.writeSecrets(hosts); err != nil {
		return err
	}
	var cluster []string
	for i, h := range hosts {
		cluster = append(cluster, fmt.Sprintf("s%d=https://%s:2380", i+1, h))
	}
	var y strings.Builder
	fmt.Fprintf(&y, "cluster: prod\nmembers:\n")
	for i, h := range hosts {
		name := "s" + strconv.Itoa(i+1)
		client, peer := "https://"+h+":2379", "https://"+h+":2380"
		args := []string{filepath.Join(here, etcd), "--name", name, "--data-dir", name + ".etcd", "--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", strings.Join(cluster, ","), "--initial-cluster-state", "new", "--snapshot-count", "5000"}
		args = append(args, d.tlsFlags(name)...)
		fmt.Fprintf(&y, "  - name: %s\n    endpoint: %q\n    host: {kind: process, dir: ., pidFile: %s.pid, log: %s.log, command: [%s]}\n", name, client, name, name, quoted(args))
	}
	y.WriteString("tls: {cacert: ca.pem}\nauth: {user: root, passwordFile: password}\n")
	fmt.Fprintf(&y, "backup: {archive: \"dir:archive\"}\ntarget: {binary: %q}\n", filepath.Join(here, theseus))
	if err := os.WriteFile(d.file, []byte(y.String()), 0o600); err != nil {
		return err
	}
	if d.inv, err = upgrade.LoadInventory(d.file); err != nil {
		return err
	}
	if d.hosts, err = d.inv.Hosts(); err != nil {
		return err
	}
	fmt.Printf("# Three etcd 3.4 members on loopback, with TLS and password authentication: %s\n", strings.Join(hosts, ", "))
	for _, m := range d.inv.Members {
		if err := d.hosts[m.Name].Start(ctx); err != nil {
			return fmt.Errorf("start %s: %w", m.Name, err)
		}
	}
	return nil
}

func quoted(words []string) string {
	var out []string
	for _, w := range words {
		out = append(out, strconv.Quote(w))
	}
	return strings.Join(out, ", ")
}

// freeHosts finds loopback addresses on which etcd's own ports are free.
func freeHosts() ([]string, error) {
	var found []string
	for range 1000 {
		h := fmt.Sprintf("127.%d.%d.%d", 1+rand.IntN(250), 1+rand.IntN(250), 1+rand.IntN(250))
		free := true
		for _, port := range []string{":2379", ":2380"} {
			l, err := net.Listen("tcp", h+port)
			free = free && err == nil
			if err == nil {
				err = l.Close()
			}
			free = free && err == nil
		}
		if free {
			found = append(found, h)
		}
		if len(found) == members {
			return found, nil
		}
	}
	return nil, errors.New("no free loopback address: check that 127.0.0.0/8 is available")
}

// close ends the members, whatever they run by now, and removes what was written.
func (d *demo) close() error {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second)
	defer cancel()
	errs := []error{d.endBeside()}
	for _, h := range d.hosts {
		if err := h.Stop(ctx); err != nil {
			errs = append(errs, end(h))
		}
		errs = append(errs, h.Close())
	}
	return errors.Join(append(errs, os.RemoveAll(d.dir))...)
}

// end kills a member that did not stop; its process is one of ours.
func end(h host.Executor) error {
	st, err := h.Inspect(context.Background())
	if err != nil || !st.Running {
		return err
	}
	text, _, _ := strings.Cut(st.ID, "@")
	pid, err := strconv.Atoi(text)
	if err != nil {
		return fmt.Errorf("still running: %s", cmp.Or(st.Detail, st.ID))
	}
	return syscall.Kill(pid, syscall.SIGKILL)
}
