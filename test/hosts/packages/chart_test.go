package packages

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

var chartScenarios = map[string]func(*release){
	"takeover": takeOver, "one volume": loseOneVolume, "two volumes": loseTwoVolumes, "scale": scale,
	"older chart": olderChart, "snapshot": startFromSnapshot, "single": takeOverSingle,
}

// TestChartFirstStart is the short form of the tests below.
func TestChartFirstStart(t *testing.T) { startFromSnapshot(newRelease(t, newProcessNode)) }

func TestChartProcesses(t *testing.T) {
	tier.Need(t, tier.Long)
	for name, scenario := range chartScenarios {
		t.Run(name, func(t *testing.T) { scenario(newRelease(t, newProcessNode)) })
	}
	t.Run("TLS", func(t *testing.T) {
		r := newRelease(t, newProcessNode)
		r.ca = cluster.NewAuthority(t)
		r.ca.Issue("pod", "etcd", 2, r.host(0), r.host(1), r.host(2), "127.0.0.1")
		loseOneVolume(r)
		if out, err := r.runJob("preupgrade.sh", variables{"ETCD_INITIAL_CLUSTER": r.initialCluster(1, 2379)}); err != nil {
			t.Fatalf("preupgrade.sh: %v\n%s", err, out)
		}
		r.verify(1)
	})
}

func TestChartContainers(t *testing.T) {
	tier.Need(t, tier.Long)
	nodes := dockerNodes(cluster.Image(t))
	for name, scenario := range chartScenarios {
		t.Run(name, func(t *testing.T) { scenario(newRelease(t, nodes)) })
	}
}

// install starts three new pods and writes to them.
func install(r *release) {
	r.t.Helper()
	r.up(ours, 0, 1, 2)
	r.ready(ours, 0, 1, 2)
	r.write()()
}

// installEtcd starts pods of real etcd, and enables authentication as Bitnami's image does.
func installEtcd(r *release, pods ...int) (etcd string) {
	r.t.Helper()
	etcd = cluster.Peer(r.t, "3.5", "etcd")
	r.up(etcd, pods...)
	r.ready(etcd, pods...)
	c, ctx := r.anonymous(0), r.t.Context()
	r.wantVersion("3.5.0")
	_, err := c.UserAdd(ctx, "root", rootPassword)
	check(r.t, err)
	_, err = c.UserGrantRole(ctx, "root", "root")
	check(r.t, err)
	_, err = c.AuthEnable(ctx)
	check(r.t, err)
	return etcd
}

func (r *release) wantVersion(want string) {
	r.t.Helper()
	r.eventually("the cluster version", func(ctx context.Context) error {
		var got struct{ EtcdCluster string }
		err := r.get(ctx, 0, "/version", &got)
		return errorIf(got.EtcdCluster != want, "%q, want %s: %v", got.EtcdCluster, want, err)
	})
}

// keptBack waits until a leader has decided not to raise the cluster version, and checks the pin.
func (r *release) keptBack() {
	r.t.Helper()
	r.eventually("the pin", func(ctx context.Context) error {
		pin, err := r.root().TimeToLive(ctx, clientv3.LeaseID(version.HoldLease))
		if err != nil {
			return err
		}
		decided := strings.Contains(r.log(0)+r.log(1)+r.log(2), "kept-back")
		return errorIf(pin.TTL < 0 || !decided, "its TTL is %d, and a leader has decided: %v", pin.TTL, decided)
	})
	r.wantVersion("3.5.0")
}

// takeOver changes only the image under load, replaces a volume in the mixed cluster, and rolls back.
func takeOver(r *release) {
	etcd := installEtcd(r, 0, 1, 2)
	stop := r.write()
	before := r.verify(3)
	r.roll(ours, 2)
	r.stop(2)
	r.wipe(2)
	r.up(ours, 2)
	r.ready(ours, 2)
	r.roll(ours, 1, 0)
	r.keptBack()
	r.verify(3)
	r.roll(etcd, 2, 1, 0)
	stop()
	if after := r.verify(3); after["etcd-0"] != before["etcd-0"] || after["etcd-1"] != before["etcd-1"] {
		r.t.Errorf("the members were %v, and are %v", before, after)
	}
}

// takeOverSingle has no etcd member left that would keep the cluster version down.
func takeOverSingle(r *release) {
	r.replicas, r.extra["ETCD_INITIAL_CLUSTER"] = 1, ""
	etcd := installEtcd(r, 0)
	r.write()()
	r.roll(ours, 0)
	r.keptBack()
	r.roll(etcd, 0)
	r.verify(1)

	r.replicas = 3
	delete(r.extra, "ETCD_INITIAL_CLUSTER")
	r.roll(ours, 0)
	r.up(ours, 1, 2)
	r.ready(ours, 1, 2)
	r.verify(3)
	run(r.t, cluster.Theseus(r.t).Path, "ctl", "--endpoints", r.endpoints()[0], "--user", "root:"+rootPassword,
		"hold", "end")
	r.wantVersion(version.Current.Trunc().String())
}

func loseOneVolume(r *release) {
	install(r)
	before, stop := r.verify(3), r.write()
	r.stop(0)
	r.wipe(0)
	r.up(ours, 0)
	r.ready(ours, 0)
	stop()
	if after := r.verify(3); after["etcd-0"] == before["etcd-0"] {
		r.t.Errorf("the member came back under its old ID: %v", after)
	}
}

// loseTwoVolumes first keeps the survivor down, so that the empty pods are a quorum that knows nothing.
func loseTwoVolumes(r *release) {
	install(r)
	for pod := range 3 {
		r.stop(pod)
	}
	r.wipe(0)
	r.wipe(1)
	blocked := func(why string) {
		for pod := range 2 {
			r.logged(pod, why)
			if out, err := r.exec(pod, "healthcheck.sh"); err == nil {
				r.t.Fatalf("%s is ready without data: %s", podName(pod), out)
			}
			check(r.t, r.get(r.t.Context(), pod, "/livez", nil))
		}
	}
	r.extra["ETCD_BIRTH_WAIT"] = "1ms"
	r.up(ours, 0, 1)
	blocked("waiting for other members")
	r.up(ours, 2)
	blocked("if most volumes are lost")

	// The manual's way out.
	r.extra["ETCD_FORCE_NEW_CLUSTER"] = "true"
	for pod := range 3 {
		r.stop(pod)
	}
	r.up(ours, 0, 1, 2)
	r.ready(ours, 2, 1, 0)
	delete(r.extra, "ETCD_FORCE_NEW_CLUSTER")
	r.roll(ours, 2, 1, 0)
	r.verify(3)
}

// scale goes from 3 to 5 to 3 pods, and up again with a volume that a removed member has left.
func scale(r *release) {
	install(r)
	stop := r.write()
	upgrade := func(replicas int) (string, error) {
		r.replicas = replicas
		return r.runJob("preupgrade.sh", variables{"ETCD_INITIAL_CLUSTER": r.initialCluster(replicas, 2379)})
	}
	mustUpgrade := func(replicas int) {
		if out, err := upgrade(replicas); err != nil {
			r.t.Fatalf("preupgrade.sh for %d: %v\n%s", replicas, err, out)
		}
	}
	mustUpgrade(5)
	r.up(ours, 3, 4)
	r.ready(ours, 3, 4)
	r.roll(ours, 2, 1, 0)
	r.verify(5)

	mustUpgrade(3)
	r.logged(3, "it joins again if the pod restarts")
	r.stop(4)
	r.stop(3)
	r.roll(ours, 2, 1, 0)
	r.verify(3)

	mustUpgrade(4)
	r.up(ours, 3)
	r.ready(ours, 3)
	r.logged(3, ".theseus-removed")
	stop()
	r.verify(4)
}

// olderChart has a pre-stop hook in place of the job, and says "existing" after the first install.
func olderChart(r *release) {
	r.extra["ETCD_INITIAL_CLUSTER_STATE"] = "existing"
	r.up(ours, 0)
	r.logged(0, "may only join an existing cluster")
	r.stop(0)
	r.extra["ETCD_INITIAL_CLUSTER_STATE"] = "new"
	install(r)
	r.extra["ETCD_INITIAL_CLUSTER_STATE"] = "existing"
	before, stop := r.verify(3), r.write()
	for _, pod := range []int{2, 1, 0} {
		if out, err := r.exec(pod, "prestop.sh"); err != nil {
			r.t.Fatalf("prestop.sh in %s: %v\n%s", podName(pod), err, out)
		}
		r.roll(ours, pod)
	}
	stop()
	after := r.verify(3)
	if after["etcd-2"] == before["etcd-2"] || after["etcd-1"] != before["etcd-1"] || after["etcd-0"] != before["etcd-0"] {
		r.t.Errorf("only the last pod should have left and joined again: the members were %v, and are %v", before, after)
	}
}

// startFromSnapshot saves a snapshot with the job, loses all volumes, and starts a new release from the snapshot.
func startFromSnapshot(r *release) {
	install(r)
	r.verify(3)
	old := filepath.Join(r.shared, "db-2020-01-02_03-04")
	check(r.t, os.WriteFile(old, nil, 0o666))
	r.stop(0) // the job must find another member
	if out, err := r.runJob("snapshot.sh", variables{"ETCD_SNAPSHOTS_DIR": r.shared}); err != nil {
		r.t.Fatalf("snapshot.sh: %v\n%s", err, out)
	}
	files, err := filepath.Glob(filepath.Join(r.shared, "db-*"))
	if err != nil || len(files) != 1 || files[0] == old {
		r.t.Fatalf("the snapshots are %v, %v", files, err)
	}
	lost, err := r.root().Put(r.t.Context(), "lost", "")
	check(r.t, err)
	r.stop(1)
	r.stop(2)
	for pod := range 3 {
		r.wipe(pod)
	}
	r.extra = variables{"THESEUS_CLUSTER_STATE": "existing"}
	r.up(ours, 0, 1, 2)
	for pod := range 3 {
		r.logged(pod, "may only join an existing cluster")
	}
	for pod := range 3 {
		r.stop(pod)
	}
	r.extra = variables{
		"ETCD_START_FROM_SNAPSHOT": "yes", "ETCD_INIT_SNAPSHOTS_DIR": r.shared,
		"ETCD_INIT_SNAPSHOT_FILENAME": filepath.Base(files[0]),
	}
	r.up(ours, 0, 1, 2)
	r.ready(ours, 0, 1, 2)
	before := r.verify(3)
	next, err := r.root().Put(r.t.Context(), "next", "")
	check(r.t, err)
	if next.Header.Revision <= lost.Header.Revision {
		r.t.Errorf("revision %d is used again", next.Header.Revision)
	}
	if !tier.Runs(tier.Long) {
		return
	}
	// A pod that loses its volume later must join, and not go back to the snapshot.
	r.write()()
	r.stop(1)
	r.wipe(1)
	r.up(ours, 1)
	r.ready(ours, 1)
	if after := r.verify(3); after["etcd-1"] == before["etcd-1"] {
		r.t.Errorf("the member came back under its old ID: %v", after)
	}
}
