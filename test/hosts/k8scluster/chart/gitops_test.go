package chart

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/hosts/k8scluster"
)

func TestOtherWaysToInstall(t *testing.T) {
	c := k8scluster.Shared(t)
	for _, s := range []step{{"kustomize", kustomize}, {"no hooks", withoutHooks}, {"subchart", enableLater}, {"from 0.4.0", upgradeRelease}} {
		t.Run(s.name, func(t *testing.T) { s.run(t, newRelease(t, c, "theseus")) })
	}
}

func (r *release) wantCompaction(t *testing.T, enabled int) {
	t.Helper()
	var metrics string
	r.c.Await(t, "the metrics", func() (err error) { // DNS may still have the address of an earlier pod
		_, metrics, err = r.get(t.Context(), r.host(0), "/metrics")
		return err
	})
	if want := fmt.Sprint("\ntheseus_server_auto_compaction_enabled ", enabled); !strings.Contains(metrics, want) {
		t.Errorf("the metrics lack %q", want)
	}
}

// apiValues returns a file of values with which the members reach the API server. The node has no kube-proxy, so the
// address of its Service leads nowhere.
func (r *release) apiValues(t *testing.T) string {
	return write(t, r.dir, "api.yaml", fmt.Sprintf(`extraEnvVars:
  - {name: KUBERNETES_SERVICE_HOST, value: %q}
  - {name: KUBERNETES_SERVICE_PORT, value: "6443"}`, r.c.Nodes[0].Address))
}

const addPullSecret = `kubectl patch serviceaccount default -p '{"imagePullSecrets": [{"name": "registry"}]}'`

func (r *release) wantPullSecret(t *testing.T) {
	t.Helper()
	if got := r.sh(t, "kubectl get pod theseus-0 -o jsonpath={.spec.imagePullSecrets[*].name}"); got != "registry" {
		t.Errorf("the pod has the pull secrets %q, want that of the default account", got)
	}
}

func kustomize(t *testing.T, r *release) {
	r.sh(t, addPullSecret)
	write(t, r.dir, "kustomization.yaml", "resources: [all.yaml]")
	for _, replicas := range []int{3, 3, 1, 3} {
		r.sh(t, fmt.Sprintf("helm template theseus %s -f %s --set replicas=%d,%s >all.yaml",
			chartPath, r.apiValues(t), replicas, r.values()))
		r.sh(t, "kubectl apply -k .; kubectl rollout status statefulset/theseus --timeout 5m")
		r.verify(t, replicas)
		r.wantCompaction(t, 1)
		r.wantPullSecret(t)
		r.await(t, "kubectl get configmap theseus-state -o jsonpath={.data}", "existing")
	}
	r.whileStopped(t, "mv data lost", 0, 1, 2)
	r.blocked(t, "may only join an existing cluster", 0, 1, 2)
}

// enableLater also has a quota that demands limits.
func enableLater(t *testing.T, r *release) {
	r.sh(t, "kubectl create quota q --hard limits.memory=8Gi; mkdir -p parent/charts; cp -r "+chartPath+" parent/charts")
	write(t, r.dir, "parent/Chart.yaml", `{apiVersion: v2, name: parent, version: 1.0.0,
  dependencies: [{name: theseus, version: "*", condition: theseus.enabled}]}`)
	upgrade := func(values string) string {
		values += ",resources.limits.memory=256Mi," + r.values()
		return "helm upgrade --install theseus ./parent --wait --set theseus." + strings.ReplaceAll(values, ",", ",theseus.")
	}
	r.sh(t, upgrade("enabled=false"))
	r.sh(t, upgrade("enabled=true"))
	r.refused(t, upgrade("enabled=true,hooks.beforeUpgrade=false,replicas=1"), "could cost the quorum")
	r.verify(t, 3)
	r.wantCompaction(t, 1)
}

// upgradeRelease starts from the chart of release 0.4.0, with this tree's image.
func upgradeRelease(t *testing.T, r *release) {
	r.sh(t, "helm install theseus '"+releasedChart(t, version.Version{Minor: 4})+"' --wait --set "+r.values())
	before := r.verify(t, 3)
	r.underLoad(t, func() { r.sh(t, "helm upgrade theseus "+chartPath+" --reuse-values --wait") })
	if after := r.verify(t, 3); !maps.Equal(before, after) {
		t.Errorf("the members were %v, and are %v", before, after)
	}
	r.wantCompaction(t, 0)
}
