package operator

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// TestJoiningMemberHasNoAnswer: a member that was wiped and added again has not read the
// cluster's data yet when the others stop. Whatever it answers to what needs no quorum
// may not come from before it was added.
func TestJoiningMemberHasNoAnswer(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 3, Args: []string{"--snapshot-count", "100"}})
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cli := c.Client(0, 1)
	value := strings.Repeat("x", 4000)
	var rev int64
	for i := range 3000 {
		r, err := cli.Put(ctx, fmt.Sprint("k", i), value)
		if err != nil {
			t.Fatal(err)
		}
		rev = r.Header.Revision
	}
	m := c.Members[2]
	if err := cluster.Change(t, func(ctx context.Context) error { // the members must have been connected for some seconds
		_, err := cli.MemberRemove(ctx, m.ID())
		return err
	}); err != nil {
		t.Fatal(err)
	}
	_ = m.WaitExit()
	if err := os.RemoveAll(m.Dir); err != nil {
		t.Fatal(err)
	}
	if err := cluster.Change(t, func(ctx context.Context) error {
		_, err := cli.MemberAdd(ctx, []string{m.PeerURL()})
		return err
	}); err != nil {
		t.Fatal(err)
	}
	m.State = "existing"
	starts := strings.Count(m.Log(), "starting etcd server")
	m.Start()
	awaitLog(t, m, "starting etcd server", starts+1)
	c.Members[0].Pause()
	c.Members[1].Pause()
	const held = "this member is not serving client requests yet"
	awaitLog(t, m, held, 1)
	func() {
		own := m.Client()
		defer func() { _ = own.Close() }()
		short, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		if st, err := own.Status(short, m.ClientURL()); err == nil && st.Header.Revision < rev {
			t.Errorf("status tells revision %d, the cluster was at %d when it joined", st.Header.Revision, rev)
		}
		if r, err := own.Get(short, "k", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable()); err == nil && r.Count < 3000 {
			t.Errorf("a serializable read counts %d keys of 3000", r.Count)
		}
		for _, path := range []string{"/health?serializable=true", "/readyz"} {
			if text, err := m.HTTP(path); err == nil && !strings.Contains(text, "has not caught up") {
				t.Errorf("%s: %s", path, text)
			}
		}
	}()
	c.Members[0].Resume()
	c.Members[1].Resume()
	m.WaitHealthy()
	if r, err := m.Client().Get(ctx, "k", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable()); err != nil || r.Count != 3000 {
		t.Errorf("afterwards it counts %v, %v", r, err)
	}
}

// awaitLog waits until the member has logged a text so many times.
func awaitLog(t *testing.T, m *cluster.Member, text string, times int) {
	t.Helper()
	deadline := time.Now().Add(time.Minute)
	for strings.Count(m.Log(), text) < times {
		if time.Now().After(deadline) || !m.Running() {
			t.Fatalf("%s does not log %q %d times", m.Name, text, times)
		}
		time.Sleep(time.Millisecond)
	}
}
