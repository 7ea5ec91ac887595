package server

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"theseus/internal/consensus/peer"
	"theseus/internal/etcd/api"
	"theseus/internal/serving/corruption"
	"theseus/internal/serving/corruption/decide"
	"theseus/internal/serving/maintenance"
	"theseus/test/harness/short"
)

// checking are options of members that look often.
func checking(_ int, o *Options) {
	o.CorruptCheckTime, o.CompactHashCheckTime = 20*time.Millisecond, 20*time.Millisecond
	o.Registerer = prometheus.NewRegistry()
}

// measured is the sum over one metric of a member, or over what of it has a label of value.
func (m *testMember) measured(name string, value ...string) (sum float64) {
	m.t.Helper()
	all, err := m.o.Registerer.(*prometheus.Registry).Gather()
	must(m.t, err)
	for _, f := range all {
		if f.GetName() == name {
			for _, x := range f.GetMetric() {
				if len(value) > 0 && !slices.ContainsFunc(x.GetLabel(), func(l *dto.LabelPair) bool { return l.GetValue() == value[0] }) {
					continue
				}
				sum += x.GetCounter().GetValue() + x.GetGauge().GetValue()
			}
		}
	}
	return sum
}

// damage flips a bit of every value in the stopped member's database that holds what. It
// was so before there were checksums: what finds it is the comparison with the others.
func (m *testMember) damage(what string) {
	m.t.Helper()
	if err := os.Remove(filepath.Join(m.o.DataDir, "member", "snap", "db.sums")); err != nil {
		m.t.Fatal(err)
	}
	m.flipValue(what)
}

// flipValue flips a bit of every value in the stopped member's database that holds what.
func (m *testMember) flipValue(what string) {
	m.t.Helper()
	path := filepath.Join(m.o.DataDir, "member", "snap", "db")
	b, err := os.ReadFile(path)
	must(m.t, err)
	if !bytes.Contains(b, []byte(what)) {
		m.t.Fatalf("%s does not hold %q", path, what)
	}
	wrong := []byte(what)
	wrong[len(wrong)-1] ^= 1
	must(m.t, os.WriteFile(path, bytes.ReplaceAll(b, []byte(what), wrong), 0o600))
}

// restarted stops the member, damages it, and starts it.
func (m *testMember) restarted(damage func()) {
	m.t.Helper()
	m.stop()
	m.o.Registerer = prometheus.NewRegistry()
	damage()
	m.start()
}

func TestCompactHashCheck(t *testing.T) {
	c := newCluster(t, 3, func(i int, o *Options) { checking(i, o); o.CompactHashCheck = true })
	lead := c.leader()
	for range 20 {
		lead.put("a", "x")
	}
	for rev := int64(5); rev <= 10; rev++ {
		_, err := lead.Compact(lead.context(), &pb.CompactionRequest{Revision: rev, Physical: true})
		must(t, err)
	}
	for _, m := range c.members {
		c.eventually("a check", func() bool { return m.measured("theseus_server_compaction_hashes_agreed_total") > 0 })
	}
	if len(lead.alarms.Alarms()) != 0 {
		t.Errorf("alarms without corruption: %v", lead.alarms.Alarms())
	}
}

// TestCorruptMemberIsRepaired: a flipped bit in one member's file, be it follower or
// leader, is found, the member is fenced and comes back equal, and nobody else is touched.
func TestCorruptMemberIsRepaired(t *testing.T) {
	c := newCluster(t, 3, checking)
	for i := range 50 {
		c.leader().put(fmt.Sprintf("k%02d", i), fmt.Sprintf("value-of-%02d-is-right", i))
	}
	c.agree()
	bad := c.follower()
	bad.restarted(func() { bad.damage("value-of-07-is-right") })
	c.eventually("the repair", func() bool { return bad.measured("theseus_server_repairs_total") >= 1 && bad.fence.Why() == nil })
	for i := range 20 { // and it goes on
		c.leader().put(fmt.Sprintf("k%02d", i+40), "later")
	}
	if got := bad.get("k07"); got != "value-of-07-is-right" {
		t.Errorf("after the repair k07 = %q", got)
	}
	c.agree()
	aside, err := filepath.Glob(filepath.Join(bad.o.DataDir, "member", "snap", "db.corrupt-*"))
	must(t, err)
	if len(aside) != 1 {
		t.Errorf("files aside: %q", aside)
	}
	c.eventually("its report", func() bool { return bad.measured("theseus_server_database_set_aside_revision") > 0 })
	if n := len(c.leader().alarms.Alarms()); n != 0 {
		t.Errorf("%d alarms", n)
	}
	for _, m := range c.members {
		if m != bad && (m.fence.Why() != nil || m.measured("theseus_server_repairs_total") != 0) {
			t.Errorf("%s was fenced", m.o.Name)
		}
	}
	bad.stop() // what it wrote is a directory like any other
	bad.o.Registerer = prometheus.NewRegistry()
	bad.start()
	c.agree()
}

// TestFencedMemberAnswersNothing: as long as there is nobody to repair it from, a wrong
// member refuses reads, writes, images and watches, and says why.
func TestFencedMemberAnswersNothing(t *testing.T) {
	c := newCluster(t, 3, nil)
	c.leader().put("a", "1")
	c.agree()
	m := c.follower()
	went, now := m.Fenced()
	if now {
		t.Fatal("fenced from the start")
	}
	m.fence.Raise(&decide.Conviction{Revision: m.Revision(), Mine: 1, Quorum: 2}) // its healer knows nothing of it
	defer m.fence.Lower()
	ctx := m.context()
	for name, do := range map[string]func() error{
		"serializable read": func() error {
			_, err := m.Range(ctx, &pb.RangeRequest{Key: []byte("a"), Serializable: true})
			return err
		},
		"read transaction": func() error {
			_, err := m.Txn(ctx, &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("a"), Serializable: true}}}}}, nil)
			return err
		},
		"put":   func() error { _, err := m.Put(ctx, &pb.PutRequest{Key: []byte("a")}, nil); return err },
		"image": func() error { _, _, _, err := m.Snapshot(ctx); return err },
		"repair": func() error {
			_, err := m.healing.PeerDatabase(ctx, peer.Ask{Member: c.leader().ID()})
			return err
		},
	} {
		if err := do(); !errors.Is(err, api.ErrFenced) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if m.Check(ctx, maintenance.CheckDataCorruption) == nil || m.Health(ctx, nil, true) == "" {
		t.Error("it says that it is well")
	}
	st, err := m.Status(ctx, &pb.StatusRequest{})
	if err != nil || len(st.Errors) != 1 {
		t.Errorf("status %v, %v", st.GetErrors(), err)
	}
	<-went                   // streams end
	c.leader().put("a", "2") // the others go on
}

// TestNoQuorumNoFence: of two members that differ nobody knows which is right: etcd's
// alarm for member 0 is raised, and nobody is fenced.
func TestNoQuorumNoFence(t *testing.T) {
	c := newCluster(t, 2, checking)
	c.leader().put("a", "value-that-is-right")
	c.agree()
	bad := c.follower()
	bad.restarted(func() { bad.damage("value-that-is-right") })
	c.eventually("the alarm", func() bool { return len(c.leader().alarms.Alarms()) == 1 })
	if a := c.leader().alarms.Alarms()[0]; a.MemberID != 0 || a.Alarm != pb.AlarmType_CORRUPT {
		t.Errorf("alarm %v", a)
	}
	for _, m := range c.members {
		if m.fence.Why() != nil {
			t.Errorf("%s is fenced", m.o.Name)
		}
	}
}

// TestUnknownIsNotClean: a member that cannot be compared counts for nobody.
func TestUnknownIsNotClean(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 3, checking)
	lead := c.leader()
	lead.put("a", "1")
	c.agree()
	for _, m := range c.members {
		if m != lead {
			m.healing.Valve.Close()
			defer m.healing.Valve.Open()
		}
	}
	lead.put("a", "2")
	c.eventually("a comparison with nobody", func() bool { return lead.measured("theseus_server_corruption_checks_total", "unknown") > 0 })
	if n := lead.measured("theseus_server_corruption_checks_total", "differs"); n != 0 || lead.fence.Why() != nil {
		t.Errorf("members that lag were counted %v times", n)
	}
}

// TestFenceOutlivesARestart: a member that has convicted itself, and could not repair itself
// before it stopped, does not serve when it starts: neither while it is alone, nor before
// it was repaired. After that there is no trace of the fence.
func TestFenceOutlivesARestart(t *testing.T) {
	short.SkipSlow(t)
	c := newCluster(t, 3, checking)
	c.leader().put("k", "value-that-is-right")
	c.agree()
	bad := c.follower()
	var others []*testMember
	for _, m := range c.members {
		if m != bad {
			others = append(others, m)
		}
	}
	for _, m := range others {
		m.gives.Store(false)
	}
	bad.restarted(func() { bad.damage("value-that-is-right") })
	c.eventually("the record", func() bool { _, err := os.Stat(corruption.FencePath(bad.o.DataDir)); return err == nil })
	bad.stop()
	for _, m := range others {
		m.stop()
	}
	bad.o.Registerer = prometheus.NewRegistry()
	bad.start()
	refused := func(when string) {
		t.Helper()
		if _, err := bad.Range(bad.context(), &pb.RangeRequest{Key: []byte("k"), Serializable: true}); !errors.Is(err, api.ErrFenced) {
			t.Fatalf("%s it is read: %v", when, err)
		}
		if _, now := bad.Fenced(); !now || bad.measured("theseus_server_fenced") != 1 {
			t.Fatalf("%s it does not say that it is fenced", when)
		}
	}
	refused("alone")
	for _, m := range others {
		m.o.Registerer = prometheus.NewRegistry()
		m.start()
	}
	c.leader()
	c.eventually("an attempt to repair it", func() bool { return bad.measured("theseus_server_repairs_total") > 0 })
	refused("before its repair")
	for _, m := range others {
		m.gives.Store(true)
	}
	c.eventually("the repair", func() bool { return bad.fence.Why() == nil })
	if got := bad.get("k"); got != "value-that-is-right" {
		t.Errorf("after the repair k = %q", got)
	}
	if _, err := os.Stat(corruption.FencePath(bad.o.DataDir)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the record of the fence: %v", err)
	}
}

// TestRecordOfTheFence: a damaged record fences until there was a comparison; that of
// another member, in a copied directory, does not.
func TestRecordOfTheFence(t *testing.T) {
	c := newCluster(t, 3, checking)
	c.leader().put("k", "v")
	c.agree()
	m := c.follower()
	foreign := &decide.Conviction{Cluster: m.clusterID, Member: m.ID() + 1, Mine: 1}
	m.restarted(func() { must(t, os.WriteFile(corruption.FencePath(m.o.DataDir), foreign.Encode(), 0o600)) })
	if m.fence.Why() != nil {
		t.Error("another member's fence was put up")
	}
	for _, other := range c.members {
		if other != m {
			other.stop()
		}
	}
	m.restarted(func() { must(t, os.WriteFile(corruption.FencePath(m.o.DataDir), []byte("{"), 0o600)) })
	if m.fence.Why() == nil {
		t.Error("a damaged record is none")
	}
	for _, other := range c.members {
		if other != m {
			other.o.Registerer = prometheus.NewRegistry()
			other.start()
		}
	}
	c.eventually("the comparison", func() bool { return m.fence.Why() == nil })
	if m.measured("theseus_server_repairs_total") != 0 {
		t.Error("it was repaired, though it is right")
	}
}

// TestInitialCheckSaysWhatItDoesNotKnow: who cannot be compared is not called clean
// (etcd #7125).
func TestInitialCheckSaysWhatItDoesNotKnow(t *testing.T) {
	core, logged := observer.New(zap.InfoLevel)
	c := newCluster(t, 3, func(_ int, o *Options) { o.Logger = zap.New(core) })
	lead := c.leader()
	lead.put("a", "1")
	c.agree()
	must(t, lead.healing.InitialCheck(lead.context()))
	if logged.FilterMessage("initial corruption checking passed; no corruption").Len() != 1 {
		t.Errorf("three equal members: %v", logged.All())
	}
	for _, m := range c.members {
		if m != lead {
			m.healing.Valve.Close()
			defer m.healing.Valve.Open()
		}
	}
	lead.put("a", "2")
	must(t, lead.healing.InitialCheck(lead.context()))
	if logged.FilterMessage("initial corruption checking passed; no corruption").Len() != 1 {
		t.Error("two members that are behind were called clean")
	}
}
