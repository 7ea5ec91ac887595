package process

import (
	"context"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
)

func TestStopBehindAWrapper(t *testing.T) {
	for name, wrapper := range map[string][]string{
		"flock":   {"flock", "lock"},
		"no exec": {"sh", "-c", `"$@" | cat`, "sh"},
		"nested":  {"flock", "lock", "sh", "-c", `"$@"; true`, "sh"},
		"loop":    {"sh", "-c", `for i in 1 2 3; do "$@"; done`, "sh"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, client := t.TempDir(), hosttest.FreeURL(t)
			command := []string{cluster.Peer(t, "3.5", "etcd"), "--data-dir", dir + "/data",
				"--listen-client-urls", client, "--advertise-client-urls", client,
				"--listen-peer-urls", hosttest.FreeURL(t)}
			runs := func() (bool, error) {
				all, err := processes()
				return slices.ContainsFunc(all, func(p proc) bool { return slices.Equal(p.args(), command) }), err
			}
			spec := executor.Spec{Kind: "process", Dir: dir, PIDFile: dir + "/pid"}
			spec.Command = slices.Concat(wrapper, command)
			x := open(t, spec)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			must(t, x.Start(ctx))
			must(t, executor.Until(ctx, runs))
			if st := hosttest.Inspect(t, x); !slices.Equal(st.Args, command[1:]) {
				t.Errorf("the arguments are %q", st.Args)
			}
			must(t, x.Stop(ctx))
			if left, err := runs(); left || err != nil || hosttest.Inspect(t, x).Running {
				t.Errorf("the member or its wrapper still runs: %v", err)
			}
		})
	}
}

func TestProcessRunsIsFalseAfterAnError(t *testing.T) {
	self, err := os.Executable()
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	pid := strconv.Itoa(os.Getpid())
	if !local().ProcessRuns(ctx, pid, self) || local().ProcessRuns(ctx, pid, self+".missing") {
		t.Error("the program and a missing file are not told apart")
	}
	cancel()
	if local().ProcessRuns(ctx, pid, self) {
		t.Error("true without an answer from the host")
	}
}
