package review

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/judge/finding"
	"theseus/internal/ops/review/input"
	"theseus/test/harness/short"
)

func TestKillByName(t *testing.T) {
	var cases []ruleCase
	for _, script := range []string{
		`ps ax | grep etcd | awk '{print $1}' | xargs kill -9`,
		`ps -ef | grep '[e]tcd' | awk '{print $2}' | sudo xargs -r kill`,
		`ps aux | awk '/etcd/ {print $2}' | xargs -I{} sh -c 'kill {}'`,
		`pgrep -f theseus | xargs kill`,
		`ps -C etcd -o pid= | while read pid; do kill $pid; done`,
		`for pid in $(pidof etcd); do kill "$pid"; done`,
		"pids=`pgrep etcd`\nfor pid in $pids; do kill $pid; done",
		`pids=($(pgrep etcd)); kill "${pids[@]}"`,
		`ssh a "pgrep etcd | xargs kill"`,
	} {
		cases = append(cases, ruleCase{"a.sh", script, "block KILL-BROAD"})
	}
	for _, script := range []string{
		`pgrep nginx | xargs kill`, `pgrep etcd; kill $other`, `kill -0 $(pidof etcd)`, `cat /run/etcd.pid | xargs kill`,
		`pid=$(pgrep etcd); pid=$(cat a.pid); kill $pid`,
	} {
		cases = append(cases, ruleCase{"a.sh", script, "!KILL-"})
	}
	checkRules(t, input.Options{}, cases)
}

func TestMetadataFiles(t *testing.T) {
	for name, text := range map[string]string{
		"chart/Chart.yaml":             "apiVersion: v2\nname: store\nversion: 1.0.0\ndependencies: [{name: etcd, version: 9.0.0}]",
		"chart/requirements.yaml":      "dependencies: [{name: etcd, version: 9.0.0}]",
		"chart/values.schema.json":     `{"$schema": "x", "properties": {"etcd": {}}}`,
		"chart/templates/NOTES.txt":    "etcd is at {{ .Release.Name }}",
		"chart/.helmignore":            "etcd.bak",
		"role/meta/main.yml":           "galaxy_info: {description: runs etcd}\ndependencies: []",
		"role/meta/main.yaml":          "dependencies: [{role: etcd}]",
		"role/meta/argument_specs.yml": "argument_specs: {main: {options: {etcd_name: {}}}}",
		"requirements.yml":             "- {src: a.etcd, version: 1.0.0}",
		"galaxy.yml":                   "namespace: a\nname: etcd\nauthors: [a]",
		"ansible.cfg":                  "[defaults]\ninventory = etcd.ini",
		"kustomization.yaml":           "resources: [etcd.yaml]",
		"alerts.yaml":                  "groups:\n- rules:\n  - expr: etcd_up\n    annotations: {a: '{{ $value }}'}",
		"dashboard.json":               `{ "title": "etcd", "panels": [{"expr": "up", "legend": "{{instance}}"}]}`,
	} {
		if r := Read([]input.Artefact{{Name: name, Data: []byte(text)}}, input.Options{}); r.Unread > 0 || len(r.Findings) > 0 {
			t.Errorf("%s: %+v", name, r)
		}
	}
	checkRules(t, input.Options{}, []ruleCase{
		{"role/meta/main.yml", "dependencies: [{role: etcd, vars: {etcd_force_new_cluster: true}}]", "block FORCE-NEW"},
		{"kustomization.yaml", "kind: Kustomization\npatches: [{patch: 'value: --force-new-cluster'}]", "NOT-UNDERSTOOD"},
	})
}

func TestSystemdHasNoShell(t *testing.T) {
	const start = "[Service]\nExecStart=/usr/bin/etcd --data-dir /srv/a "
	checkRules(t, input.Options{}, []ruleCase{
		{"a.service", start + "--name m1 # first member", "2 block FLAG-UNKNOWN"},
		{"a.service", start + ">>/var/log/etcd.log 2>&1", "2 block FLAG-UNKNOWN"},
		{"a.service", start + "| logger", "2 block FLAG-UNKNOWN"},
		{"a.service", start + "&", "2 block FLAG-UNKNOWN"},
		{"a.service", start + `--name "a # b" --initial-cluster-token=a#b`, "!block, !warn"},
		{"a.service", start + "--name <name of the host> --force-new-cluster", "block FORCE-NEW, !FLAG-UNKNOWN"},
		{"a.service", start + "\\\n# a comment\n --name a", "!block, !warn"},
		{"a.service", "[Service]\nExecStart=/bin/sh -c 'etcd --data-dir /srv/a >/dev/null # a'", "!block, !warn"},
		{"a.service", start + "\nEnvironment=A=a|b;(c) # ETCD_FORCE_NEW_CLUSTER=true", "3 block FORCE-NEW"},
		{"a.service", start + "\nEnvironment=\"ETCD_NAME=a", "3 warn NOT-UNDERSTOOD"},
		{"a.conf", "[program:etcd]\ncommand=etcd --data-dir /srv/a # a comment", "!block"},
	})
}

func TestCommentInEnvironmentFile(t *testing.T) {
	const (
		unit    = "[Service]\nEnvironmentFile=/etc/etcd.env\nExecStart=/usr/bin/etcd --data-dir /srv/a"
		compose = "services:\n  a:\n    image: etcd:v3.5.30\n    env_file: [{path: etcd.env}]"
	)
	env := func(text string) input.Artefact { return input.Artefact{Name: "etcd.env", Data: []byte(text)} }
	for _, text := range []string{"ETCD_HEARTBEAT_INTERVAL=100 # ms", `ETCD_HEARTBEAT_INTERVAL="100" # ms`} {
		checkRules(t, input.Options{}, []ruleCase{
			{"etcd.service", unit, "1 block FLAG-TYPE"},
			{"a.sh", "docker run --env-file etcd.env etcd:v3.5.30", "1 block FLAG-TYPE"},
			{"compose.yaml", compose, "!FLAG-TYPE, !NOT-UNDERSTOOD"},
			{"a.sh", ". ./etcd.env\nexec etcd --data-dir /srv/a", "!FLAG-TYPE"},
		}, env(text))
		checkRules(t, input.Options{}, []ruleCase{{"etcd.env", text, "1 warn FLAG-TYPE, !block"}})
	}
	checkRules(t, input.Options{}, []ruleCase{{"etcd.service", unit, "1 warn FLAG-TYPE"}}, env("ETCD_NAME=m1 # first"))
	checkRules(t, input.Options{}, []ruleCase{{"etcd.service", unit, "!FLAG-TYPE"}}, env("ETCD_NAME=\"m1 # a\"\nOTHER=1 # b"))
}

func numbered(format string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, format, i)
	}
	return b.String()
}

func TestNoSettingIsDropped(t *testing.T) {
	short.SkipSlow(t)
	const n, want = 1500, "block FORCE-NEW"
	checkRules(t, input.Options{}, []ruleCase{
		{"a.env", numbered("ETCD_X%d=1\n", n) + "ETCD_FORCE_NEW_CLUSTER=true", want + ", 1001 warn FLAG-UNKNOWN"},
		{"a.sh", numbered("export ETCD_X%d=1\n", n) + "export ETCD_FORCE_NEW_CLUSTER=true\nexec etcd", want + ", NOT-UNDERSTOOD"},
		{"a.sh", "etcd " + numbered("--x%d=1 ", n) + "--force-new-cluster", want},
		{"a.yaml", "listen-peer-urls: http://a:2380\n" + numbered("x%d: 1\n", n) + "force-new-cluster: true", want},
		{"a.yaml", "data-dir: /srv/a\nforce-new-cluster: false\nforce-new-cluster: true", want},
		{"compose.yaml", "x-a: &a {ETCD_FORCE_NEW_CLUSTER: 'true'}\nx-b: &b {<<: *a}\n" +
			"services: {a: {image: etcd, environment: {<<: *b}}}", want},
		{"compose.override.yaml", "services: {a: {command: [serve, --force-new-cluster]}}", want + ", !DATA-"},
		{"compose.yaml", "services: {a: {build: ., command: --force-new-cluster}}", want},
		{"Dockerfile", "FROM etcd:v3.5.30\nENV ETCD_NAME=\"a", "2 warn NOT-UNDERSTOOD"},
	})
}

// TestLargeConfigFile counts allocations, which do not depend on the machine's load. Each key
// must not cost a parse of all flags, or a search for the nearest one.
func TestLargeConfigFile(t *testing.T) {
	short.SkipSlow(t)
	const keys = 16000
	for _, key := range []string{"unknown-key-%d: 1\n", "name: m%d\n"} {
		text := []byte("listen-peer-urls: http://localhost:2380\n" + numbered(key, keys))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		Read([]input.Artefact{{Name: "etcd.yaml", Data: text}}, input.Options{})
		runtime.ReadMemStats(&after)
		if each := (after.Mallocs - before.Mallocs) / keys; each > 200 {
			t.Errorf("%q: %d allocations for each key", key, each)
		}
	}
}

func TestMisspelledFeatureGate(t *testing.T) {
	for name, text := range map[string]string{
		"a.service": "[Service]\nExecStart=/bin/etcd --feature-gates=InitalCorruptCheck=true",
		"a.env":     "ETCD_FEATURE_GATES=initialcorruptcheck=true",
		"a.yaml":    "data-dir: /srv/a\nfeature-gates: InitialCorruptChek=true",
	} {
		found := Read([]input.Artefact{{Name: name, Data: []byte(text)}}, input.Options{}).Findings
		if !slices.ContainsFunc(found, func(f finding.Finding) bool {
			return f.Severity == finding.Block && strings.Contains(f.Why, "did you mean InitialCorruptCheck?")
		}) {
			t.Errorf("%s: %+v", text, found)
		}
	}
}
