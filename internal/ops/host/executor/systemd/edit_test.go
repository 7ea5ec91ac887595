package systemd

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

const sampleUnit, sampleVariables = "/etc/systemd/system/kv.service", "/etc/kv.env"

// savedUnits returns units as people save them, each with its environment file.
func savedUnits() (all []*unitTexts) {
	const start, variable = "ExecStart=/opt/etcd/etcd", "ETCD_INITIAL_CLUSTER_TOKEN"
	for _, texts := range [][2]string{
		{start + " \\\n  --initial-cluster-token t \\\n\nRestart=no\n"},
		{start + " \\\n  --initial-cluster-token=\"t,\\\n u\" \\\n#  --debug\n"},
		{"ExecStart = :/usr/bin/nice -n 1 /opt/etcd/etcd\t--initial-cluster-token='t' \\"},
		{"ExecStart=/usr/bin/env " + variable + "=t /opt/etcd/etcd\n"},
		{"Environment=A=1 \\\n  " + variable + "=\"t\" \n" + start},
		{start, variable + " = {\"t\": $u} \n# end"},
		{hosttest.ForeignComment + "\n" + start + " --initial-cluster-token t\n"},
		{start, hosttest.ForeignComment + "\n" + variable + "=t\n"},
		{start, variable + "='t\nu'\n"},
	} {
		for _, end := range []string{"\n", "\r\n"} {
			unit := strings.ReplaceAll("[Service]\nEnvironmentFile="+sampleVariables+"\n"+texts[0], "\n", end)
			all = append(all, &unitTexts{
				unit: "kv.service", files: []unitFile{{sampleUnit, unit}},
				envFiles: []unitFile{{sampleVariables, strings.ReplaceAll(texts[1], "\n", end)}},
			})
		}
	}
	return all
}

func TestUnitsTakeAnyValue(t *testing.T) {
	x := open(t, executor.Spec{Unit: "kv"}).(*systemd)
	x.Local = func(context.Context, []string, io.Reader, io.Writer, io.Writer) (int, error) { return 1, nil } // no files
	text := func(u *unitTexts) []byte { return fmt.Append(nil, u.files, u.envFiles) }
	for _, unit := range savedUnits() {
		hosttest.CheckForm(t, x.form(t.Context(), map[string]string{}), unit, text, nil)
	}
}

// Real systemd must hand the member the value that was set, and the reverse must restore every file.
func TestSystemdTakesAnyValue(t *testing.T) {
	m, ctx := bootMachine(t, t.TempDir()), t.Context()
	x := open(t, executor.Spec{Unit: "kv", SSH: m.ssh, SSHKey: m.key}).(*systemd)
	const files = `for f in /etc/kv.env $(find /etc/systemd/system/kv* -type f); do stat -c '%u %a' $f; cksum $f; done`
	changes := []setting.Change{
		{Flag: "initial-cluster-token", Value: hosttest.AwkwardValue},
		{Flag: "peer-cert-allowed-cn", Value: hosttest.AwkwardValue},
	}
	for i, unit := range savedUnits() {
		if i%5 != 1 && !tier.Runs(tier.Long) {
			continue
		}
		for file, text := range unit.byPath() {
			must(t, x.WriteFile(ctx, file, text))
		}
		before := m.exec(t, "chown 900 /etc/kv.env; systemctl daemon-reload; "+files)
		e, err := x.PlanEdit(ctx, changes)
		must(t, err)
		must(t, e.Apply(ctx))
		must(t, x.Start(ctx))
		p, err := x.Process(ctx, m.exec(t, "systemctl show --value -p MainPID kv"))
		must(t, err)
		d, err := x.Definition(ctx)
		must(t, err)
		for _, got := range []setting.Member{setting.Read(p.Args, p.Env), setting.Read(d.Args, d.Env)} {
			if len(got.Edits(changes)) > 0 {
				t.Errorf("%q has %q", e.Files, got.Values())
			}
		}
		m.exec(t, "systemctl stop kv")
		back, err := x.PlanEdit(ctx, e.Edits.Reverse())
		must(t, err)
		back.Restore(ctx, e.Reverse())
		must(t, back.Apply(ctx))
		if after := m.exec(t, files); after != before {
			t.Errorf("%q: the files were\n%s\nand are\n%s", unit.files, before, after)
		}
	}
}

func TestUnitsComeBack(t *testing.T) {
	x := open(t, executor.Spec{Unit: "kv"}).(*systemd)
	x.Local = func(context.Context, []string, io.Reader, io.Writer, io.Writer) (int, error) { return 1, nil } // no files
	hosttest.CheckThereAndBack(t, x.form(t.Context(), map[string]string{}), func(r *rand.Rand, all []hosttest.Written) *unitTexts {
		n := r.IntN(len(all))
		m := n + r.IntN(len(all)-n)
		unit := "[Service]\nEnvironmentFile=" + sampleVariables + "\n" +
			hosttest.Spelled(r, all[:n], "Environment=VARIABLE=VALUE\n", "# above\nEnvironment=A=1 \"VARIABLE=VALUE\"\n") +
			"ExecStart=/opt/etcd/etcd" + hosttest.Spelled(r, all[n:m], " --FLAG=VALUE", " \\\n  --FLAG VALUE") + "\n"
		variables := hosttest.Spelled(r, all[m:], "VARIABLE=VALUE\n", "\n# above\n#VARIABLE=\nVARIABLE=\"VALUE\"\n")
		return &unitTexts{unit: "kv.service", files: []unitFile{{sampleUnit, unit}}, envFiles: []unitFile{{sampleVariables, variables}}}
	})
}

func TestDropInForSettingsIsRemovedAgain(t *testing.T) {
	x := open(t, executor.Spec{Unit: "kv"}).(*systemd)
	x.Local = func(context.Context, []string, io.Reader, io.Writer, io.Writer) (int, error) { return 1, nil } // no files
	form := x.form(t.Context(), map[string]string{})
	unit := &unitTexts{unit: "kv.service", files: []unitFile{{"/lib/systemd/system/kv.service", "[Service]\nExecStart=/bin/etcd --debug\n"}}}
	e := &executor.Edit{}
	for _, changes := range [][]setting.Change{
		{{Flag: "debug", Unset: true}, {Flag: "log-level", Value: "debug", Source: setting.FromFlag}},
		{{Flag: "debug", Value: "true", Source: setting.FromFlag}, {Flag: "log-level", Unset: true}},
	} {
		now, err := form.Read(unit)
		must(t, err)
		e = &executor.Edit{Edits: now.Edits(changes), Earlier: []executor.Trail{e.Trail}}
		unit, err = form.Rewrite(e, "it", unit)
		must(t, err)
		if !strings.HasSuffix(unit.files[0].text, "--debug\n") {
			t.Errorf("the package's file is edited: %q", unit.files)
		}
	}
	if len(unit.files) != 2 || unit.files[1].content() != nil {
		t.Errorf("got %q", unit.files)
	}
}
