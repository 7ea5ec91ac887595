package kube

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

var (
	oldImage = executor.Program{Image: "etcd:3.5"}
	newImage = executor.Program{Image: "theseus:0.2"}
)

// want says how often each pod was started and what it runs, and the strategy's type.
func (k *kubernetes) want(strategy string, pods ...string) {
	k.t.Helper()
	for i, want := range pods {
		name := fmt.Sprint("etcd-", i)
		if got := fmt.Sprint(k.starts[name], " ", k.image(name)); got != want {
			k.t.Errorf("%s was started %s, want %s", name, got, want)
		}
		if f := at(k.pods[name], "metadata", "finalizers"); f != nil && len(f.([]any)) > 0 {
			k.t.Errorf("%s still has finalizers: %v", name, f)
		}
	}
	if got := at(k.set, "spec", "updateStrategy", "type"); got != strategy || (at(k.set, "metadata", "annotations", keptNote) == nil) != (strategy == "RollingUpdate") {
		k.t.Errorf("the strategy is %v with the notes %v, want %s", got, at(k.set, "metadata", "annotations"), strategy)
	}
}

func TestStatefulSetConforms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newKubernetes(t).member("etcd-1")
		programs := []executor.Program{newImage, oldImage}
		hosttest.Conform(t, hosttest.Subject{Executor: x, Programs: programs, NoHistory: true})
	})
}

// TestStatefulSetMoves takes members there in an order that no partition has, one of them
// back and there again, and then all of them back.
func TestStatefulSetMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, k := t.Context(), newKubernetes(t)
		before := k.revision()
		x := []*statefulSet{k.member("etcd-0"), k.member("etcd-1"), k.member("etcd-2")}
		for _, m := range x {
			if version, err := m.Stage(ctx, newImage); err != nil || !strings.Contains(version, "3.7.3") {
				t.Fatalf("Stage: %q, %v", version, err)
			}
		}
		st, err := x[1].Inspect(ctx)
		if err != nil || !st.Running || st.Program != oldImage || strings.Join(st.Args, " ") != "--name=etcd-1 --data-dir=/data/etcd" {
			t.Fatalf("Inspect: %+v, %v", st, err)
		}
		k.want("RollingUpdate", "1 etcd:3.5", "1 etcd:3.5", "1 etcd:3.5")
		must(t, hosttest.Move(ctx, x[1], newImage))
		k.want("OnDelete", "1 etcd:3.5", "2 theseus:0.2", "1 etcd:3.5")
		must(t, hosttest.Move(ctx, x[0], newImage))
		must(t, hosttest.Move(ctx, x[1], oldImage))
		k.want("OnDelete", "2 theseus:0.2", "3 etcd:3.5", "1 etcd:3.5")
		must(t, hosttest.Move(ctx, x[1], newImage))
		must(t, hosttest.Move(ctx, x[2], newImage))
		k.want("RollingUpdate", "2 theseus:0.2", "4 theseus:0.2", "2 theseus:0.2")
		for _, m := range x {
			must(t, hosttest.Move(ctx, m, oldImage))
		}
		k.want("RollingUpdate", "3 etcd:3.5", "5 etcd:3.5", "3 etcd:3.5")
		if k.revision() != before || len(k.pods) != 3 {
			t.Errorf("the template or the pods are not as they were: %v", k.set)
		}
	})
}

// TestStatefulSetKilled ends the tool after each of its writes, and does the same again.
func TestStatefulSetKilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := 1; ; n++ {
			k := newKubernetes(t)
			k.dies = n
			err := hosttest.Move(t.Context(), k.member("etcd-2"), newImage)
			if err != nil && !strings.Contains(err.Error(), cutOff) {
				t.Fatalf("killed after %d writes: %v", n, err)
			}
			k.dies = 0
			if err == nil {
				k.want("OnDelete", "1 etcd:3.5", "1 etcd:3.5", "2 theseus:0.2")
				return
			}
			x := k.member("etcd-2")
			if st, err := x.Inspect(t.Context()); err != nil {
				t.Fatal(err)
			} else if st.Running && st.Program == newImage { // the last write was to start it
				continue
			}
			if err := hosttest.Move(t.Context(), x, newImage); err != nil {
				t.Fatalf("again, after %d writes: %v", n, err)
			}
			k.want("OnDelete", "1 etcd:3.5", "1 etcd:3.5", "2 theseus:0.2")
		}
	})
}

// TestStatefulSetTrouble is about what Kubernetes says no to.
func TestStatefulSetTrouble(t *testing.T) {
	for _, c := range []struct {
		name string
		set  func(k *kubernetes)
		do   func(ctx context.Context, x *statefulSet) error
		want string
	}{
		{"budget", func(k *kubernetes) { k.budget = "Cannot evict pod as it would violate the pod's disruption budget." },
			func(ctx context.Context, x *statefulSet) error { return x.Stop(ctx) },
			"termination has not been requested yet: Cannot evict pod as it would violate the pod's disruption budget"},
		{"rights", func(k *kubernetes) { k.denied = "pods" }, func(ctx context.Context, x *statefulSet) error { return x.Stop(ctx) },
			"you are not allowed to create pods, create pods/eviction, delete pods, update pods in namespace prod"},
		{"rights, found before", func(k *kubernetes) { k.denied = "statefulsets" }, func(ctx context.Context, x *statefulSet) error { _, err := x.Stage(ctx, newImage); return err },
			"you are not allowed to update statefulsets in namespace prod"},
		{"no such image, found before", func(k *kubernetes) {}, func(ctx context.Context, x *statefulSet) error {
			_, err := x.Stage(ctx, executor.Program{Image: "typo:1"})
			return err
		},
			"cannot pull image typo:1 (ImagePullBackOff)"},
		{"no shell for the probe", func(k *kubernetes) { k.images["theseus:bare"] = "etcd Version: 3.7.3" },
			func(ctx context.Context, x *statefulSet) error {
				_, err := x.Stage(ctx, executor.Program{Image: "theseus:bare"})
				return err
			},
			"theseus:bare has no shell"},
		{"a binary", func(k *kubernetes) {}, func(ctx context.Context, x *statefulSet) error {
			_, err := x.Stage(ctx, executor.Program{Binary: "/b"})
			return err
		}, "specify an image"},
		{"a swap while it runs", func(k *kubernetes) {}, func(ctx context.Context, x *statefulSet) error { return x.Swap(ctx, newImage) }, "still running"},
		{"another pod", func(k *kubernetes) { delete(k.pods["etcd-1"]["metadata"].(object), "ownerReferences") },
			func(ctx context.Context, x *statefulSet) error { _, err := x.Inspect(ctx); return err }, "not to StatefulSet etcd"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k := newKubernetes(t)
				c.set(k)
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				defer cancel()
				if err := c.do(ctx, k.member("etcd-1")); err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("%v, want %q", err, c.want)
				}
				k.want("RollingUpdate", "1 etcd:3.5", "1 etcd:3.5", "1 etcd:3.5")
				if len(k.pods) != 3 {
					t.Errorf("a pod was left: %v", k.pods)
				}
			})
		})
	}
}

// TestStatefulSetBadImage puts back what ran before an image that no node can get.
func TestStatefulSetBadImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKubernetes(t)
		x := k.member("etcd-0")
		if err := hosttest.Move(t.Context(), x, executor.Program{Image: "typo:1"}); err == nil || !strings.Contains(err.Error(), "cannot pull image typo:1") {
			t.Errorf("Start: %v", err)
		}
		must(t, x.Swap(t.Context(), oldImage)) // it does not run, so that nobody stops it first
		must(t, x.Start(t.Context()))
		k.want("RollingUpdate", "3 etcd:3.5", "1 etcd:3.5", "1 etcd:3.5")
	})
}

// TestStatefulSetChanged does not carry somebody else's change out.
func TestStatefulSetChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKubernetes(t)
		edit := func() { at(k.set, "spec", "template", "metadata", "labels").(object)["tier"] = "gold" }
		must(t, hosttest.Move(t.Context(), k.member("etcd-2"), newImage))
		edit()
		if err := k.member("etcd-1").Stop(t.Context()); err == nil || !strings.Contains(err.Error(), "its template or updateStrategy changed") {
			t.Errorf("in between: %v", err)
		}
		k.want("OnDelete", "1 etcd:3.5", "1 etcd:3.5", "2 theseus:0.2")

		k = newKubernetes(t)
		k.set["spec"].(object)["updateStrategy"] = object{"type": "OnDelete"}
		edit()
		k.work()
		if err := k.member("etcd-1").Stop(t.Context()); err == nil || !strings.Contains(err.Error(), "pending changes that pod etcd-1 would get") {
			t.Errorf("before: %v", err)
		}
	})
}

// TestMovable is about StatefulSets that are kept by something else, or lose a member.
func TestMovable(t *testing.T) {
	spec := func(k *kubernetes) object { return at(k.set, "spec", "template", "spec").(object) }
	member := func(k *kubernetes) object { return at(spec(k), "containers", 0).(object) }
	meta := func(k *kubernetes) object { return k.set["metadata"].(object) }
	owner := func(group, kind string) func(k *kubernetes) {
		return func(k *kubernetes) {
			meta(k)["ownerReferences"] = []any{object{"apiVersion": group + "/v1alpha1", "kind": kind, "name": "main", "controller": true}}
		}
	}
	for _, c := range []struct {
		set  func(k *kubernetes)
		want string
	}{
		{func(k *kubernetes) {}, ""},
		{owner("druid.gardener.cloud", "Etcd"), "managed by etcd-druid"},
		{owner("operator.etcd.io", "EtcdCluster"), "managed by etcd-operator"},
		{owner("example.com", "Database"), "managed by Database main (example.com/v1alpha1)"},
		{func(k *kubernetes) { member(k)["image"] = "docker.io/bitnamilegacy/etcd:3.5" }, "managed by Bitnami's chart"},
		{func(k *kubernetes) {
			member(k)["command"], member(k)["env"] = nil, []any{object{"name": "ETCD_ON_K8S", "value": "yes"}}
		}, "have a command of their own"},
		{func(k *kubernetes) {
			meta(k)["annotations"] = object{"argocd.argoproj.io/tracking-id": "db:apps/StatefulSet:prod/etcd"}
		}, "managed by Argo CD"},
		{func(k *kubernetes) { meta(k)["labels"] = object{"kustomize.toolkit.fluxcd.io/name": "db"} }, "managed by Flux"},
		{func(k *kubernetes) { meta(k)["labels"] = object{"app.kubernetes.io/managed-by": "Helm"} }, ""},
		{func(k *kubernetes) {
			member(k)["lifecycle"] = object{"preStop": object{"exec": object{"command": []any{"sh", "-c", "etcdctl member remove $ID"}}}}
		}, "removes a member from the cluster"},
		{func(k *kubernetes) { spec(k)["volumes"] = []any{object{"name": "data", "emptyDir": object{}}} }, "not on a volume that outlives its pod"},
		{func(k *kubernetes) { member(k)["volumeMounts"] = nil }, "not on a volume that outlives its pod"},
		{func(k *kubernetes) { member(k)["args"] = []any{"--config-file=/etc/etcd.yaml"} }, ""},
		{func(k *kubernetes) {
			member(k)["command"], member(k)["args"] = []any{"/bin/sh", "-c", "exec etcd --name ${HOSTNAME} \\\n --data-dir /data/default.etcd"}, nil
		}, ""},
	} {
		k := newKubernetes(t)
		c.set(k)
		x := k.member("etcd-0")
		var s kubeSet
		must(t, x.call(t.Context(), http.MethodGet, x.setPath(), nil, &s))
		if err := movable(s, false); c.want == "" && err != nil || !strings.Contains(hosttest.ErrorText(err), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
		if err := movable(s, true); (err == nil) != (c.want == "" || strings.Contains(c.want, "Argo") || strings.Contains(c.want, "Flux")) {
			t.Errorf("paused, %q: %v", c.want, err)
		}
	}
}

// TestKubectl reaches an API server through a program that stands in for kubectl, which is
// ended and comes back.
func TestKubectl(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = w.Write([]byte(r.Method + " " + r.URL.Path)) }))
	defer api.Close()
	self, err := os.Executable()
	must(t, err)
	k := &kube{kubectl: []string{"env", kubectlFor + "=" + api.Listener.Addr().String(), self}}
	for range 2 {
		text := ""
		if err := k.call(t.Context(), http.MethodGet, "/version", nil, &text); err != nil || text != "GET /version" {
			t.Fatalf("%q, %v", text, err)
		}
		must(t, k.call(t.Context(), http.MethodGet, "/end", nil, nil))
	}
	must(t, k.Close())
	k = &kube{kubectl: []string{"/nowhere/kubectl"}}
	if err := k.call(t.Context(), http.MethodGet, "/version", nil, nil); err == nil || !strings.Contains(err.Error(), "/nowhere/kubectl: not found: install kubectl") {
		t.Errorf("without kubectl: %v", err)
	}
}

func TestKubectlKeepsTheServersPath(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write([]byte("got " + r.URL.Path))
	}))
	defer api.Close()
	self, err := os.Executable()
	must(t, err)
	for _, c := range []struct{ release, path, want string }{
		{"1.34", "/k8s/clusters/c-1", "got /k8s/clusters/c-1/version"},
		{"1.20", "/k8s/clusters/c-1", "needs kubectl 1.23"},
		{"1.20", "/", "got /version"},
	} {
		k := &kube{kubectl: []string{"env", kubectlFor + "=" + api.Listener.Addr().String() + c.path, self, c.release}}
		text := ""
		err := k.call(t.Context(), http.MethodGet, "/version", nil, &text)
		if !strings.Contains(text+hosttest.ErrorText(err), c.want) {
			t.Errorf("%+v: %q, %v", c, text, err)
		}
		must(t, k.Close())
	}
}
