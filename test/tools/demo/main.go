// Command demo is `make demo`. It starts a three-member etcd 3.4 cluster on loopback, with
// TLS and password authentication, and runs the commands that an operator would: upgrade it to etcd 3.7
// under load, at first with a release that crashes, and roll it back, migrate it to Theseus, restore a deleted prefix, and recover from the
// loss of two disks.
// It fails if an acknowledged write is lost, and it leaves no processes or files behind.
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

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
)

const (
	theseus = "build/theseus"
	etcd    = "build/peers/3.4/etcd"
	members = 3
)

// newer are the releases on the way to etcd 3.7.
var newer = []string{"build/peers/3.5/etcd", "build/peers/3.6/etcd", "build/peers/3.7/etcd"}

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
	for _, p := range append([]string{theseus, etcd}, newer...) {
		if _, err := os.Stat(p); err != nil {
			return fmt.Errorf("%s is missing: run make demo in the repository root", p)
		}
	}
	dir, err := os.MkdirTemp("", "theseus-demo-")
	if err != nil {
		return err
	}
	d := &demo{dir: dir, file: filepath.Join(dir, "setup.yaml")}
	defer func() { err = errors.Join(err, d.close()) }()
	if err := d.packReleases(ctx); err != nil {
		return err
	}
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
	if err := d.changeVersions(ctx); err != nil {
		l.Stop()
		return err
	}
	if err := d.mishap(ctx); err != nil {
		l.Stop()
		return err
	}
	felt, err := l.End(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("\n%s\n", told(felt))
	if felt.Lost+felt.Missed > 0 {
		return errors.New("acknowledged writes were lost or missed by the watcher: this is a bug")
	}
	return d.disaster(ctx)
}

// packReleases writes the archives that the upgrade would otherwise download.
func (d *demo) packReleases(ctx context.Context) error {
	if err := os.Mkdir(d.path("releases"), 0o700); err != nil {
		return err
	}
	return cluster.WriteEtcdArchives(ctx, d.path("releases"), newer)
}

// changeVersions takes the cluster to etcd 3.7, back to 3.4, and to Theseus.
func (d *demo) changeVersions(ctx context.Context) error {
	login := " --cluster " + d.token() + " --user root --password-file password"
	summary := d.token() + ": etcd "
	upgrade := "upgrade --to 3.7 --releases releases --yes"
	if err := d.crash(ctx, strings.Fields(upgrade+login)); err != nil {
		return err
	}
	steps := []struct{ say, line, from string }{
		{"Try again while clients write, read and watch, with a shorter watch of each release than the usual 30 s.",
			upgrade + " --observe 2s", summary},
		{"Go back to etcd 3.4, with every write.", "upgrade rollback --via theseus --yes", summary},
		{"If you want, replace etcd with Theseus.", "migrate --yes --observe 2s", summary},
		{"Remove the version pin.", "upgrade finish", ""},
	}
	for _, s := range steps {
		if err := d.step(ctx, s.say, strings.Fields(s.line), s.from); err != nil {
			return err
		}
	}
	return nil
}

// demo is the cluster and what belongs to it.
type demo struct {
	dir, file string
	inv       *inventory.Inventory
	hosts     map[string]executor.Executor
	endpoints string
	password  string      // of root
	beside    []*exec.Cmd // the backup and the console
}

// step runs one command in the demo's directory. Unless from is empty, it shows the output from the last line that
// begins with from, to the end of that paragraph. If the command fails, it shows all output.
func (d *demo) step(ctx context.Context, say string, args []string, from string) error {
	out, err := d.command(ctx, say, args)
	if err != nil {
		fmt.Print(out)
		return fmt.Errorf("theseus %s: %w", args[0], err)
	}
	text := "\n" + out
	if at := strings.LastIndex(text, "\n"+from); from != "" && at >= 0 {
		paragraph, _, _ := strings.Cut(text[at:], "\n\n")
		fmt.Println(strings.TrimSpace(paragraph))
	}
	return nil
}

// command announces a command, runs it in the demo's directory, and returns its output.
func (d *demo) command(ctx context.Context, say string, args []string) (string, error) {
	if ctx.Err() != nil {
		return "", errors.New("interrupted")
	}
	program, err := filepath.Abs(theseus)
	if err != nil {
		return "", err
	}
	fmt.Printf("\n# %s\n$ theseus %s\n", say, strings.ReplaceAll(strings.Join(args, " "), d.dir+"/", ""))
	cmd := exec.Command(program, args...)
	cmd.Dir = d.dir
	// The one may name a real cluster, and the tests' helpers set the other.
	cmd.Env = append(cmd.Environ(), "THESEUS_INVENTORY=", "THESEUS_OBSERVE=")
	out, err := cmd.CombinedOutput()
	return string(out), err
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
	var peers []string
	for i, h := range hosts {
		peers = append(peers, fmt.Sprintf("s%d=https://%s:2380", i+1, h))
	}
	var y strings.Builder
	fmt.Fprintf(&y, "cluster: %s\nmembers:\n", d.token())
	for i, h := range hosts {
		name := "s" + strconv.Itoa(i+1)
		client, peer := "https://"+h+":2379", "https://"+h+":2380"
		args := []string{filepath.Join(here, etcd), "--name", name, "--data-dir", name + ".etcd", "--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", strings.Join(peers, ","), "--initial-cluster-token", d.token(), "--snapshot-count", "5000"}
		args = append(args, d.tlsFlags(name)...)
		fmt.Fprintf(&y, "  - name: %s\n    endpoint: %q\n    host: {kind: process, dir: ., pidFile: %s.pid, log: %s.log, command: [%s]}\n", name, client, name, name, quoted(args))
	}
	y.WriteString("tls: {cacert: ca.pem}\nauth: {user: root, passwordFile: password}\n")
	if err := os.WriteFile(d.file, []byte(y.String()), 0o600); err != nil {
		return err
	}
	if d.inv, err = inventory.Load(d.file); err != nil {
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

// token names the cluster. It is unique, so that migrate cannot select another etcd on this machine.
func (d *demo) token() string { return strings.TrimPrefix(filepath.Base(d.dir), "theseus-") }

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
func end(h executor.Executor) error {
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
