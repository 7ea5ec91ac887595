package kube

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"sigs.k8s.io/yaml"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

// TestStatefulSetSample upgrades the shipped StatefulSet and rolls it back, also as 0.2.0 shipped
// it, without a command.
func TestStatefulSetSample(t *testing.T) {
	docs := strings.Split(hosttest.Sample(t, "kubernetes/statefulset.yaml"), "\n---\n")
	for _, c := range []struct {
		command bool
		from    executor.Program
		want    string
	}{{true, oldImage, ""}, {true, executor.Program{Image: "theseus:0.1"}, ""}, {false, executor.Program{Image: "theseus:0.1"}, ""}, {false, oldImage, "has no command"}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, k := t.Context(), newKubernetes(t)
			k.images["theseus:0.1"] = k.images[newImage.Image]
			k.set, k.pods, k.starts = object{}, map[string]object{}, map[string]int{}
			must(t, yaml.Unmarshal([]byte(docs[len(docs)-1]), &k.set))
			k.set["spec"].(object)["updateStrategy"] = object{"type": "RollingUpdate"} // the API server's default
			member := at(k.set, "spec", "template", "spec", "containers", 0).(object)
			if member["image"] = c.from.Image; !c.command {
				delete(member, "command")
			} else if member["command"] == nil {
				t.Fatal("the sample has no command")
			}
			k.work()
			for _, p := range []executor.Program{newImage, c.from} {
				for i := range 3 {
					pod := fmt.Sprint("theseus-", i)
					x := k.member(pod)
					if _, err := x.Stage(ctx, p); (err == nil) != (c.want == "") || !strings.Contains(hosttest.ErrorText(err), c.want) {
						t.Fatalf("%+v: Stage: %v", c, err)
					}
					if c.want != "" {
						return
					}
					must(t, hosttest.Move(ctx, x, p))
					if st := hosttest.Inspect(t, x); !st.Running || st.Program != p || st.Env["ETCD_NAME"] != pod {
						t.Fatalf("%+v: State: %+v", c, st)
					}
				}
			}
		})
	}
}
