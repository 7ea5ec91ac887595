package chart

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

func TestChart(t *testing.T) {
	c := k8scluster.Shared(t)
	t.Run("defaults", func(t *testing.T) {
		newRelease(t, c, "theseus").steps(t,
			step{"install", install}, step{"scale and upgrade", scale}, step{"refused changes", refusals},
			step{"lost majority", loseMajority})
	})
	t.Run("secure", func(t *testing.T) {
		newRelease(t, c, "store").steps(t,
			step{"install", installSecure}, step{"lost volume", loseVolume}, step{"scale and roll back", scaleSecure},
			step{"backup", checkArchive}, step{"restore", restore}, step{"install again", reinstall})
	})
	t.Run("sample", func(t *testing.T) { applySample(t, newRelease(t, c, "theseus")) })
}

type step struct {
	name string
	run  func(*testing.T, *release)
}

// steps runs each step on what the one before has left.
func (r *release) steps(t *testing.T, steps ...step) {
	for _, s := range steps {
		if !t.Run(s.name, func(t *testing.T) { s.run(t, r) }) {
			return
		}
	}
}

// install needs no check for root or privileges, because the namespace admits only restricted pods.
func install(t *testing.T, r *release) {
	r.sh(t, r.guide(t, "Install"))
	r.verify(t, 3)
	r.await(t, "kubectl get pdb theseus -o jsonpath={.status.currentHealthy}/{.status.disruptionsAllowed}", "3/1")
	r.refused(t, "kubectl exec theseus-0 -- etcdctl snapshot save /tmp/db", "read-only file system")
	if class := r.sh(t, "kubectl get pod theseus-0 -o jsonpath={.status.qosClass}"); class != "Burstable" {
		t.Errorf("the pod requests no resources: its class is %s", class)
	}
	r.sh(t, "kubectl apply --dry-run=server -f <(helm template other "+chartPath+
		" -f '"+cluster.Root()+"/test/hosts/k8scluster/chart/testdata/values.yaml')")
}

func scale(t *testing.T, r *release) {
	before := r.verify(t, 3)
	up, down, _ := strings.Cut(r.guide(t, "Scale and upgrade"), "\n")
	r.underLoad(t, func() { r.sh(t, up) })
	r.verify(t, 5)
	r.underLoad(t, func() { r.sh(t, down) })
	r.verify(t, 3)
	r.underLoad(t, func() { r.sh(t, r.upgrade("settings.quota-backend-bytes=8589934592")) })
	if after := r.verify(t, 3); !maps.Equal(before, after) {
		t.Errorf("the members were %v, and are %v", before, after)
	}
	_, metrics, err := r.get(t.Context(), r.host(0), "/metrics")
	if !strings.Contains(metrics, "etcd_server_quota_backend_bytes 8.589934592e+09") {
		t.Errorf("the member lacks the new quota: %v", err)
	}
}

func refusals(t *testing.T, r *release) {
	const generation = "kubectl get statefulset theseus -o jsonpath={.metadata.generation}"
	before := r.sh(t, generation)
	r.refused(t, r.upgrade("tls.secret=any"), "tls.secret cannot be added")
	r.sh(t, "kubectl create secret generic root --from-literal password=word")
	r.refused(t, r.upgrade("auth.secret=root"), "authentication is off")

	// With the first pod down, the StatefulSet would still restart the last.
	r.sh(t, "kubectl set image pod/theseus-0 theseus=registry.example/absent")
	r.await(t, r.statusCommand(0, "ready"), "false")
	r.refused(t, r.upgrade("settings.log-level=warn"), "first repair theseus-0")
	if after := r.sh(t, generation); after != before {
		t.Errorf("the StatefulSet went from generation %s to %s", before, after)
	}
}

func loseMajority(t *testing.T, r *release) {
	r.whileStopped(t, "mv data lost", 0, 1)
	r.blocked(t, "has no data", 0, 1)
	r.await(t, r.statusCommand(2, "started"), "true") // it cannot catch up without a quorum
	r.whileStopped(t, "mv data lost", 2)
	r.blocked(t, "may only join an existing cluster", 0, 1, 2)

	r.whileStopped(t, "rm -rf data; mv lost data", 0, 1, 2)
	r.sh(t, "kubectl rollout status statefulset/theseus --timeout 5m")
	r.verify(t, 3)
}

func installSecure(t *testing.T, r *release) {
	ca := cluster.NewAuthority(t)
	ca.Issue("store", "store", 2, "store", "store."+r.namespace+".svc", "*.store-peer", "*.store-peer."+r.namespace+".svc", "127.0.0.1")
	ca.Issue("app", "app", 3)
	r.tls, r.password = ca.Client(""), "a 'secret' $(word)"
	write(t, r.dir, "password", r.password+"\n")
	for to, from := range map[string]string{"tls.crt": "store.pem", "tls.key": "store.key", "ca.crt": "ca.pem"} {
		write(t, r.dir, to, read(t, ca.Path(from)))
	}
	r.sh(t, r.guide(t, "TLS, a password, backups and alerts"))
	r.verify(t, 3)
	if _, err := r.client(t, "", 0).Get(t.Context(), "greeting"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("a client without a login: %v", err)
	}
	r.tls = ca.Client("app")
}

func loseVolume(t *testing.T, r *release) {
	before, volume := r.verify(t, 3), r.c.VolumeDir(t, r.namespace, "data-store-1")
	r.underLoad(t, func() {
		r.sh(t, r.guide(t, "Lost volumes"))
		r.await(t, r.statusCommand(1, "ready"), "true")
	})
	after := r.verify(t, 3)
	if after["store-1"] == before["store-1"] || r.c.VolumeDir(t, r.namespace, "data-store-1") == volume {
		t.Errorf("store-1 kept its member ID or its volume: %v, then %v", before, after)
	}
}

// scaleSecure also requires client certificates while there are five members. Its second scale-up finds
// the volumes of removed members.
func scaleSecure(t *testing.T, r *release) {
	r.underLoad(t, func() { r.sh(t, r.upgrade("replicas=5,tls.clientCertAuth=true")) })
	before, withCertificate := r.verify(t, 5), r.tls
	r.tls = r.tls.Clone()
	r.tls.Certificates = nil
	ctx, cancel := context.WithTimeout(t.Context(), attemptTimeout)
	defer cancel()
	if _, err := r.client(t, "", 0).AuthStatus(ctx); err == nil {
		t.Error("a client without a certificate is served")
	}
	r.tls = withCertificate

	r.underLoad(t, func() { r.sh(t, "helm rollback store --wait") })
	r.verify(t, 3)
	r.underLoad(t, func() { r.sh(t, r.upgrade("replicas=5")) })
	if after := r.verify(t, 5); after["store-4"] == before["store-4"] {
		t.Errorf("store-4 has the ID of a removed member: %v", after)
	}
}

// The start and the end of a command that reads the archive.
const (
	backup  = "kubectl exec deployment/store-backup -- theseus backup "
	archive = " --archive /var/lib/theseus/archive --cluster store"
)

// checkArchive checks that the archive has every write, although its pod has restarted with each change.
func checkArchive(t *testing.T, r *release) {
	r.await(t, backup+fmt.Sprint("get load/", r.acked.Load()-1)+archive, "value")
	changes := r.sh(t, backup+"log --prefix load/ --since 1h"+archive+" | grep -o 'load/[0-9][0-9]*' | sort -u | wc -l")
	if changes != fmt.Sprint(r.acked.Load()) {
		t.Errorf("the archive has %s of %d keys", changes, r.acked.Load())
	}
	r.sh(t, backup+"verify"+archive)
	address := r.sh(t, "kubectl get pod -l app=store-backup -o jsonpath={.items[0].status.podIP}")
	if _, metrics, err := r.get(t.Context(), address, "/metrics"); !strings.Contains(metrics, "theseus_backup_full_") {
		t.Errorf("the backup has no metrics: %v", err)
	}
}

// restore undoes the deletion of all keys.
func restore(t *testing.T, r *release) {
	at := time.Now().Format(time.RFC3339Nano)
	_, err := r.client(t, r.password, 0).Delete(t.Context(), "load/", clientv3.WithPrefix())
	must(t, err)
	r.await(t, backup+"log --prefix load/ --since 1h"+archive, "delete")
	asOperator := strings.NewReplacer("03:19:14", at, "-n prod", "-n "+r.namespace, "--snapshot", "--yes --snapshot")
	t.Log(r.sh(t, "PATH=$PATH:'"+filepath.Dir(cluster.Theseus(t).Path)+"'\n"+asOperator.Replace(r.guide(t, "Restore"))))
	r.sh(t, "kubectl wait --for condition=Ready --timeout 5m pod -l app=store")
	r.verify(t, 5)
}

func reinstall(t *testing.T, r *release) {
	r.sh(t, r.guide(t, "Uninstall"))
	r.sh(t, "kubectl wait --for delete --timeout 5m pod -l app=store; kubectl get pvc store-backup")
	r.refused(t, "kubectl get configmap store-state", "NotFound")
	r.sh(t, "helm install store "+chartPath+" -f store.yaml --wait --set replicas=5,"+r.values())
	r.verify(t, 5)
}

// applySample applies the sample over that of release 0.3.0, both with this tree's image.
func applySample(t *testing.T, r *release) {
	apply := func(path ...string) {
		r.sh(t, "sed 's/image: theseus:.*/image: "+r.image+"/; s/cpu: 100m/cpu: 10m/' "+
			write(t, r.dir, "sample.yaml", read(t, path...))+" | kubectl apply -f -")
	}
	apply("testdata/statefulset-0.3.0.yaml")
	r.sh(t, "kubectl rollout status statefulset/theseus --timeout 5m")
	before := r.verify(t, 3)
	r.underLoad(t, func() {
		apply(cluster.Root(), samplePath)
		r.sh(t, r.guide(t, "Without Helm"))
	})
	if after := r.verify(t, 3); !maps.Equal(before, after) {
		t.Errorf("the members were %v, and are %v", before, after)
	}
	apply(cluster.Root(), samplePath) // it must keep the record that the cluster exists
	r.whileStopped(t, "mv data lost", 0, 1, 2)
	r.blocked(t, "may only join an existing cluster", 0, 1, 2)
}
