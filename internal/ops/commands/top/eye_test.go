package top

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/client/ask"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// TestEyeFindsTheOthers names one member of a real cluster of three; one is then killed.
func TestEyeFindsTheOthers(t *testing.T) {
	short.SkipSlow(t)
	c := cluster.New(t, cluster.Options{Size: 3, Binary: cluster.Theseus(t)})
	dead := (c.Leader() + 1) % 3
	named := c.Members[(dead+1)%3]
	eye, err := New(inventory.Reach{Endpoints: []string{named.ClientURL()}})
	if err != nil {
		t.Fatal(err)
	}
	defer eye.Close()
	var got Cluster
	sees(t, func() error { // a look lasts a moment, in which a busy machine may not have all answers
		got = eye.Look(t.Context())
		if !got.Healthy || len(got.Members) != 3 || got.Members[dead].Latency == 0 || got.Members[dead].Quota == 0 || got.Members[dead].Lag < 0 {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	c.Members[dead].Kill()
	sees(t, func() error {
		got = eye.Look(t.Context())
		if m := got.Members[dead]; got.Healthy || len(got.Members) != 3 || m.Healthy || m.Fix.IsZero() || m.Role != "?" || !strings.HasPrefix(got.Verdict, m.Name) {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	sees(t, func() error {
		var out, errs bytes.Buffer
		code := command.Main(Command(), []string{"--endpoints", strings.TrimPrefix(named.ClientURL(), "http://"), "-o", "json"}, &out, &errs)
		var shown Cluster
		if err := json.Unmarshal(out.Bytes(), &shown); err != nil || code != 3 || shown.Verdict != got.Verdict {
			return fmt.Errorf("code %d, %v: %s%s", code, err, out.String(), errs.String())
		}
		return nil
	})
}

// sees looks until there is what is to be seen.
func sees(t *testing.T, look func() error) {
	t.Helper()
	if err := cluster.Eventually(t, func(context.Context) error { return look() }); err != nil {
		t.Fatal(err)
	}
}

// TestLookLeavesNothing looks at an etcd whose /health would leave entries in the log, on
// which etcd 3.6 ends.
func TestLookLeavesNothing(t *testing.T) {
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4")})
	endpoint := c.Members[0].ClientURL()
	eye, err := New(inventory.Reach{Endpoints: []string{endpoint}})
	if err != nil {
		t.Fatal(err)
	}
	defer eye.Close()
	index := func() uint64 {
		m := facts.Member{Endpoint: endpoint}
		if err := (ask.Asker{Client: c.Client()}).Status(t.Context(), &m); err != nil {
			t.Fatal(err)
		}
		return m.Index
	}
	sees(t, func() error {
		if got := eye.Look(t.Context()); !got.Healthy {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	const looks = 10 // the member may write an entry or two of its own meanwhile
	before := index()
	for range looks {
		eye.Look(t.Context())
	}
	if left := index() - before; left >= looks {
		t.Errorf("%d looks left %d entries in the log", looks, left)
	}
}
