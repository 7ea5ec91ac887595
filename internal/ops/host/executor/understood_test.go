package executor

import (
	"bufio"
	"errors"
	"os/exec"
	"strings"
	"testing"

	"theseus/internal/ops/host/launch"
	"theseus/test/harness/short"
)

// The member is a copy of sh that holds a database open, below a shell that waits for it.
func TestCompareWithTheProcess(t *testing.T) {
	short.SkipSlow(t)
	dir := t.TempDir()
	here := NewHost(Spec{})
	_, err := here.Script(t.Context(), `cd "$1" && cp /bin/sh etcd && ln -s etcd alias && mkdir -p data/member/snap &&
		mkdir -p programs-c/build-01 && cp etcd programs-c/build-01 && cp etcd other && echo >>other &&
		ln -s data link && echo 'data-dir: link' >same.yaml && echo 'data-dir: new' >edited.yaml`, dir)
	must(t, err)
	start := func(command string) State {
		member := exec.Command("sh", "-c", command+` -c 'echo; read x' 3>data/member/snap/db; true`)
		member.Dir = dir
		in, err := member.StdinPipe()
		must(t, err)
		out, err := member.StdoutPipe()
		must(t, err)
		must(t, member.Start())
		t.Cleanup(func() { must(t, errors.Join(in.Close(), member.Wait())) })
		_, err = bufio.NewReader(out).ReadString('\n')
		must(t, err)
		return State{Running: true, PID: member.Process.Pid}
	}
	plain := start("ETCD_NAME=a ETCD_DATA_DIR=data ./etcd")
	handedBack := start("ETCD_NAME=a ETCD_DATA_DIR=data programs-c/build-01/etcd")
	configured := start("ETCD_CONFIG_FILE=edited.yaml ./etcd")
	for _, c := range []struct {
		running          State
		defined, differs string
	}{
		{plain, "etcd --name a --data-dir data/", ""},
		{plain, "alias --name a --data-dir link", ""},
		{plain, "etcd --name $(?) --data-dir $(?)/x", ""},
		{plain, "etcd $(?)", ""},
		{plain, "etcd --name= --data-dir data", "the name"},
		{plain, "etcd --name a", "the data directory"},
		{plain, "data --name a --data-dir data", "the program"},
		{handedBack, "etcd --name a --data-dir data", ""},
		{handedBack, "other --name a --data-dir data", "the program"},
		{configured, "etcd --config-file same.yaml", ""},
		{configured, "etcd --config-file edited.yaml", "the data directory"},
		{State{}, "etcd --name b", ""},
	} {
		argv := strings.Fields(c.defined)
		d := OnHost(launch.Launch{Dir: dir, Args: argv[1:], Call: launch.Call{Program: dir + "/" + argv[0]}}, here.ReadFile)
		d.Host = here
		err := d.Compare(t.Context(), c.running)
		no, refused := AsNotUnderstood(err)
		if (err == nil) != (c.differs == "") || (err != nil && (!refused || !strings.Contains(no.Why, c.differs))) {
			t.Errorf("%s: got %v, want %q", c.defined, err, c.differs)
		}
	}
}
