package oldinstaller

import (
	"os"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/hosttest"
)

func TestSettingsThatNoEditReaches(t *testing.T) {
	const byFile = "\nexec ./bin/etcd --config-file c.yml"
	for text, blocks := range map[string]bool{
		"./bin/etcd --name a --data-dir kv $(flags)":             true,
		"./bin/etcd --name a --data-dir kv --debug $(flags)":     false,
		"render >c.yml" + byFile:                                 true,
		"printf 'data-dir: kv\\ndebug: true\\n' >c.yml" + byFile: false,
		"[ -f c.yml ] || render >c.yml" + byFile:                 false,
	} {
		p := newPlainMember(t)
		if strings.HasSuffix(text, byFile) {
			write(t, p.dir+"/c.yml", "data-dir: kv\ndebug: true\n")
			p.inv.Members[0].Host.Command = []string{p.route[0].Binary, "--config-file", "c.yml"}
		}
		write(t, p.dir+"/start.sh", "#!/bin/sh\n"+text+"\n")
		m := p.member(Upgraded, removeDebug)
		m.Planned = p.route[2]
		if found := m.Find(t.Context()); len(found) == 0 || slices.ContainsFunc(found, Blocks) != blocks {
			t.Errorf("%s: got %+v", text, found)
		}
	}
}

// A script for several members is not edited. It blocks the upgrade only if its program is certain, or a flag would fail.
func TestScriptThatComputesItsProgram(t *testing.T) {
	for command, blocks := range map[string]bool{"./bin/etcd": true, `"$d/bin/etcd"`: false, `"$d/bin/etcd" --debug`: true} {
		p := newPlainMember(t)
		write(t, p.dir+"/start.sh", "#!/bin/sh\nd=$(home)\nfor n in $(names); do "+command+` --name "$n" --data-dir "$d/k$n" & done`)
		m := p.member(Upgraded, removeDebug)
		m.Planned = p.route[2]
		if found := m.Find(t.Context()); slices.ContainsFunc(found, Blocks) != blocks {
			t.Errorf("%s: got %+v", command, found)
		}
	}
}

// The search finds a script below the member's directory, and another cluster's beside it.
func TestInitScriptAndAnotherCluster(t *testing.T) {
	p := newPlainMember(t)
	t.Setenv("PATH", p.dir+"/bin:"+os.Getenv("PATH"))
	hosttest.MustCommand(t, "mkdir", p.dir+"/init.d", p.dir+"/../billing")
	script := func(program string) string {
		return "#!/bin/sh\n. " + p.dir + "/init.d/vars\ncase $1 in start) daemon " + program + " $FLAGS;; esac # etcd\n"
	}
	vars := func(flag string) string { return "B=" + p.dir + "\nFLAGS=\"--name a --data-dir $B/kv" + flag + "\"\n" }
	write(t, p.dir+"/init.d/kv.sh", script("etcd"))
	write(t, p.dir+"/init.d/vars", vars(" --debug"))
	write(t, p.dir+"/../billing/start.sh", "#!/bin/sh\nexec etcd --data-dir data\n")

	p.swap(p.member(Upgraded, removeDebug), p.route[2])
	p.end(p.member(Upgraded, removeDebug))
	p.expect("init.d/kv.sh", script(p.dir+"/etcd-bin/c-a/etcd"))
	p.expect("init.d/vars", vars(""))
	hosttest.MustCommand(t, "cmp", p.route[0].Binary, p.kept().Binary)

	p.swap(p.member(Returned, restoreDebug), p.kept())
	p.end(p.member(Returned, restoreDebug))
	p.expect("init.d/kv.sh", script("etcd"))
	p.expect("init.d/vars", vars(" --debug"))
}
