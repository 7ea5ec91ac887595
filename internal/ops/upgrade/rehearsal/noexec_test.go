package rehearsal

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
)

func TestProgramInANoexecCacheIsCopied(t *testing.T) {
	const variable = "NOEXEC_TEST_DIR"
	if dir := os.Getenv(variable); dir != "" {
		must(t, os.WriteFile(dir+"/etcd", []byte("#!/bin/sh\necho etcd Version: 3.5.1\n"), 0o700))
		r := withAccount(t)
		r.o.To = dir + "/etcd"
		r.facts.Target.Version = version.V3_5
		_, _, err := r.newPrograms(t.Context())
		must(t, err)
		return
	}
	const mount = `mount -t tmpfs -o noexec cache "$` + variable + `" && exec "$@"`
	t.Setenv(variable, t.TempDir())
	inNamespace := func(argv ...string) ([]byte, error) {
		args := append([]string{"-m", "sh", "-c", mount, "sh"}, argv...)
		return exec.CommandContext(t.Context(), "unshare", args...).CombinedOutput()
	}
	if out, err := inNamespace("true"); err != nil {
		cluster.Missing(t, "needs a mount namespace: %v: %s", err, out)
	}
	if out, err := inNamespace(os.Args[0], "-test.run=^"+t.Name()+"$"); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestCopyGetsThisMachinesArchitecture(t *testing.T) {
	got := withArchHere([]string{executor.ArchVariable + "=other", "GOGC=1"}, map[string]string{executor.ArchVariable: "other"})
	if want := []string{"GOGC=1", executor.ArchVariable + "=" + runtime.GOARCH}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
