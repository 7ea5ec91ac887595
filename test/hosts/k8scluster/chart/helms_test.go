package chart

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

// TestHelmVersions follows the guard against an empty start under Helm 3, which patches objects, and under Helm 4,
// which applies them on the server. One member is enough for that.
func TestHelmVersions(t *testing.T) {
	c := k8scluster.Shared(t)
	for _, major := range []int{3, 4} {
		t.Run(fmt.Sprint("Helm ", major), func(t *testing.T) {
			t.Run("new", func(t *testing.T) {
				r := newRelease(t, c, "theseus")
				r.useHelm(t, major)
				newAndAgain(t, r)
			})
			for _, from := range chartReleases(t) {
				t.Run("from "+from.String(), func(t *testing.T) {
					r := newRelease(t, c, "theseus")
					r.useHelm(t, major)
					upgradeAndRollBack(t, r, from)
				})
			}
		})
	}
}

// postRender passes Helm's output through Kustomize, as Flux does. Helm 3 takes it for a program, and Helm 4 for a plugin.
const postRender = " --post-renderer kustomize"

// useHelm selects the user's Helm, and prepares it for postRender.
func (r *release) useHelm(t *testing.T, major int) {
	r.sh(t, "mkdir -p bin plugins/kustomize")
	write(t, r.dir, "kustomization.yaml", "resources: [all.yaml]")
	script := write(t, r.dir, "bin/kustomize", "#!/bin/sh\ncat >all.yaml && kubectl kustomize\n")
	must(t, os.Chmod(script, 0o700))
	if major == 3 {
		return
	}
	if os.Getenv("HELM4") == "" {
		cluster.Missing(t, "this test needs the path of Helm 4 in HELM4: run `make long AREA=kubernetes-helm`")
	}
	must(t, os.Symlink(os.Getenv("HELM4"), filepath.Join(r.dir, "bin/helm")))
	write(t, r.dir, "plugins/kustomize/plugin.yaml", `{apiVersion: v1, type: postrenderer/v1, name: kustomize,
  version: 1.0.0, runtime: subprocess, runtimeConfig: {platformCommand: [{command: kustomize}]}}`)
}

// wantGuard takes the data of the only member away, checks that it starts no empty cluster, and puts the data back.
func (r *release) wantGuard(t *testing.T) {
	t.Helper()
	r.whileStopped(t, "mv data lost", 0)
	r.blocked(t, "may only join an existing cluster", 0)
	r.whileStopped(t, "rm -rf data; mv lost data", 0)
	r.await(t, r.statusCommand(0, "ready"), "true")
}

func newAndAgain(t *testing.T, r *release) {
	install := "helm install theseus " + chartPath + postRender + " --wait --set replicas=1," + r.values()
	const uid = "kubectl get pod theseus-0 -o jsonpath={.metadata.uid}"
	r.sh(t, install)
	before := r.sh(t, uid)
	r.sh(t, r.upgrade("service.labels.a=b")+postRender)
	r.sh(t, "helm rollback theseus --wait")
	if r.sh(t, uid) != before {
		t.Error("a change of the Service has restarted the member")
	}
	r.wantGuard(t)

	// The record that the first installation has left must not block a new cluster.
	r.sh(t, "helm uninstall theseus --wait; kubectl delete pvc data-theseus-0")
	r.sh(t, install)
	r.wantCompaction(t, 1)
	r.wantGuard(t)
}

func withoutHooks(t *testing.T, r *release) {
	r.sh(t, "helm install theseus "+chartPath+" --no-hooks --wait -f "+r.apiValues(t)+" --set rbac.create=true,replicas=1,"+r.values())
	r.await(t, "kubectl get configmap theseus-state -o jsonpath={.data}", "existing")
	r.wantGuard(t)
}

// upgradeAndRollBack starts from the chart of a release, with this tree's image.
func upgradeAndRollBack(t *testing.T, r *release, from version.Version) {
	r.sh(t, addPullSecret)
	r.sh(t, "helm install theseus '"+releasedChart(t, from)+"' --wait --set replicas=1,"+r.values())
	before := r.verify(t, 1)
	for _, change := range []string{
		"helm upgrade theseus " + chartPath + postRender + " --reuse-values --wait -f " + r.apiValues(t),
		"helm rollback theseus --wait",
	} {
		for line := range strings.Lines(r.sh(t, change)) {
			if strings.HasPrefix(line, "  kubectl ") { // the chart's notes ask for it
				r.sh(t, line)
			}
		}
		r.wantPullSecret(t)
		r.wantGuard(t)
		if after := r.verify(t, 1); !maps.Equal(before, after) {
			t.Errorf("the members were %v, and are %v", before, after)
		}
	}
}
