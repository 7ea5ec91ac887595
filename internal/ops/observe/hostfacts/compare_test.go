package hostfacts

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/base/platform"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
)

func localReader(t *testing.T, spec executor.Spec) *reader {
	if !platform.Linux {
		cluster.Missing(t, "members run on Linux")
	}
	r := &reader{host: executor.NewHost(spec)}
	t.Cleanup(func() { r.host.Close() })
	return r
}

func writeAt(t *testing.T, file, text string) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestSparesAreFoundAfterATypoInAnyPart(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{"a/own", "a/the sibling", "b/own", "a/marked"} {
		writeAt(t, filepath.Join(root, dir, "member/snap/db"), "")
	}
	writeAt(t, filepath.Join(root, "a/marked", facts.UnusedMarker), "")
	out, err := localReader(t, executor.Spec{}).host.Script(t.Context(), sparesScript, facts.UnusedMarker, root+"/a/own")
	if strings.Count(out, root) != 2 || !strings.Contains(out, "a/the sibling\n") || !strings.Contains(out, "b/own\n") {
		t.Errorf("got %q, %v", out, err)
	}
}

func TestPlacesOfSettings(t *testing.T) {
	file := t.TempDir() + "/unit"
	writeAt(t, file, "Environment=ETCD_NAME=a\nEnvironment=ETCD_A=1 ETCD_B=2\nMemoryMax=1G\netcd --name $ETCD_NAME\n# --name\n")
	r := localReader(t, executor.Spec{Manifest: file})
	r.readPlaces(t.Context())
	for key, want := range map[string]facts.Place{
		"ETCD_NAME": {Line: 1, Alone: true}, "ETCD_A": {Line: 2}, facts.MemoryLimitKey: {Line: 3, Alone: true}, "--name": {Line: 4},
	} {
		if want.File = file; r.Places[key] != want {
			t.Errorf("%s: got %+v", key, r.Places[key])
		}
	}
}

func TestAFailureIsNeverTakenForAStop(t *testing.T) {
	for want, e := range map[facts.LogFinding]executor.Exits{
		{Cause: facts.LogOther, Line: "odd"}: {Log: []string{"odd"}, Fatal: []string{"odd"}},
		{Cause: facts.LogUnknown, Line: "etcd Version: 3.4.0 | odd | exit status 1"}: {
			Log:     []string{diskFull, "Starting etcd", "etcd Version: 3.4.0", "odd", "Failed to start etcd"},
			Failure: "exit status 1",
		},
		{Cause: facts.LogUnknown, Line: "a: Control process exited | result exit-code"}: {
			Log:     []string{diskFull, "Starting a...", "a: Control process exited", "Failed to start a"},
			Failure: "result exit-code",
		},
	} {
		if got := withExits(facts.OnHost{}, e, false).LastExit; got == nil || *got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestARunThatHasJustBegunHidesNoCause(t *testing.T) {
	e := executor.Exits{Log: []string{diskFull, "Starting a...", "etcd Version: 3.4.0"}, Failure: "result exit-code"}
	if got := withExits(facts.OnHost{}, e, true).LastExit; causeIn(got) != facts.LogDiskFull {
		t.Errorf("%+v", got)
	}
}

func TestALoopWithoutARecordHasAnUnknownCause(t *testing.T) {
	log := executor.Exits{Log: []string{"etcd Version: 3.3.0", "odd"}}
	if h := withExits(facts.OnHost{}, log, true); !h.Restarting || !strings.Contains(h.LastExit.Line, "odd") {
		t.Errorf("%+v", h)
	}
	if h := withExits(facts.OnHost{}, log, false); h.LastExit != nil { // it was stopped while it waited for a quorum
		t.Errorf("%+v", h.LastExit)
	}
}

func TestASlowHostHasNoWrongClock(t *testing.T) {
	asked := time.Unix(1000, 900e6)
	for shown, want := range map[int64]time.Duration{1000: 0, 1010: 0, 1071: time.Minute, 940: -time.Minute} {
		if got := leastOffset(time.Unix(shown, 0), asked, asked.Add(10*time.Second)); got != want {
			t.Errorf("%d: got %v, want %v", shown, got, want)
		}
	}
}

func TestDataThatTakesTooLongIsOverdue(t *testing.T) {
	r := localReader(t, executor.Spec{})
	ctx, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if r.readStored(ctx, t.TempDir(), t.TempDir()); !r.Overdue {
		t.Error("the store counts as read")
	}
}
