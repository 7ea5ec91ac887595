package control

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/survey"
)

// model elects the worst leader that Raft allows, two seconds after each start.
type model struct {
	mu      sync.Mutex
	members []*member
	events  []string
	led     uint64 // the last index that the leader had when it was elected
}

type member struct {
	executor.Executor // any other call panics
	c                 *model

	name                                    string
	last                                    facts.Position
	running, looping, exits, cutOff, offAir bool
}

func (c *model) elect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	up := lists.Filter(c.members, func(m *member) bool { return m.running && !m.cutOff })
	quorum := facts.Quorum(len(c.members))
	if len(up) < quorum {
		return
	}
	slices.SortFunc(up, func(a, b *member) int { return a.last.Compare(b.last) })
	won := up[quorum-1].last
	if c.led == 0 {
		c.led = won.Index
	}
	for _, m := range up {
		m.last = facts.Position{Term: won.Term + 1, Index: won.Index + 1}
	}
}

func (c *model) start(group []string) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, strings.Join(group, "+"))
	for _, m := range c.members {
		if !slices.Contains(group, m.name) {
			continue
		}
		if m.running = !m.exits; m.exits {
			err = errors.New(m.name + " has exited")
		}
	}
	time.AfterFunc(2*time.Second, c.elect)
	return err
}

func (m *member) Inspect(context.Context) (executor.State, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	if m.offAir {
		return executor.State{}, errors.New("no route")
	}
	return executor.State{Running: m.running}, nil
}

func (m *member) Stop(context.Context) error {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	if m.running || m.looping {
		m.c.events = append(m.c.events, "stop "+m.name)
	}
	m.running, m.looping = false, false
	return nil
}

func (m *member) Definition(context.Context) (executor.Definition, error) {
	m.c.mu.Lock()
	defer m.c.mu.Unlock()
	return executor.Definition{Args: []string{"--name", m.name, "--data-dir", "/" + m.name}, Active: m.running || m.looping,
		HostPath: func(_ context.Context, name string) (string, error) { return name, nil },
		ReadFile: func(context.Context, string) ([]byte, error) { return nil, fs.ErrNotExist }}, nil
}

func (m *member) OpenData(context.Context) (hostdata.Dir, error) { return data{m: m}, nil }

type data struct {
	hostdata.Dir
	m *member
}

func (data) Close() error                 { return nil }
func (data) Unused(context.Context) error { return nil }

func (data) Usage(context.Context) (hostdata.Usage, error) {
	return hostdata.Usage{Exists: true, HasWAL: true}, nil
}

func (d data) Describe(context.Context) (facts.Offline, facts.V2Disk, error) {
	d.m.c.mu.Lock()
	defer d.m.c.mu.Unlock()
	log := facts.RaftLog{ID: uint64(slices.Index(d.m.c.members, d.m) + 1), ClusterID: 9, Last: d.m.last}
	for i := range d.m.c.members {
		log.Voters = append(log.Voters, uint64(i+1))
	}
	return facts.Offline{Log: log}, facts.V2Disk{}, nil
}

// newModel returns stopped members whose logs end at the given indexes.
func newModel(indexes []uint64) (*model, *Gate) {
	c, inv, hosts := &model{}, &inventory.Inventory{}, map[string]executor.Executor{}
	for i, index := range indexes {
		m := &member{c: c, name: fmt.Sprint("m", i+1), last: facts.Position{Term: 2, Index: index}}
		c.members, hosts[m.name] = append(c.members, m), m
		inv.Members = append(inv.Members, inventory.Member{Name: m.name})
	}
	return c, Members{Hosts: survey.Opened(inv, hosts), Limits: inventory.DefaultLimits}.Gate(inventory.Names(inv))
}

func TestStart(t *testing.T) {
	three, five := []uint64{3, 40, 20}, []uint64{3, 40, 20, 10, 3}
	for _, c := range []struct {
		name    string
		logs    []uint64
		arrange func(m []*member, g *Gate)
		events  string
		led     uint64
		says    string
		within  time.Duration
	}{
		{"equal logs", []uint64{40, 40, 40}, func([]*member, *Gate) {}, "m1+m2+m3", 40, "", 0},
		{"one is emptied and one behind", three, func([]*member, *Gate) {}, "m2+m3, m1", 40, "", 4 * time.Second},
		{"five", five, func([]*member, *Gate) {}, "m2+m3+m4, m1+m5", 40, "", 4 * time.Second},
		{"a supervisor restarts one", three, func(m []*member, _ *Gate) { m[0].looping = true }, "stop m1, m2+m3, m1", 40, "", 4 * time.Second},
		{"one runs without a leader", three, func(m []*member, _ *Gate) { m[0].running = true }, "m2+m1, m3", 40, "", 4 * time.Second},
		{"the partner exits", three, func(m []*member, _ *Gate) { m[2].exits = true }, "m2+m3, m1", 40, "m3 has exited", 0},
		{"the partner is cut off", three, func(m []*member, _ *Gate) { m[2].cutOff = true }, "m2+m3, stop m3, m1, m3", 40, "", time.Minute},
		{"the newest exits", three, func(m []*member, _ *Gate) { m[1].exits = true }, "m2+m3", 0, "did not start m1: m2 has the newest log", time.Second},
		{"a quorum runs and elects nobody", three, func(m []*member, _ *Gate) { m[0].running, m[2].running = true, true }, "", 0, "already run as a quorum", 30 * time.Second},
		{"one that runs is stuck", three, func(m []*member, _ *Gate) { m[1].running, m[2].running, m[2].cutOff = true, true, true }, "", 0, "have not caught up", time.Minute},
		{"an interrupt", three, func(m []*member, g *Gate) { m[1].cutOff, g.Interrupted = true, func() bool { return true } }, "m2+m3", 0, "did not start m1", 25 * time.Second},
		{"an undo starts all in the end", three, func(m []*member, g *Gate) { m[1].cutOff, g.Lenient = true, true }, "m2+m3, m1", 20, "", 25 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cluster, gate := newModel(c.logs)
				c.arrange(cluster.members, gate)
				pending, began := gate.Names, time.Now()
				if c.events == "" {
					pending = lists.Map(lists.Filter(cluster.members, func(m *member) bool { return !m.running }), func(m *member) string { return m.name })
				}
				err := gate.Start(t.Context(), pending, cluster.start)
				took := time.Since(began)
				time.Sleep(time.Minute)
				synctest.Wait()
				if (err == nil) != (c.says == "") || !strings.Contains(fmt.Sprint(err), c.says) {
					t.Errorf("got %v, want %q", err, c.says)
				}
				if got := strings.Join(cluster.events, ", "); got != c.events || cluster.led != c.led || took > c.within {
					t.Errorf("got %q in %s, and a leader with %d entries; want %q and %d", got, took, cluster.led, c.events, c.led)
				}
			})
		})
	}
}

func TestOrder_leavesOutAnUnreachableMember(t *testing.T) {
	cluster, gate := newModel([]uint64{20, 40, 90})
	cluster.members[2].offAir = true
	groups, err := gate.Order(t.Context(), []string{"m1", "m2"})
	if _, reasons := gate.Unread(); err != nil || fmt.Sprint(groups, reasons) != "[[m2 m1]] [the log of m3 cannot be read: no route]" {
		t.Errorf("got %s, %q, %v", groups, reasons, err)
	}
}
