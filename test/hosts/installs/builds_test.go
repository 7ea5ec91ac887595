package installs

import (
	"bytes"
	"debug/elf"
	"debug/gosym"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

// build is a program that a site can install: a minor version of etcd, or a faulty copy of 3.6.
type build string

const (
	crashesAtStart   build = "crashes-at-start"
	crashesOnRequest build = "crashes-on-request" // on fatalRequest

	// Theseus never sends this request. Without an election, a sound etcd answers it with an error.
	fatalRequest = `/v3/election/leader -d '{"name": "eA=="}'`
)

// path is where the hosts have the build.
func (b build) path() string { return "/srv/builds/" + string(b) + "/etcd" }

// writeBuilds returns a directory with a folder for each build.
func writeBuilds(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	write := func(b build, program []byte) {
		check(t, os.Mkdir(filepath.Join(dir, string(b)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, string(b), "etcd"), program, 0o755))
	}
	for _, minor := range []string{"3.5", "3.6"} {
		write(build(minor), readEtcd(t, minor))
	}
	write(crashesAtStart, crashingIn(t, "etcdserver.NewServer"))
	write(crashesOnRequest, crashingIn(t, "v3election.(*electionServer).Leader"))
	return dir
}

func readEtcd(t *testing.T, minor string) []byte {
	t.Helper()
	program, err := os.ReadFile(cluster.Etcd(t, minor).Path)
	check(t, err)
	return program
}

// crashingIn returns etcd 3.6 with an illegal instruction in a function. It calls itself another patch release.
func crashingIn(t *testing.T, function string) []byte {
	t.Helper()
	program := readEtcd(t, "3.6")
	file, err := elf.NewFile(bytes.NewReader(program))
	check(t, err)
	text := file.Section(".text")
	lines, err := file.Section(".gopclntab").Data()
	check(t, err)
	table, err := gosym.NewTable(nil, gosym.NewLineTable(lines, text.Addr))
	check(t, err)
	for _, f := range table.Funcs {
		if !strings.HasSuffix(f.Name, "/"+function) {
			continue
		}
		copy(program[f.Entry-text.Addr+text.Offset:], []byte{0x0f, 0x0b, 0, 0}) // illegal on amd64 and on arm64
		release := []byte(strings.Fields(hosttest.MustCommand(t, cluster.Etcd(t, "3.6").Path, "--version"))[2])
		other := bytes.Clone(release)
		other[len(other)-1] ^= 1
		return bytes.ReplaceAll(program, release, other)
	}
	t.Fatalf("etcd 3.6 has no function %s", function)
	return nil
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
