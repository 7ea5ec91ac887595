package kube

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func TestWithSettings(t *testing.T) {
	const head = "kind: Pod\nmetadata: {name: etcd}\nspec:\n  containers:\n  - name: etcd\n    image: etcd\n"
	for _, c := range []struct{ name, container, want string }{
		{
			"command", "    command:\n    - etcd\n    - --max-wals=1 # few\n    - --cors=a\n",
			"    command:\n    - etcd\n    - --max-wals=2 # few\n    - --logger=zap\n",
		},
		{
			"command and args", "    command: [etcd, --cors, a]\n    args: [--max-wals, \"1\"]\n",
			"    command: [etcd]\n    args: [--max-wals, \"2\", \"--logger=zap\"]\n",
		},
		{
			"variables",
			"    env:\n    - name: ETCD_CORS\n      value: a\n    - name: ETCD_MAX_WALS\n      value: \"1\"\n",
			"    env:\n    - name: ETCD_MAX_WALS\n      value: \"2\"\n    - {\"name\": \"ETCD_LOGGER\", \"value\": \"zap\"}\n",
		},
		{"a reference", "    command: [etcd, \"--max-wals=$(N)\"]\n    env: [{name: \"N\", value: \"1\"}]\n", ""},
		{"a shell", "    command: [sh, -c, exec etcd --max-wals=1]\n", ""},
	} {
		m, err := parseManifest([]byte(head + c.container))
		must(t, err)
		e := &executor.Edit{Edits: setting.Read(m.memberArgs(), m.env).Edits([]setting.Change{
			{Flag: "max-wals", Value: "2"}, {Flag: "cors", Unset: true}, {Flag: "logger", Value: "zap"},
		})}
		got, err := manifestForm(nil).Rewrite(e, "it", []byte(head+c.container))
		if (err != nil) != (c.want == "") || (err == nil && string(got) != head+c.want) {
			t.Errorf("%s: %v\n%s", c.name, err, got)
		}
	}
}

func TestStaticPodEdit(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	text := strings.NewReplacer("CLIENT", hosttest.FreeURL(t), "PEER", hosttest.FreeURL(t),
		"DATA", filepath.Join(dir, "data")).Replace(podText)
	_, x := startKubelet(t, dir, executor.Spec{}, text,
		map[string]string{"registry.example/etcd:3.4": cluster.Peer(t, "3.4", "etcd")})
	hosttest.WaitFor(t, "the first start", func() bool { return hosttest.Inspect(t, x).Running })
	hosttest.EditAndReverse(t, x, []setting.Change{{Flag: "snapshot-count", Value: "77"}}, func(edited bool) {
		want := text
		if edited {
			want = strings.Replace(text, "    image:  ", "    - --snapshot-count=77\n    image:  ", 1)
			hosttest.WaitFor(t, "the new value in the member's log", func() bool {
				lines, _ := x.Logs(t.Context(), 100)
				return strings.Contains(strings.Join(lines, "\n")+"\n", "snapshot count = 77\n")
			})
		}
		if got, err := os.ReadFile(x.manifest); err != nil || string(got) != want {
			t.Errorf("the manifest is (%v)\n%s", err, got)
		}
	})
}

func TestStatefulSetIsNotEdited(t *testing.T) {
	x, err := NewStatefulSet(executor.Spec{Namespace: "db", Pod: "etcd-0"})
	must(t, err)
	_, err = x.PlanEdit(t.Context(), []setting.Change{{Flag: "max-wals", Value: "2"}})
	if not, ok := errors.AsType[*executor.NotEditable](err); !ok || !strings.Contains(not.Next.String(),
		"-n db edit statefulset etcd") {
		t.Errorf("got %#v", err)
	}
}

func TestManifestTakesAnyValue(t *testing.T) {
	for _, container := range []string{
		"command:\n    - etcd\n    - >-\n      --initial-cluster-token=t\n",
		"command: [nice, -n, '1', etcd]\n    args: [--initial-cluster-token, 't']",
		hosttest.ForeignComment + "\n    command: [etcd, --initial-cluster-token=t] " + hosttest.ForeignComment,
		"env:\n    - name: ETCD_INITIAL_CLUSTER_TOKEN\n      value: t\n",
	} {
		text := podHead + "  - name: etcd\n    image: etcd\n    " + container
		hosttest.CheckForm(t, manifestForm(nil), []byte(text), bytes.Clone, nil)
	}
}

func TestManifestComesBack(t *testing.T) {
	hosttest.CheckThereAndBack(t, manifestForm(nil), func(r *rand.Rand, all []hosttest.Written) []byte {
		n := 1 + r.IntN(len(all)-1)
		return []byte(podHead + "  - name: etcd\n    command:\n    - etcd\n" +
			hosttest.Spelled(r, all[:n], "    - --FLAG=VALUE\n", "    # above\n    - '--FLAG=VALUE' # beside\n") +
			"    image: etcd:release-4\n    env:\n" +
			hosttest.Spelled(r, all[n:], "    - name: VARIABLE\n      value: 'VALUE'\n", "    - {name: VARIABLE, value: \"VALUE\"}\n"))
	})
}
