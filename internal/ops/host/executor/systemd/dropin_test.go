package systemd

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestDropInKeepsEdits(t *testing.T) {
	const own = "/usr/bin/etcd --name a"
	made := withOrigin(dropIn("@/opt/theseus etcd --name a"), own)
	edit := func(with string) string {
		return strings.Replace(made, "etcd --name a\n", "etcd --name a"+with+"\n", 1)
	}
	read := func(unit, drop string) defined {
		raw, err := execStart([]string{drop})
		must(t, err)
		d := defined{ownText: unit, drop: drop, dropName: swapName}
		d.current, err = parseExec(raw)
		must(t, err)
		d.own, err = parseExec(unit)
		must(t, err)
		return d
	}
	for name, c := range map[string]struct {
		unit, drop string
		redundant  bool
	}{
		"untouched":             {own, made, true},
		"of an earlier release": {own, dropIn("@/opt/theseus etcd --name a"), true},
		"a flag":                {own, edit(" --max-wals=3"), false},
		"a flag on a new line":  {own, edit(" \\\n  # why\n  --max-wals=3"), false},
		"a variable":            {own, made + "Environment=ETCD_MAX_WALS=3\n", false},
		"the unit too":          {own + " --max-wals=4", edit(" --max-wals=3"), false},
	} {
		d := read(c.unit, c.drop)
		back, err := d.with("/usr/bin/etcd", nil)
		must(t, err)
		if want := strings.Replace(c.drop, "@/opt/theseus etcd", "/usr/bin/etcd", 1); back != want || d.redundant() != c.redundant {
			t.Errorf("%s: redundant %v, and back:\n%s", name, d.redundant(), back)
		}
		if again, err := read(c.unit, back).with("/opt/theseus", []string{"serve"}); err != nil || again != c.drop {
			t.Errorf("%s: forward again: %v\n%s", name, err, again)
		}
	}
	d := read(own+" --max-wals=4", made)
	want := withOrigin(dropIn("@/opt/next etcd --name a --max-wals=4"), d.ownText)
	if got, err := d.with("/opt/next", []string{"serve"}); err != nil || got != want || !d.redundant() {
		t.Errorf("after an edit of the unit: %v\n%s", err, got)
	}
}

func TestSystemdKeepsEditsAndBoundUnits(t *testing.T) {
	m, ctx := bootMachine(t, t.TempDir()), t.Context()
	const dir = "/etc/systemd/system/"
	m.exec(t, "cd "+dir+` && printf '[Service]\nExecStart=/opt/etcd/etcd --data-dir=/var/lib/m\n' >m.service && chmod 640 m.service
		printf '[Unit]\nBindsTo=m.service\nAfter=m.service\n[Service]\nExecStart=/bin/sleep 1h\n' >bound.service
		printf '[Unit]\nRequires=bound.service\n[Service]\nExecStart=/bin/sleep 1h\n' >above.service
		cp bound.service idle.service && systemctl daemon-reload && systemctl start above`)
	x := open(t, executor.Spec{Kind: "systemd", Unit: "m", SSH: m.ssh, SSHKey: m.key})
	etcd, ours := executor.Program{Binary: "/opt/etcd/etcd"}, executor.Program{Binary: "/opt/theseus/theseus"}
	units := func(want string) {
		t.Helper()
		hosttest.WaitFor(t, "the bound units to be "+want, func() bool {
			return strings.Join(strings.Fields(m.exec(t, "systemctl is-active bound above idle; true")), " ") == want
		})
	}
	must(t, x.CheckStart(ctx, ours))
	must(t, x.Stop(ctx))
	units("inactive inactive inactive")
	must(t, x.Swap(ctx, ours))
	must(t, x.Start(ctx))
	units("active active inactive")
	drop := dir + "m.service.d/" + swapName
	if mode := m.exec(t, "stat -c %a "+drop); mode != "640" {
		t.Errorf("the drop-in has mode %s", mode)
	}

	m.exec(t, "sed -i '/^ExecStart=./s/$/ --max-wals=7 --audit-log=a/' "+drop)
	must(t, x.CheckStart(ctx, executor.Program{}))
	hosttest.Refused(t, x.CheckStart(ctx, etcd), executor.SettingRejected, "--audit-log")
	must(t, x.Stop(ctx))
	must(t, x.Swap(ctx, etcd))
	hosttest.StartFails(t, x, "not defined: -audit-log")
	m.exec(t, "sed -i 's/ --audit-log=a//' "+drop)
	for _, p := range []executor.Program{etcd, ours} {
		must(t, x.Stop(ctx))
		m.exec(t, "rm -rf /var/lib/m") // nothing pins the cluster version here
		must(t, hosttest.Move(ctx, x, p))
		if st := hosttest.Inspect(t, x); st.Program != p || !slices.Contains(st.Args, "--max-wals=7") {
			t.Fatalf("the edit is lost: %+v", st)
		}
	}
	units("active active inactive")

	// Releases up to 0.3.0 replaced an edited drop-in by a new one, and saved it.
	edited := dropIn("@/opt/theseus/earlier etcd --data-dir=/var/lib/m --max-wals=9")
	kept, err := json.Marshal(map[string]map[string]string{"dropIns": {"/opt/theseus/earlier": edited}})
	must(t, err)
	must(t, x.(*systemd).WriteFile(ctx, dir+"m.service.d/"+keptName, kept))
	m.exec(t, "sed -i 's/ --max-wals=7//' "+drop)
	must(t, x.Stop(ctx))
	must(t, x.Swap(ctx, executor.Program{Binary: "/opt/theseus/earlier"}))
	if got := m.exec(t, "cat "+drop); got != strings.TrimSpace(edited) {
		t.Errorf("the saved drop-in was not used:\n%s", got)
	}
	hosttest.Refused(t, x.Start(ctx), executor.ProgramMissing, "/opt/theseus/earlier")
	must(t, x.Finish(ctx))
	if got := m.exec(t, "ls "+dir+"m.service.d"); got != swapName {
		t.Errorf("after Finish there is: %s", got)
	}
}

func TestRunsContainer(t *testing.T) {
	if !runsContainer("#!/bin/bash\n/usr/bin/docker run \\\n  --name=etcd1 etcd:v3.5 \\\n  /usr/local/bin/etcd \"$@\"\n") ||
		runsContainer("#!/bin/sh\n# not docker run\ndocker ps\nexec etcd\n") {
		t.Error("wrong about which script creates a container")
	}
}
