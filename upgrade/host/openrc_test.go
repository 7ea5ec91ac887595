package host

import (
	"archive/tar"
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/cluster"
)

// openrcMachine is a container in which OpenRC believes that it has booted: this machine's
// programs, and folders of its own for all that a service writes. It returns what runs a
// command in it.
func openrcMachine(t *testing.T, dir string, services map[string]string, programs ...Program) []string {
	t.Helper()
	if _, err := os.Stat("/sbin/openrc-run"); err != nil {
		t.Skip("no /sbin/openrc-run on this machine (openrc): OpenRC is not tried here")
	}
	e := newEngine(t)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	add := func(h tar.Header, text string) {
		h.Size = int64(len(text))
		must(t, w.WriteHeader(&h))
		_, err := w.Write([]byte(text))
		must(t, err)
	}
	for _, d := range strings.Fields("run/openrc/daemons run/openrc/exclusive run/openrc/failed run/openrc/hotplugged run/openrc/inactive run/openrc/options " +
		"run/openrc/scheduled run/openrc/started run/openrc/starting run/openrc/stopping run/openrc/tmp run/openrc/wasinactive tmp opt etc/apt " +
		"var/log var/lib/dpkg/info var/lib/dpkg/updates var/lib/dpkg/triggers var/lib/apt/lists/partial var/cache/apt/archives/partial") {
		add(tar.Header{Name: d + "/", Typeflag: tar.TypeDir, Mode: 0o755}, "")
	}
	for _, l := range []string{"bin", "sbin", "lib", "lib64"} {
		add(tar.Header{Name: l, Typeflag: tar.TypeSymlink, Linkname: "usr/" + l}, "")
	}
	add(tar.Header{Name: "var/run", Typeflag: tar.TypeSymlink, Linkname: "/run"}, "")
	for name, text := range map[string]string{"run/openrc/softlevel": "", "var/lib/dpkg/status": "", "etc/insserv.conf": "", "etc/rc.conf": "", "etc/passwd": "root:x:0:0:root:/root:/bin/sh\n"} {
		add(tar.Header{Name: name, Mode: 0o644}, text)
	}
	for name, text := range services {
		add(tar.Header{Name: "etc/" + name, Mode: 0o755}, text)
	}
	must(t, w.Close())
	image := e.imported("openrc", &b)
	argv := []string{"run", "-d", "--name", e.name + "-openrc", "--network", "host", "-v", "/usr:/usr:ro", "-v", filepath.Join(dir, "local") + ":/usr/local", "-v", dir + ":" + dir}
	for _, p := range programs {
		real, err := filepath.EvalSymlinks(p.Binary)
		must(t, err)
		argv = append(argv, "-v", real+":"+p.Binary+":ro")
	}
	// The first process takes leave of those whose parents are gone.
	mustCommand(t, append(append([]string{"docker"}, argv...), image, "/bin/sh", "-c", "while sleep 1; do :; done")...)
	pid := mustCommand(t, "docker", "inspect", "-f", "{{.State.Pid}}", e.name+"-openrc")
	return []string{"nsenter", "-m", "-p", "-t", pid, "--"} // docker exec takes a second on a busy machine
}

// TestOpenRC moves a real member to ours and back, under both ways in which OpenRC runs one.
func TestOpenRC(t *testing.T) {
	dir := t.TempDir()
	etcd, ours := Program{Binary: cluster.Peer(t, "3.7", "etcd")}, Program{Binary: cluster.Theseus(t).Path}
	client, peer := freeURL(t), freeURL(t)
	services := map[string]string{"conf.d/etcd": "URL=" + client + "\n"}
	args := "\nname=etcd\ncommand=" + etcd.Binary + "\ncommand_args=\"--listen-client-urls $URL --advertise-client-urls $URL --listen-peer-urls " + peer +
		" --initial-advertise-peer-urls " + peer + " --initial-cluster m=" + peer + "\"\nexport ETCD_NAME=m\ndirectory=" + dir + "\n"
	services["init.d/etcd"] = "#!/sbin/openrc-run\nsupervisor=supervise-daemon\noutput_log=" + dir + "/log\nerror_log=" + dir + "/log" + args
	services["init.d/plain"] = "#!/sbin/openrc-run\nURL=" + client + "\ncommand_background=yes\npidfile=/run/plain.pid\nstart_stop_daemon_args=\"--output " + dir + "/log\"" + args
	machine := openrcMachine(t, dir, services, etcd, ours)
	for _, name := range []string{"etcd", "plain"} {
		t.Run(name, func(t *testing.T) {
			must(t, os.RemoveAll(filepath.Join(dir, "m.etcd")))
			x := open(t, Spec{Kind: "openrc", Service: name, Log: filepath.Join(dir, "log")}).(*service)
			x.Prefix = machine
			must(t, x.Start(t.Context()))
			t.Cleanup(func() { must(t, x.Stop(context.Background())) })
			moveService(t, x, dir, client, etcd, ours)
			if left, err := os.ReadDir(filepath.Join(dir, "local", "etc", "init.d")); err != nil || len(left) > 0 {
				t.Fatalf("after the way back there is %v, %v", left, err)
			}
		})
	}
}
