package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/compat"
	"theseus/test/harness/tier"
)

var (
	messageID     = regexp.MustCompile(`\b[0-9a-f]{12,16}\b`)
	messageNumber = regexp.MustCompile(`\b\d+\b`)
)

// said is one kind of message: its level and text without ids and numbers, and the fields
// that it came with.
type said map[string]map[string]bool

// read takes in a log of either format.
func (s said) read(log string) {
	for _, line := range strings.Split(log, "\n") {
		fields := map[string]any{}
		if f := strings.Split(line, "\t"); len(f) > 3 { // console
			_ = json.Unmarshal([]byte(f[len(f)-1]), &fields) // the last column, if there are any
			text := f[3]
			if len(f) > 4 && !strings.HasPrefix(f[4], "{") { // a named logger
				text = f[4]
			}
			fields["level"], fields["msg"] = f[1], text
		} else if json.Unmarshal([]byte(line), &fields) != nil {
			continue
		}
		text := messageNumber.ReplaceAllString(messageID.ReplaceAllString(fmt.Sprint(fields["msg"]), "ID"), "N")
		key := fmt.Sprintf("%s | %s", fields["level"], text)
		if s[key] == nil {
			s[key] = map[string]bool{}
		}
		for name := range fields {
			if !slices.Contains([]string{"level", "msg", "ts", "caller", "logger", "stacktrace"}, name) {
				s[key][name] = true
			}
		}
	}
}

// life has a cluster of b do what operators look for in a log, and returns what it said.
func life(t *testing.T, b cluster.Binary) said {
	t.Helper()
	c := cluster.New(t, cluster.Options{Binary: b, MemberOf: func(i int) []string {
		if i == 0 || b.Minor() < 6 {
			return nil
		}
		return []string{"--log-format=console"}
	}})
	cli := c.Client()
	defer func() { _ = cli.Close() }()
	do := func(what string, f func(ctx context.Context) error) {
		t.Helper()
		if err := cluster.Change(t, f); err != nil {
			t.Fatalf("%s: %v", what, err)
		}
	}
	do("put", func(ctx context.Context) error { _, err := cli.Put(ctx, "a", "b"); return err })
	do("compact", func(ctx context.Context) error { _, err := cli.Compact(ctx, 2); return err })
	do("defragment", func(ctx context.Context) error { _, err := cli.Defragment(ctx, c.Members[0].ClientURL()); return err })
	do("snapshot", func(ctx context.Context) error {
		r, err := cli.Snapshot(ctx)
		if err == nil {
			_, err = io.Copy(io.Discard, r)
		}
		return err
	})
	second := c.Join(b, false)
	second.WaitHealthy()
	learner := c.Join(b, true)
	do("promote", func(ctx context.Context) error { _, err := cli.MemberPromote(ctx, learner.ID()); return err })
	do("update", func(ctx context.Context) error {
		_, err := cli.MemberUpdate(ctx, learner.ID(), []string{learner.PeerURL()})
		return err
	})
	do("hand over", func(ctx context.Context) error {
		if c.Leader() == 1 {
			return nil
		}
		_, err := cli.MoveLeader(ctx, second.ID())
		return err
	})
	do("remove", func(ctx context.Context) error { _, err := cli.MemberRemove(ctx, learner.ID()); return err })
	_ = learner.WaitExit()
	c.Members[0].Stop()
	c.Members[0].Start()
	c.Members[0].WaitHealthy()
	all := said{}
	for _, m := range c.Members {
		if m.Running() {
			m.Stop()
		}
		all.read(m.Log())
	}
	return all
}

// wellKnown is the golden list, for a version of etcd.
func wellKnown(t *testing.T, minor int) map[string][]string {
	t.Helper()
	text, err := os.ReadFile("testdata/messages.txt")
	must(t, err)
	all := map[string][]string{}
	for _, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		part := strings.SplitN(line, " | ", 4)
		var since int
		_, err := fmt.Sscanf(part[0], "3.%d", &since)
		must(t, err)
		if since <= minor {
			fields := ""
			if len(part) == 4 {
				fields = part[3]
			}
			all[part[1]+" | "+part[2]] = strings.Fields(fields)
		}
	}
	return all
}

// TestSameMessages holds etcd and ours to the list of messages that operators look for. Ours
// writes its first member's log as JSON, and those of the others for people.
func TestSameMessages(t *testing.T) {
	tier.Need(t, tier.Long)
	minors := []string{"", "3.7"}
	if tier.Runs(tier.Long) {
		minors = []string{"", "3.5", "3.6", "3.7"}
	}
	for _, minor := range minors {
		t.Run("etcd "+minor, func(t *testing.T) {
			t.Parallel()
			b, n := cluster.Theseus(t), 7
			if minor != "" {
				b = cluster.Etcd(t, minor)
				n = b.Minor()
			}
			all, known := life(t, b), wellKnown(t, n)
			if b.Ours() {
				var rows []compat.Row
				for _, message := range slices.Sorted(maps.Keys(known)) {
					rows = append(rows, compat.Row{Name: strings.ReplaceAll(message, " | ", ": "), Is: compat.Same})
				}
				compat.Table(t, "log", "message", rows) // that it is true is tested below
			}
			for message, fields := range known {
				got, ok := all[message]
				if !ok {
					t.Errorf("never said: %s", message)
				}
				for _, f := range fields {
					if ok && !got[f] {
						t.Errorf("%s: without %s", message, f)
					}
				}
			}
		})
	}
}
