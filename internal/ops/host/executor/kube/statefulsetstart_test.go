package kube

import (
	"reflect"
	"testing"
	"testing/synctest"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestStatefulSetCheckStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, k := t.Context(), newKubernetes(t)
		x := k.member("etcd-1")
		must(t, x.CheckStart(ctx, executor.Program{}))
		must(t, x.CheckStart(ctx, newImage))
		hosttest.Refused(t, x.CheckStart(ctx, executor.Program{Image: "gone:1"}), executor.ProgramMissing, "ImagePullBackOff")
		k.want("RollingUpdate", "1 etcd:3.5", "1 etcd:3.5", "1 etcd:3.5")

		must(t, hosttest.Move(ctx, x, newImage))
		member := at(k.set, "spec", "template", "spec", "containers", 0).(object)
		member["args"] = append(member["args"].([]any), "--audit-log=a")
		hosttest.Refused(t, x.CheckStart(ctx, oldImage), executor.SettingRejected, "--audit-log")
		if len(k.pods) != 3 {
			t.Errorf("a pod was left: %v", k.pods)
		}
	})
}

func TestStatefulSetOrderedReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, k := t.Context(), newKubernetes(t)
		at(k.pods["etcd-1"], "status").(object)["conditions"] = []any{object{"type": "Ready", "status": "False"}}
		must(t, k.member("etcd-0").CheckStart(ctx, newImage))
		x := k.member("etcd-2")
		hosttest.Refused(t, x.CheckStart(ctx, newImage), executor.SupervisorFailed, "etcd-1 is not Ready")
		hosttest.Refused(t, x.Stop(ctx), executor.SupervisorFailed, "etcd-1 is not Ready")
		k.want("RollingUpdate", "1 etcd:3.5", "1 etcd:3.5", "1 etcd:3.5")
		k.set["spec"].(object)["podManagementPolicy"] = "Parallel"
		must(t, x.Stop(ctx))
	})
}

func TestStatefulSetStartWithoutAKubelet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKubernetes(t)
		k.set["spec"].(object)["updateStrategy"] = object{"type": "OnDelete"}
		k.pods["etcd-1"]["status"] = object{}
		at(k.pods["etcd-1"], "spec").(object)["nodeName"] = "n1"
		hosttest.Refused(t, k.member("etcd-1").Start(t.Context()), executor.SupervisorFailed, "kubelet of node n1")
	})
}

func TestStatefulSetGivesItsFieldsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKubernetes(t)
		helm := []any{object{"manager": "helm"}}
		k.set["metadata"].(object)["managedFields"] = helm
		for _, pod := range []string{"etcd-0", "etcd-1", "etcd-2"} {
			must(t, hosttest.Move(t.Context(), k.member(pod), newImage))
		}
		if got := at(k.set, "metadata", "managedFields"); !reflect.DeepEqual(got, helm) {
			t.Errorf("the field managers are %v", got)
		}
	})
}

func TestMayBePod(t *testing.T) {
	for name, want := range map[string]bool{
		"theseus-0.theseus-peer": true, "vc-etcd-1.vc-etcd-headless.team": true, "etcd-0": false, "db.example.com": false,
	} {
		if _, got := MayBePod(name); got != want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
