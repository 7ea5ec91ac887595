package systemd

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/host/launch"
	"theseus/test/harness/hosttest"
)

func TestGenerator(t *testing.T) {
	const (
		plain    = "/usr/bin/etcd --name a"
		shell    = `/bin/bash -c "GOMAXPROCS=$(nproc) /usr/bin/etcd --name=\"${ETCD_NAME}\""`
		ours     = "/opt/theseus serve"
		unit     = "lib/kv@.service"
		dropIns  = "etc/kv@a.service.d/"
		override = dropIns + "override.conf"
	)
	for name, c := range map[string]struct{ own, file, edit, want string }{
		"no edit":             {edit: plain},
		"no edit, many lines": {own: "/usr/bin/etcd \\\r\n# c\n\t--name 'a' \\", file: "etc/other.service"},
		"a flag":              {edit: plain + " \\\n# why\n--x=%i $A & \\\\1", want: ours + ` --name a  --x=%i $A & \\1`},
		"no flags":            {edit: "/usr/bin/etcd", want: ours},
		"a copy in /etc":      {file: "etc/kv@.service", edit: plain + "b", want: ours + " --name ab"},
		"an instance":         {file: "lib/kv@a.service", edit: plain + "b", want: ours + " --name ab"},
		"an early drop-in":    {file: "lib/kv@.service.d/1.conf", edit: plain + "b", want: ours + " --name ab"},
		"systemctl edit":      {file: override, edit: plain, want: ours + " --name a"},
		"a third program":     {file: override, edit: "/opt/next/etcd --name a"},
		"a newer etcd":        {edit: `-"/opt/etcd-v3.5.9/etcd" --data-dir /etcd`, want: "-" + ours + " --data-dir /etcd"},
		"our own line":        {edit: "@/opt/theseus etcd --name b", want: ours + " --name b"},
		"env":                 {edit: "/usr/bin/env etcd --name etcd", want: "/usr/bin/env " + ours + " --name etcd"},
		"a launcher":          {edit: "/bin/nice -n 1 " + plain, want: "/bin/nice -n 1 " + ours + " --name a"},
		"a script":            {edit: "/usr/bin/etcd-wrapper --name b"},
		"named twice":         {edit: `/bin/sh -c "test -x /usr/bin/etcd && exec /usr/bin/etcd --name a"`},
		"our drop-in edited":  {file: dropIns + swapName, edit: ours + " --name c"},
		"only tested for":     {edit: `/bin/sh -c "test -x /usr/bin/etcd && exec etcd --name a"`},
		"only asked":          {edit: `/bin/sh -c "/usr/bin/etcd --version; exec etcd --name a"`},
		"a program from PATH": {
			own:  `/bin/sh -c "exec etcd --data-dir /var/lib/etcd -x"`,
			edit: `/bin/sh -c "exec etcd --data-dir /var/lib/etcd -y"`,
			want: `/bin/sh -c "exec ` + ours + ` --data-dir /var/lib/etcd -y"`,
		},
		"a shell": {
			own: shell, edit: strings.Replace(shell, "etcd ", "etcd -x ", 1),
			want: strings.Replace(shell, "/usr/bin/etcd ", ours+" -x ", 1),
		},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir() + "/"
			write := func(file, text string) {
				must(t, os.MkdirAll(filepath.Dir(root+file), 0o755))
				hosttest.WriteFile(t, root+file, text)
			}
			original := dropIn(cmp.Or(c.own, plain))
			d := swapped(t, original)
			write(unit, original)
			write(dropIns+swapName, d.drop)
			write(dropIns+"zzz.conf", "[Service]\nExecStartPre=/bin/true\n")
			write("generator", d.generatorFor("kv@a.service", root+dropIns+swapName, root+"etc "+root+"lib", ""))
			if c.file == dropIns+swapName {
				write(unit, dropIn(plain+"b"))
			}
			write(cmp.Or(c.file, unit), dropIn(c.edit))
			hosttest.MustCommand(t, "sh", root+"generator", root+"out")
			text, _ := os.ReadFile(root + "out/kv@a.service.d/" + generatedName) // there may be none
			if got, _ := execStart([]string{string(text)}); got != c.want || (got == "") != (text == nil) {
				t.Errorf("got %q, want %q", text, c.want)
			}
		})
	}
}

func TestGeneratorRetiresTheDropInOnlyAfterAnUninstall(t *testing.T) {
	for _, left := range []string{"kv.service", "etcd", "member", "nothing"} {
		root := t.TempDir() + "/"
		unit := dropIn(root + "etcd")
		d := swapped(t, unit)
		d.fragment.path = root + "kv.service"
		hosttest.WriteFile(t, root+left, unit)
		hosttest.WriteFile(t, root+swapName, d.drop)
		hosttest.MustCommand(t, "sh", "-c", d.generatorFor("kv.service", root+swapName, root, root), "sh", root+"out")
		if _, err := os.Stat(root + swapName); (err != nil) != (left == "nothing") {
			t.Errorf("with %s left: %v", left, err)
		}
	}
}

// swapped returns the definition of a unit after a swap to /opt/theseus.
func swapped(t *testing.T, unit string) defined {
	t.Helper()
	var d defined
	read := func(text string) (string, execLine) {
		raw, err := execStart([]string{text})
		must(t, err)
		line, err := parseExec(raw)
		must(t, err)
		return raw, line
	}
	d.ownText, d.own = read(unit)
	d.current = d.own
	drop, err := d.with("/opt/theseus", []string{launch.ServeWord})
	must(t, err)
	d.drop = drop
	_, d.current = read(drop)
	return d
}
