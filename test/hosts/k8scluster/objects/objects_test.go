package objects

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/output/kubeobject"
	"theseus/internal/statemachine/space"
	"theseus/test/harness/cluster"
)

// keys are the keys below the root, by kubectl's names for their objects.
var keys = map[string]string{
	"deployment/web": "deployments/shop/web", "pod/web": "pods/shop/web", "statefulset/web": "statefulsets/shop/web",
	"pvc/web": "persistentvolumeclaims/shop/web", "daemonset/web": "daemonsets/shop/web", "job/web": "jobs/shop/web",
	"cronjob/web": "cronjobs/shop/web", "service/web": "services/specs/shop/web", "configmap/web": "configmaps/shop/web",
	"event/web": "events/shop/web", "lease/web": "leases/shop/web", "hpa/web": "horizontalpodautoscalers/shop/web",
	"ingress/web": "ingress/shop/web", "node/n1": "minions/n1", "namespace/shop": "namespaces/shop",
	"clusterrole/admin": "clusterroles/admin", "flowschema/exempt": "flowschemas/exempt",
	"widget/web": "example.com/widgets/shop/web", "region/north": "example.com/regions/north",
	"apiservice/v1.apps":      "apiregistration.k8s.io/apiservices/v1.apps",
	"crd/widgets.example.com": "apiextensions.k8s.io/customresourcedefinitions/widgets.example.com",
	"crd/regions.example.com": "apiextensions.k8s.io/customresourcedefinitions/regions.example.com",
}

func TestStoredObjects(t *testing.T) {
	p := boot(t)
	t.Run("decode equals kubectl get", p.testDecode)
	t.Run("space by namespace", p.testSpace)
	t.Run("deleted objects come back", p.testManifest)
}

func (p *plane) testDecode(t *testing.T) {
	for name, key := range keys {
		want := "---\n# " + root + key + "\n" + p.kubectl(t, "", "get", name, "-o", "yaml")
		if diff := cmp.Diff(want, p.theseus(t, "ctl", p.endpointFlag, "get", root+key, "--decode")); diff != "" {
			t.Errorf("%s (-kubectl +theseus):\n%s", name, diff)
		}
	}
	all, err := run(t, "", p.program, "ctl", p.endpointFlag, "get", "--prefix", root, "--decode")
	for _, want := range []string{`secrets/shop/web is encrypted by the API server (provider "aescbc", key "key1")`, " 1 of "} {
		if !strings.Contains(fmt.Sprint(err), want) || strings.Contains(all, "# unknown") {
			t.Errorf("all but the Secret should be decoded in full: %v", err)
		}
	}
}

// testSpace compares the namespaces that the report reads from keys with those in the objects.
func (p *plane) testSpace(t *testing.T) {
	var report struct{ Space space.Report }
	must(t, json.Unmarshal([]byte(p.theseus(t, "explain", p.endpointFlag, "--space", "-o=json")), &report))
	got := map[string]int64{}
	for _, row := range report.Space.Namespaces {
		got[row.Name] = row.Keys
	}
	all, err := p.store.Client().Get(t.Context(), root, clientv3.WithPrefix(), clientv3.WithRev(report.Space.Revision))
	must(t, err)
	want := map[string]int64{"shop": 1} // the encrypted Secret
	for _, kv := range all.Kvs {
		title := kubeobject.Title(kv.Value)
		if namespace, _, found := strings.Cut(title[strings.LastIndex(title, " ")+1:], "/"); found {
			want[namespace]++
		} else if title != "" {
			want[space.ClusterScoped]++
		}
	}
	if !report.Space.Exact || !maps.Equal(got, want) {
		t.Errorf("got %v, want %v; exact: %v", got, want, report.Space.Exact)
	}
}

func (p *plane) testManifest(t *testing.T) {
	const content = "-o=jsonpath={.spec} {.data} {.metadata.finalizers} {.metadata.deletionTimestamp}"
	names := []string{"deployment/web", "service/web", "pod/web", "configmap/web", "crd/widgets.example.com", "widget/web"}
	p.kubectl(t, "", "scale", "deployment/web", "--replicas=7")
	want := map[string]string{}
	for _, name := range names {
		want[name] = p.kubectl(t, "", "get", name, content)
	}
	// The Deployment's last value has a deletionTimestamp and a finalizer. The patch is the garbage collector's part.
	p.kubectl(t, "", "delete", "deployment/web", "--cascade=foreground", "--wait=false")
	p.kubectl(t, "", "patch", "deployment/web", "--type=merge", `-p={"metadata":{"finalizers":null}}`)
	p.kubectl(t, "", "delete", "service/web", "pod/web", "configmap/web", "job/web", "crd/widgets.example.com")
	p.age(t)

	for _, name := range append(names, "job/web") {
		manifest := p.theseus(t, "backup", "get", root+keys[name], p.archiveFlag, "--manifest")
		if out := p.kubectl(t, manifest, "create", "-f", "-"); !strings.HasSuffix(out, " created\n") {
			t.Errorf("%s: %s", name, out)
		}
		if strings.HasPrefix(name, "crd/") {
			p.kubectl(t, "", "wait", "--for=jsonpath={.status.conditions[1].status}=True", name)
		}
		p.kubectl(t, manifest, "apply", "-f", "-") // the object can be applied afterwards
	}
	for _, name := range names {
		if got := p.kubectl(t, "", "get", name, content); got != want[name] {
			t.Errorf("%s came back as\n%s\nand was\n%s", name, got, want[name])
		}
	}
}

// age does what an hour would: afterwards neither the member nor the newest full backup has the deleted objects.
func (p *plane) age(t *testing.T) {
	c := p.store.Client()
	put, err := c.Put(t.Context(), "later", "1")
	must(t, err)
	must(t, cluster.Eventually(t, func(context.Context) error {
		_, err := run(t, "", p.program, "backup", "get", "later", p.archiveFlag)
		return err
	}))
	_, err = c.Compact(t.Context(), put.Header.Revision, clientv3.WithCompactPhysical())
	must(t, err)
	p.theseus(t, "backup", "take", p.endpointFlag, p.archiveFlag, "--cluster=c")
}
