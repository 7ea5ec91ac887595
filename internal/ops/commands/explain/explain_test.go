package explain

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/loadstats"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/top"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/run/display"
)

// TestFindings reads situations, and writes what is found.
//
// Each starts as three members that do nothing. "m1 NAME=VALUE…" changes a member: connect,
// answer and quorum are times, sync, commit and apply are TIME*COUNT within the span, started
// is how long ago; size, quota, lag, state and next are what a look says; any other name is a metric that
// grew by so much, or stands there. "writes PREFIX N" is how many changes there were,
// "keys PREFIX N BYTES" what is stored.
func TestFindings(t *testing.T) {
	datadriven.RunTest(t, "testdata/findings", func(t *testing.T, d *datadriven.TestData) string {
		f := idle()
		for line := range strings.Lines(d.Input) {
			if err := f.change(strings.Fields(line)); err != nil {
				t.Fatalf("%s: %q: %v", d.Pos, line, err)
			}
		}
		r := Explain(f)
		var b strings.Builder
		b.WriteString(r.Verdict + "\n")
		for _, x := range r.Findings {
			fmt.Fprintf(&b, "  %.0f %s of %s: %s | %s | %s\n", x.Weight, x.What, x.Who, x.Text, x.Figures, x.Next)
		}
		for _, line := range append([]string{r.Leader}, r.Notes...) {
			b.WriteString(line + "\n")
		}
		return b.String()
	})
}

// TestRecorded judges what real clusters showed (theseus explain -w facts).
func TestRecorded(t *testing.T) {
	datadriven.RunTest(t, "testdata/reports", func(t *testing.T, d *datadriven.TestData) string {
		b, err := os.ReadFile(filepath.Join("testdata/recorded", d.Cmd+".json"))
		if err != nil {
			t.Fatal(err)
		}
		var f Facts
		if err := json.Unmarshal(b, &f); err != nil {
			t.Fatal(err)
		}
		return Explain(f).Text()
	})
}

func TestUnknownLagIsNotShownAsUsage(t *testing.T) {
	f := idle()
	for i := range f.Cluster.Members {
		f.Cluster.Members[i].Lag = -1
	}
	if text := Explain(f).Text(); strings.Contains(text, "entries behind") {
		t.Error(text)
	}
}

var taken = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func idle() (f Facts) {
	f.Cluster = top.Cluster{Taken: taken, Revision: 1000, Healthy: true, Verdict: "healthy: 3 members, tolerates 1 failure"}
	f.Writes.Seconds = 2
	for i, role := range []string{"follower", "leader", "follower"} {
		name := "m" + strconv.Itoa(i+1)
		f.Cluster.Members = append(f.Cluster.Members, top.Member{Row: display.Row{Name: name, Role: role, State: "healthy"}, Healthy: true, ID: strconv.Itoa(i + 1), Endpoint: "http://" + name + ":2379", DBSize: 1 << 20, Quota: 2 << 30})
		f.Looks = append(f.Looks, Look{Connect: time.Millisecond / 10, Answer: time.Millisecond, Quorum: 2 * time.Millisecond,
			Before: Numbers{taken, map[string]float64{}}, After: Numbers{taken.Add(2 * time.Second), map[string]float64{"process_start_time_seconds": float64(taken.Add(-time.Hour).Unix()), "etcd_server_leader_changes_seen_total": 1}}})
	}
	return f
}

func (f *Facts) change(words []string) error {
	at := 0
	switch words[0] {
	case "no-quorum":
		f.Cluster.Problems = []condition.Found{{Topic: condition.AboutQuorum, Who: "the cluster", Text: "no quorum", Fix: advice.Action("start them")}}
		return nil
	case "writes":
		n, err := strconv.ParseInt(words[2], 10, 64)
		f.Writes.Prefixes = map[string]int64{words[1]: n, "/else/": 10}
		return err
	case "toll": // reads a second below /hot/, by one of two clients; a watcher that is deaf
		n, err := strconv.ParseFloat(words[1], 64)
		for i := range f.Looks {
			f.Looks[i].Load = &loadstats.Page{}
		}
		f.Looks[0].Load = &loadstats.Page{Prefixes: map[string]loadstats.Cost{"/hot/": {Reads: 2 * n}, "/else/": {Reads: 2}},
			Clients: map[string]loadstats.Cost{"10.0.0.9": {Reads: 2 * n}, "10.0.0.8": {Reads: 2}}, Deaf: []loadstats.Deaf{{Client: "10.0.0.7:4711", Prefix: "/hot/"}}}
		return err
	case "led": // ID WAS SECONDS: who leads, who did, since when
		l := loadstats.Leader{Since: taken}
		_, err := fmt.Sscan(strings.Join(words[1:], " "), &l.ID, &l.Was, &at)
		l.Since = taken.Add(-time.Duration(at) * time.Second)
		f.Looks[0].Load = &loadstats.Page{Leader: l}
		return err
	case "keys":
		n, _ := strconv.ParseInt(words[2], 10, 64)
		size, err := strconv.ParseInt(words[3], 10, 64)
		f.Keys.Prefixes = map[string]Stored{words[1]: {Keys: n, Read: n, Bytes: size}}
		return err
	}
	var err error
	at, err = strconv.Atoi(strings.TrimPrefix(words[0], "m"))
	for _, w := range words[1:] {
		if err == nil {
			name, value, _ := strings.Cut(w, "=")
			err = set(&f.Cluster.Members[at-1], &f.Looks[at-1], name, value)
		}
	}
	return err
}

// histograms are by their short names.
var histograms = map[string]string{"sync": "etcd_disk_wal_fsync_duration_seconds", "commit": "etcd_disk_backend_commit_duration_seconds", "apply": "etcd_server_apply_duration_seconds"}

func set(m *top.Member, l *Look, name, value string) error {
	count := 1.0
	if h, ok := histograms[name]; ok {
		each, n, _ := strings.Cut(value, "*")
		count, _ = strconv.ParseFloat(n, 64)
		d, err := time.ParseDuration(each)
		l.After.Values[h+"_sum"], l.After.Values[h+"_count"] = d.Seconds()*count, count
		return err
	}
	d, err := time.ParseDuration(value)
	n, wrong := strconv.ParseFloat(value, 64)
	switch name {
	case "connect":
		l.Connect = d
	case "answer":
		l.Answer = d
	case "quorum":
		l.Quorum = d
	case "started":
		l.After.Values["process_start_time_seconds"] = float64(taken.Add(-d).Unix())
	default:
		err = wrong
	}
	switch name {
	case "size":
		m.DBSize = int64(n)
	case "quota":
		m.Quota = int64(n)
	case "lag":
		m.Lag = int64(n)
	case "role":
		m.Role, m.State, m.Fix, m.Healthy, err = value, "does not answer", advice.Action("look"), false, nil
	case "unwell":
		m.State, m.Healthy, err = value, false, nil
	case "state":
		m.State, m.Fix, m.Healthy, err = value, advice.Action("do something"), false, nil
	case "alarm":
		m.State, m.Fix, m.Alarms, err = "alarm "+value, advice.Action("make room"), []string{value}, nil
	case "standing": // the same before and after
		metric, v, _ := strings.Cut(value, ":")
		n, err = strconv.ParseFloat(v, 64)
		l.Before.Values[metric], l.After.Values[metric] = n, n
	default:
		if wrong == nil {
			l.After.Values[name] = n
		}
	}
	return err
}

func TestOutcome(t *testing.T) {
	slowHost := outcome.Of(outcome.Unverified("a host is slow", advice.Next{}))
	for name, c := range map[string]struct {
		change func(*Facts)
		code   int
	}{
		"idle":                 {func(*Facts) {}, 0},
		"a skipped scan":       {func(f *Facts) { f.Keys.Err = "skipped" }, 0},
		"no right to watch":    {func(f *Facts) { f.Writes = Writes{Err: "permission denied", Denied: true} }, 0},
		"a watch that failed":  {func(f *Facts) { f.Writes.Err = "no response" }, 4},
		"no metrics":           {func(f *Facts) { f.Looks[0].Silent = "404" }, 4},
		"a slow host":          {func(f *Facts) { f.Cluster.Report = slowHost }, 4},
		"a doubt and a defect": {func(f *Facts) { f.Cluster.Report, f.Cluster.Members[0].Healthy = slowHost, false }, 3},
	} {
		f := idle()
		c.change(&f)
		var out strings.Builder
		exit, _ := errors.AsType[command.Exit](show(f, "json", &out))
		var r Report
		if err := json.Unmarshal([]byte(out.String()), &r); err != nil {
			t.Fatal(err)
		}
		fine := strings.HasPrefix(r.Verdict, "no problems")
		if exit.Code != c.code || r.ExitCode() != c.code || r.Healthy != (c.code == 0) || fine != r.Healthy {
			t.Errorf("%s: exit code %d, outcome %s, well %v: %s", name, exit.Code, r.Outcome, r.Healthy, r.Verdict)
		}
	}
}
