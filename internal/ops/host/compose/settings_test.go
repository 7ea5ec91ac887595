package compose

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestFileFollowsSettings(t *testing.T) {
	edited := []string{"debug", "enable-v2", "log-level", "logger"}
	before := executor.Origin{Remade: true, Edited: edited, Cmd: []string{"etcd", "--name=a", "--debug"},
		Settings: []string{"ETCD_ENABLE_V2=true", "ETCD_LOGGER=capnslog"}}
	after := executor.Origin{Remade: true, Edited: edited, Cmd: []string{"etcd", "--name=a", "--log-level=debug"},
		Settings: []string{"ETCD_LOGGER=zap"}}
	const list = "    environment:\n      - ETCD_LOGGER=capnslog\n      - ETCD_ENABLE_V2=true\n"
	for _, keys := range []string{
		"    command: etcd --name a --debug\n" + list,
		"    # caf\xe9\n    command: etcd --name a --debug # \xca\xfd\n" + list,
		"    command: >\n      etcd\n      --debug\n      --name a\n" + list,
		"    command:\n      - etcd\n      - --name=a\n      - --debug\n" + list,
		"    command: [etcd, --debug, --name, a]\n    environment:\n      ETCD_LOGGER: capnslog\n      ETCD_ENABLE_V2: 'true'\n",
	} {
		other := "  b:\n    image: etcd:v3\n" + keys
		text := "services:\n  a:\n    image: etcd:v3\n" + keys + other
		text = serviceIn("a", text).Forward("etcd:v4", after).Text
		if !strings.HasSuffix(text, other) || len(serviceIn("a", text).settings().Edits(after.Changes())) > 0 {
			t.Fatalf("%s\nbecomes:\n%s", keys, text)
		}
		if strings.Count(text, "# \xca\xfd\n") != 2*strings.Count(keys, "# \xca\xfd\n") {
			t.Errorf("a comment has changed: %q", text)
		}
		if again := serviceIn("a", text).Forward("etcd:v4", after); again.Fix != "" {
			t.Errorf("%s\nneeds a second edit: %s", keys, again.Fix)
		}
		text = serviceIn("a", text).Back("etcd:v3", before).Text
		if !strings.HasSuffix(text, other) || len(serviceIn("a", text).settings().Edits(before.Changes())) > 0 {
			t.Errorf("%s\nis restored as:\n%s", keys, text)
		}
	}

	shared := "services:\n  a:\n    image: etcd:v3\n    command: &c [etcd, --debug]\n" + list + "  b:\n    command: *c\n"
	if e := serviceIn("a", shared).Forward("etcd:v4", after); e.Text != "" || !strings.Contains(e.Fix, "--unset=debug") {
		t.Errorf("a command that another service takes from this one gives %+v", e)
	}
}

// etcd 3.4 exits if it gets both a flag and its variable.
func TestFlagGivesWayToItsVariable(t *testing.T) {
	after := executor.Origin{Remade: true, Edited: []string{"name"}, Cmd: []string{"etcd", "--debug"}, Settings: []string{"ETCD_NAME=a"}}
	const head = "services:\n  a:\n    image: etcd:v3\n"
	for _, keys := range []string{
		"    command: etcd --name a --debug\n    environment:\n      - ETCD_NAME=a\n",
		"    command: [etcd, --name=a, --debug]\n    environment:\n      ETCD_NAME: other\n",
	} {
		text := serviceIn("a", head+keys).Forward("etcd:v4", after).Text
		written := serviceIn("a", text).settings().Written("name")
		if len(written) != 1 || written[0].Source != setting.FromVariable || written[0].Value != "a" {
			t.Errorf("%s\nbecomes:\n%s", keys, text)
		}
	}
}

// What members share stays as it is, because they are upgraded one at a time.
func TestSharedSettingsAreOverridden(t *testing.T) {
	edited := []string{"debug", "enable-v2", "logger"}
	before := executor.Origin{Remade: true, Edited: edited, Cmd: []string{"etcd", "--name=a", "--debug"},
		Settings: []string{"ETCD_ENABLE_V2=true", "ETCD_LOGGER=capnslog"}}
	after := executor.Origin{Remade: true, Edited: edited, Cmd: []string{"etcd", "--name=a"}, Settings: []string{"ETCD_LOGGER=zap"}}
	const shared = "x-env: &env {ETCD_LOGGER: capnslog, ETCD_ENABLE_V2: true}\n" +
		"x-list: &list [etcd, --debug, --name=a]\nx-line: &line etcd --debug --name=a\n" +
		"x-all: &all\n  command: [etcd, --debug, --name=a]\n  environment: *env\nservices:\n  a:\n    image: etcd:v3\n"
	const command = "    command: [etcd, --name=a, --debug]\n"
	for keys, exact := range map[string]bool{
		command + "    env_file: etcd.env\n":                                  true,
		command + "    env_file: [etcd.env]\n    environment:\n      - A=b\n": true,
		command + "    environment:\n      <<: *env\n      A: b\n":            true,
		"    <<: *all\n": false,
		"    command: *list # shared\n    environment: *env\n": false,
		"    command: *line\n    environment: *env\n":          false,
	} {
		read := func(text string) Service {
			s := serviceIn("a", text)
			if len(s.envFiles()) > 0 {
				s.fileEnv = variablesIn("# ETCD_DEBUG=true\nETCD_LOGGER=capnslog\nexport ETCD_ENABLE_V2=true\n")
			}
			return s
		}
		text := read(shared+keys).Forward("etcd:v4", after).Text
		if !strings.Contains(text, strings.TrimSuffix(shared, "    image: etcd:v3\n")) || read(text).Forward("etcd:v4", after).Fix != "" {
			t.Fatalf("%s\nbecomes:\n%s", keys, text)
		}
		text = read(text).Back("etcd:v3", before).Text
		if len(read(text).settings().Edits(before.Changes())) > 0 || (exact && strings.Contains(text, `ETCD_LOGGER: "`)) {
			t.Errorf("%s\nis restored as:\n%s", keys, text)
		}
	}
}

// Two members share a file, and go back in any order.
func TestFileComesBack(t *testing.T) {
	for seed := range uint64(12) {
		r := rand.New(rand.NewPCG(seed, 0))
		all := hosttest.OldSettings(r)
		n := 1 + r.IntN(len(all)-1)
		keys := []string{
			"    command:\n      - etcd\n" + hosttest.Spelled(r, all[:n], "      - --FLAG=VALUE\n", "      # above\n      - '--FLAG=VALUE' # beside\n"),
			"    command: etcd" + hosttest.Spelled(r, all[:n], " --FLAG=VALUE", "\n      --FLAG VALUE") + "\n",
		}[r.IntN(2)] + "    image: etcd:v4\n    environment:\n" +
			hosttest.Spelled(r, all[n:], []string{"      - VARIABLE=VALUE\n", "      # above\n      VARIABLE: 'VALUE'\n"}[r.IntN(2)])
		first := "services:\n  a:\n" + keys + "  b:\n" + keys
		text, now := first, serviceIn("a", first).settings()
		start := originOf(now, nil)
		for _, hop := range hosttest.Hops[:3-seed%4%3] {
			changes := setting.Translate(now, hop).For(now, hop.To)
			for _, c := range changes {
				start.Edited = lists.AppendNew(start.Edited, c.Flag)
			}
			now = now.With(changes)
			for _, name := range []string{"a", "b"} {
				text = serviceIn(name, text).Forward(fmt.Sprint("etcd:v", hop.To.Minor), originOf(now, start.Edited)).Text
			}
		}
		upgraded := text
		hosttest.CheckPlaces(t, first, upgraded)
		for _, i := range r.Perm(2) {
			text = serviceIn([]string{"a", "b"}[i], text).Back("etcd:v4", start).Text
		}
		if text != first {
			t.Fatalf("seed %d:\n%s\nbecomes\n%s\nand then\n%s", seed, first, upgraded, text)
		}
	}
}

// originOf describes a container that has some settings.
func originOf(m setting.Member, edited []string) executor.Origin {
	o := executor.Origin{Remade: true, Edited: edited, Cmd: []string{"etcd"}}
	for flag, value := range m.Values() {
		if m.Get(flag).Source == setting.FromFlag {
			o.Cmd = append(o.Cmd, "--"+flag+"="+value)
		} else {
			o.Settings = append(o.Settings, setting.VariableOf(flag)+"="+value)
		}
	}
	return o
}
