package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/upgrade/gather"
	"theseus/internal/ops/upgrade/plan"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// alone starts a cluster of one process, which reads a configuration file with these further lines.
func alone(t *testing.T, from, to, lines string) (l *live, file string) {
	l = prepare(t, "http")
	l.member(1, func(dir string) host.Spec {
		file = filepath.Join(dir, "etcd.yaml")
		text := fmt.Sprintf("name: m1\ndata-dir: %[1]s/data\nlisten-client-urls: %[2]s:2379\nadvertise-client-urls: %[2]s:2379\n"+
			"listen-peer-urls: %[2]s:2380\ninitial-advertise-peer-urls: %[2]s:2380\ninitial-cluster: m1=%[2]s:2380\n",
			dir, "http://"+l.net+".1")
		noError(t, os.WriteFile(file, []byte(text+lines), 0o600))
		return host.Spec{Kind: "process", Command: []string{cluster.Etcd(t, from).Path, "--config-file", file},
			PIDFile: filepath.Join(dir, "pid"), Log: filepath.Join(dir, "log")}
	})
	l.inv.Limits.Stall = "1m" // a busy machine is not the subject
	l.target(cluster.Etcd(t, to))
	l.up()
	l.awaitClusterVersion(from)
	return l, file
}

func linesOf(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	noError(t, err)
	return slices.Sorted(strings.Lines(string(text)))
}

// failingSwap is an executor whose next Swap does something else.
type failingSwap struct {
	executor.Executor
	executor.Keeper
	instead func() error
}

func (x *failingSwap) Swap(ctx context.Context, p executor.Program) error {
	if instead := x.instead; instead != nil {
		x.instead = nil
		return instead()
	}
	return x.Executor.Swap(ctx, p)
}

// The settings are edited before the swap, so a run can end between the two.
func TestSettings_surviveAnUndoAndAKill(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	l, file := alone(t, "3.6", "3.7", "experimental-corrupt-check-time: 3600000000000\nexperimental-initial-corrupt-check: true\n")
	before := linesOf(t, file)
	inv, err := inventory.Load(l.file)
	noError(t, err)
	hosts, err := inv.Hosts()
	noError(t, err)
	f, err := gather.Gather(t.Context(), inv, hosts)
	noError(t, err)
	f.Scratch = true // no backup
	p, _ := plan.Make(f)
	x := &failingSwap{Executor: hosts["m1"], Keeper: hosts["m1"].(executor.Keeper)}
	o := rollout.RunOptions{Inventory: inv, Hosts: map[string]executor.Executor{"m1": x}, Plan: p, Dir: inv.State, Yes: true, NoCanary: true}

	x.instead = func() error { return errors.New("no swap") }
	_, err = rollout.Run(t.Context(), o)
	says(t, fmt.Sprint(err), "no swap")
	l.versions("3.6")
	if now := linesOf(t, file); !slices.Equal(now, before) {
		t.Fatalf("after the undo: %q", now)
	}

	x.instead = func() error { panic("killed") }
	func() {
		defer func() { says(t, fmt.Sprint(recover()), "killed") }()
		_, _ = rollout.Run(t.Context(), o) // it does not return
	}()
	edited := linesOf(t, file)
	says(t, strings.Join(edited, ""), "\ncorrupt-check-time: 3600000000000\n", "InitialCorruptCheck=true")
	l.must("apply", "--yes")
	l.versions("3.7")
	if now := linesOf(t, file); !slices.Equal(now, edited) {
		t.Fatalf("after the resumed run: %q", now)
	}

	l.must("rollback", "--yes")
	l.versions("3.6")
	if now := linesOf(t, file); !slices.Equal(now, before) {
		t.Errorf("after the rollback: %q", now)
	}
}

// etcd 3.2 needs a number for this key, and 3.3 a string.
func TestSettings_areRetypedAndRehearsed(t *testing.T) {
	tier.Need(t, tier.Long)
	l, file := alone(t, "3.2", "3.3", "auto-compaction-retention: 24\n")
	l.must("rehearse")
	says(t, l.must("apply", "--yes"), `+ auto-compaction-retention: "24"`)
	l.versions("3.3")
	says(t, strings.Join(linesOf(t, file), ""), `auto-compaction-retention: "24"`)
}

// With a file, etcd 3.4 would turn the JSON gateway off.
func TestSettings_keepTheGateway(t *testing.T) {
	tier.Need(t, tier.Long)
	l, _ := alone(t, "3.3", "3.4", "")
	l.must("apply", "--yes")
	response, err := http.Post(l.inv.Members[0].Endpoint+"/v3/kv/range", "", strings.NewReader(`{"key":"YQ=="}`))
	noError(t, err)
	if noError(t, response.Body.Close()); response.StatusCode != http.StatusOK {
		t.Error(response.Status)
	}
}

// etcd 3.4 exits if a flag and its variable are both set, and Theseus does if they differ.
func TestSettings_flagBesideItsVariable(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, flags := range map[string][]string{"etcd": nil, "Theseus": {"--via", "theseus"}} {
		t.Run(name, func(t *testing.T) {
			l := prepare(t, "http")
			for i := range 3 {
				l.process(i+1, cluster.Etcd(t, "3.3"), "--snapshot-count=5000")
				m := &l.inv.Members[i]
				m.Host.Env = []string{"ETCD_NAME=" + m.Name, "ETCD_SNAPSHOT_COUNT=7000"}
			}
			l.allowSlowRuns()
			l.up()
			l.awaitClusterVersion("3.3")
			code, out := l.to([]string{"3.4"}, append(flags, "--no-rehearsal=false")...)
			if says(t, out, "- --name=m1", "+ ETCD_SNAPSHOT_COUNT=5000"); code != 0 {
				t.Fatalf("exit code %d\n%s", code, out)
			}
			l.versions("3.4")
			l.must("rollback", "--via", "snapshot", "--yes")
			l.versions("3.3")
		})
	}
}
