package interop

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

func TestQuietWatchSurvivesARestartAfterACompaction(t *testing.T) {
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Theseus(t)})
	m := c.Members[0]
	client := c.Client()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	put := func(key string) int64 {
		r, err := client.Put(ctx, key, "v")
		if err != nil {
			t.Fatal(err)
		}
		return r.Header.Revision
	}
	responses := client.Watch(ctx, "quiet", clientv3.WithRev(put("quiet")), clientv3.WithProgressNotify())
	<-responses
	put("other")
	if _, err := client.Compact(ctx, put("other")); err != nil {
		t.Fatal(err)
	}
	m.Stop()
	m.Start()
	m.WaitHealthy()
	want := put("quiet")
	r := <-responses
	if r.IsProgressNotify() {
		r = <-responses
	}
	if len(r.Events) != 1 || r.Events[0].Kv.ModRevision != want {
		t.Errorf("got %v, %v; want the event of revision %d", r.Events, r.Err(), want)
	}
}
