package review

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/review/input"
	"theseus/internal/ops/review/model"
	"theseus/test/harness/short"
)

func TestMarksInsideScript(t *testing.T) {
	script := func(body string) string {
		return "kind: Pod\nspec:\n  containers:\n  - image: etcd:v3.5.21\n    command:\n    - sh\n    - -c\n    - |\n" + body
	}
	const start, want = "      exec etcd --force-new-cluster", "9 block FORCE-NEW, !NOT-UNDERSTOOD"
	var cases []ruleCase
	for _, marks := range [][2]string{
		{"{{- if .A }}", "{{ end -}}"}, {"{{ if .A -}}", "{{- end }}"}, {"{% if a %}", "{% endif %}"},
		{"{%- for a in b %}", "{%- endfor %}"}, {"{{- /* a */}}", "{{- /* b */}}"}, {"<% if a -%>", "<% end -%>"},
	} {
		for _, indent := range []string{"", "      ", "            "} {
			open, end := indent+marks[0], indent+marks[1]
			cases = append(cases,
				ruleCase{"a.yaml.tpl", script(start + " \\\n" + open + "\n        --log-level debug \\\n" + end + "\n        --name a\n"), want},
				ruleCase{"a.yaml.tpl", script(open + "\n" + end + "\n" + start + "\n"), "11 block FORCE-NEW, !NOT-UNDERSTOOD"},
			)
		}
	}
	checkRules(t, input.Options{}, append(cases,
		ruleCase{"a.yaml", script(start + " \\\n{{ include \"flags\" . | indent 8 }}\n"), "9 block FORCE-NEW"},
		ruleCase{"a.yaml", script(start + "\n{{- if .A }} --log-level debug{{ end }}\n"), want},
	))
}

func TestOpenValueNeverBlocks(t *testing.T) {
	short.SkipSlow(t)
	names := slices.Concat(slices.Collect(maps.Keys(setting.History())), slices.Collect(maps.Keys(model.Defaults())))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if setting.History()[name].Kind == "group" {
			continue
		}
		for _, from := range []version.Version{{}, version.V(3, 3, 27)} {
			checkRules(t, input.Options{From: from}, []ruleCase{
				{"a.service.j2", fmt.Sprintf("[Service]\nExecStart=/bin/etcd --data-dir=/srv/a --%s={{ x }}", name), "!block"},
				{"a.env.j2", setting.VariableOf(name) + "={{ x }}", "!block"},
				{"a.yaml.j2", fmt.Sprintf("listen-client-urls: {{ y }}\ndata-dir: /srv/a\n%s: {{ x }}", name), "!block"},
			})
		}
	}
	checkRules(t, input.Options{}, []ruleCase{
		{"a.env.j2", "ETCD_FORCE_NEW_CLUSTER={{ force }}", "1 warn FORCE-NEW"},
		{"a.env", "ETCD_FORCE_NEW_CLUSTER=${FORCE}", "1 warn FORCE-NEW"},
		{"a.service.j2", "[Service]\nEnvironment=ETCD_NAME={{ a }}\nExecStart=/bin/etcd --name a", "warn FLAG-TWICE"},
		{"a.service.j2", "[Service]\nExecStart=/bin/etcd --name {{ a }} --force-new-cluster", "block FORCE-NEW"},
		{"a.yml", "- hosts: etcd\n  tasks:\n  - service: name=etcd state=restarted\n    throttle: '{{ n }}'",
			"warn PARALLEL, !block"},
		{"a.yml", "- hosts: etcd\n  tasks:\n  - service: name=etcd state=restarted\n    run_once: '{{ once }}'",
			"warn PARALLEL, !block"},
		{"a.yml", "- hosts: etcd\n  throttle: '{{ n }}'\n  tasks:\n  - service: name=etcd state=restarted",
			"warn PARALLEL, !block"},
		{"a.yml", "- hosts: etcd\n  serial: '{{ n }}'\n  tasks:\n  - service: name=etcd state=restarted", "warn PARALLEL, !block"},
	})
}

func TestOpenConditionNeverBlocks(t *testing.T) {
	const unit = "[Service]\nExecStart=/bin/etcd --data-dir=/srv/a "
	cases := []ruleCase{
		{"a.service.j2", unit + "{% if on %}--force-new-cluster{% endif %}", "FORCE-NEW"},
		{"a.service.j2", unit + "\\\n{% if on %}\n --force-new-cluster \\\n{% endif %}\n --name a", "FORCE-NEW"},
		{"a.service.j2", unit + "--force-new-cluster={% if on %}true{% else %}false{% endif %}", "FORCE-NEW"},
		{"a.service.j2", unit + "{% if on %}--name a{% endif %}\nEnvironment=ETCD_NAME=b", "FLAG-TWICE"},
		{"a.yaml.j2", "data-dir: /srv/a\n{% if on %}\nforce-new-cluster: true\n{% endif %}", "FORCE-NEW"},
		{"a.sh.j2", "{% if on %}\nrm -rf /var/lib/etcd\n{% endif %}", "DATA-REMOVED"},
		{"a.yaml", pod("image: etcd:v3.5.30\nargs: [--data-dir=/d]\nvolumeMounts: [{name: d, mountPath: /d}]") +
			"  volumes:\n  - name: d\n{{- if .Values.on }}\n    emptyDir: {}\n{{- end }}", "DATA-UNMOUNTED"},
	}
	for _, c := range cases {
		checkRules(t, input.Options{}, []ruleCase{{c.name, c.text, "!block, warn " + c.want}})
		checkRules(t, input.Options{Values: map[string]any{"on": true}}, []ruleCase{{c.name, c.text, "block " + c.want}})
		checkRules(t, input.Options{Values: map[string]any{"on": false}}, []ruleCase{{c.name, c.text, "!" + c.want}})
		if Read([]input.Artefact{{Name: c.name, Data: []byte(c.text)}}, input.Options{}).Unread == 0 {
			t.Errorf("%s\ncounts as analyzed", c.text)
		}
	}
	checkRules(t, input.Options{}, []ruleCase{
		{"a.service.j2", unit + "--force-new-cluster {% if on %}--enable-pprof=true{% endif %}", "block FORCE-NEW"},
	})
}

func TestOpenLinesNeverBlock(t *testing.T) {
	container := "image: etcd:v3.5.30\nargs:\n- --data-dir=/d\n- --listen-peer-urls=https://0.0.0.0:2380\n"
	open := "{{- toYaml .Values.extraArgs | nindent 4 }}\nvolumeMounts:\n{{- toYaml .Values.mounts | nindent 4 }}"
	checkRules(t, input.Options{}, []ruleCase{
		{"a.yaml", pod(container + open), "!block, warn DATA-UNMOUNTED, TEMPLATE"},
		{"a.yaml", pod(container + "resources:\n{{- toYaml .Values.resources | nindent 6 }}"),
			"block DATA-UNMOUNTED, block TLS-MISSING"},
	})
}
