package kube

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"theseus/internal/ops/host/bitnami"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

var chartImage = executor.Program{Image: "docker.io/bitnamilegacy/etcd:3.5.21"}

// newChart returns a StatefulSet whose container is like that of Bitnami's chart, after edit.
func newChart(t *testing.T, edit func(member object)) *kubernetes {
	k := newKubernetes(t)
	k.images[chartImage.Image] = "etcd Version: 3.5.21\n"
	member := object{
		"name": "etcd", "image": chartImage.Image,
		"env": []any{
			object{"name": "ETCD_ON_K8S", "value": "yes"}, object{"name": "ETCD_DATA_DIR", "value": "/bitnami/etcd/data"},
			object{"name": "ETCD_ROOT_PASSWORD", "valueFrom": object{"secretKeyRef": object{}}},
		},
		"readinessProbe": object{"exec": object{"command": []any{bitnami.ScriptDir + "/healthcheck.sh"}}},
		"volumeMounts":   []any{object{"name": "data", "mountPath": "/bitnami/etcd"}},
	}
	edit(member)
	at(k.set, "spec", "template", "spec").(object)["containers"] = []any{member}
	clear(k.pods)
	clear(k.starts)
	k.work()
	return k
}

func TestStatefulSetOfBitnamisChart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newChart(t, func(c object) {
			c["env"] = append(c["env"].([]any), object{"name": "ETCD_DISASTER_RECOVERY", "value": "yes"})
		})
		err := k.member("etcd-0").ForRepair(executor.AllMembers).Stop(t.Context())
		if !strings.Contains(hosttest.ErrorText(err), "-n prod set env statefulset/etcd ETCD_DISASTER_RECOVERY=no") {
			t.Errorf("a stop of all members: %v", err)
		}
		for start, image := range []executor.Program{newImage, chartImage} {
			for _, pod := range []string{"etcd-0", "etcd-1", "etcd-2"} {
				x := k.member(pod)
				_, err := x.Stage(t.Context(), image)
				must(t, err)
				must(t, x.CheckStart(t.Context(), image))
				must(t, hosttest.Move(t.Context(), x, image))
			}
			want := fmt.Sprint(start+2, " ", image)
			k.want("RollingUpdate", want, want, want)
		}
		for want, edit := range map[string]func(object){
			"removeMemberOnContainerTermination": func(c object) {
				c["lifecycle"] = object{"preStop": object{"exec": object{"command": []any{bitnami.ScriptDir + "/prestop.sh"}}}}
			},
			"not on a volume": func(c object) { c["volumeMounts"] = nil },
		} {
			_, err := newChart(t, edit).member("etcd-0").Stage(t.Context(), newImage)
			if !strings.Contains(hosttest.ErrorText(err), want) {
				t.Errorf("%v, want %q", err, want)
			}
		}
	})
}

// Bitnami's chart keeps nothing outside the volumes, so its pods would start an empty cluster after the loss of all.
func TestUpgradeRecordsTheClusterOfBitnamisChart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newChart(t, func(object) {})
		move := func(pod string, image executor.Program, want string) {
			t.Helper()
			x := k.member(pod)
			must(t, hosttest.Move(t.Context(), x, image))
			st, err := x.Inspect(t.Context())
			must(t, err)
			if got := st.Env[bitnami.ClusterState]; got != want {
				t.Errorf("%s with %s has the cluster state %q, want %q", pod, image, got, want)
			}
		}
		move("etcd-0", newImage, "existing")
		move("etcd-0", chartImage, "")
		k.want("RollingUpdate", fmt.Sprint("3 ", chartImage), fmt.Sprint("1 ", chartImage), fmt.Sprint("1 ", chartImage))
		for _, pod := range []string{"etcd-0", "etcd-1", "etcd-2"} {
			move(pod, newImage, "existing")
		}
	})
}
