package chart

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The objects that the chart looks up.
const (
	sets     = "/apis/apps/v1/namespaces/prod/statefulsets"
	setPath  = sets + "/theseus"
	state    = "/api/v1/namespaces/prod/configmaps/theseus-state"
	guard    = "/api/v1/namespaces/prod/configmaps/theseus-guard"
	created  = "/api/v1/namespaces/prod/configmaps/theseus-created"
	policies = "/apis/networking.k8s.io/v1/namespaces/prod/networkpolicies"
	oldClaim = "/api/v1/namespaces/prod/persistentvolumeclaims/data-theseus-1"
)

// objects are the fields of JSON objects, by their paths.
type objects map[string]string

// connected returns the flags with which Helm looks up objects in a stand-in for the API server.
func connected(t *testing.T, all objects) []string {
	resource := func(kind string) string {
		return fmt.Sprintf(`{"name": "%ss", "kind": %q, "namespaced": true}`, strings.ToLower(kind), kind)
	}
	const resources = `"kind": "APIResourceList", "resources": `
	all["/api/v1"] = resources + "[" + resource("ConfigMap") + "," + resource("PersistentVolumeClaim") + "]"
	all["/apis/apps/v1"] = resources + "[" + resource("StatefulSet") + "]"
	all["/apis/networking.k8s.io/v1"] = resources + `[{"name": "networkpolicies", "kind": "NetworkPolicy", "namespaced": true}]`
	all[sets] = `"kind": "StatefulSetList", "items": []`
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if all[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"apiVersion": "v1", %s}`, all[r.URL.Path])
	}))
	t.Cleanup(api.Close)
	return []string{"--dry-run=server", "--kube-apiserver", api.URL}
}

func TestWithHelm(t *testing.T) {
	const (
		set       = `"kind": "StatefulSet", "spec": {"replicas": 3, "template": {"spec": {"containers": []}}}`
		exists    = `"kind": "ConfigMap", "data": {"ETCD_INITIAL_CLUSTER_STATE": "existing"`
		retention = `THESEUS_DEFAULT_RETENTION: "1h"`
	)
	for name, c := range map[string]struct {
		objects      objects
		values       string
		want, absent []string
	}{
		"new, also as a subchart": {
			objects{}, "resources.limits.memory=256Mi",
			[]string{retention, "hook: pre-rollback\n", "post-upgrade\n    helm.sh/hook-delete-policy",
				"memory: 256Mi\n            requests:\n              cpu: 10m"},
			[]string{"pre-upgrade", "kind: Role", `serviceAccountName: "theseus"`, "Token: true"},
		},
		"new on old volumes": {
			objects{oldClaim: `"kind": "PersistentVolumeClaim"`}, "hooks.resources.limits.cpu=7",
			[]string{"cpu: 7"}, []string{retention},
		},
		"upgrade from 0.4.0 with its values": {
			objects{setPath: set, state: exists + "}"},
			"service=null,networkPolicy=null,serviceAccount=null,rbac=null,commonLabels=null,podLabels=null," +
				"extraEnvVars=null,extraVolumes=null,hooks.resources=null,backup.podLabels=null,backup.enabled=true",
			[]string{"pre-upgrade,pre-rollback"}, []string{retention, "kind: Role"},
		},
		"upgrade": {
			objects{setPath: set, state: exists + `, "THESEUS_DEFAULT_RETENTION": "1h"}`}, "replicas=1",
			[]string{"data:\n  " + retention}, nil,
		},
		"scale-down without the hook": {
			objects{setPath: set}, "replicas=1,hooks.beforeUpgrade=false,rbac.create=true",
			[]string{"could cost the quorum"}, []string{"kind:"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			out, _ := template(t, append(connected(t, c.objects), "--set", c.values)...) // an error has the wrong text
			expect(t, out, c.want, c.absent)
		})
	}
}
