package lineage

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// after returns the state after writes of the form KEY=VALUE, and deletions of the form KEY.
func after(t *testing.T, writes string) State {
	s := State{Revision: 1, Term: 2}
	sampler := NewSampler()
	created := map[string]int64{}
	for write := range strings.FieldsSeq(writes) {
		s.Revision++
		key, value, put := strings.Cut(write, "=")
		if !put {
			delete(created, key)
		} else if created[key] == 0 {
			created[key] = s.Revision
		}
		raw, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: created[key]})
		if err != nil || sampler.Add(s.Revision, !put, raw) != nil {
			t.Fatal("cannot add", write)
		}
	}
	s.Keys = int64(len(created))
	s.Sample = sampler.Sample(s.Revision)
	return s
}

func TestAfter(t *testing.T) {
	const old = "a=1 b=1 c=1 d=1 "
	for name, c := range map[string]struct{ writes, want string }{
		"continued":                {old + "a=2 e=1", ""},
		"all keys deleted":         {old + "a b c d", ""},
		"restored by hand":         {"a=1 b=1 c=1", "open"},
		"restored, and written to": {"a=1 b=1 c=1 xx=1 y=1", "open"},
		"empty":                    {"", "open"},
		"other keys":               {"vv=1 ww=1 xx=1 yy=1 zz=1", "open"},
		"other values":             {"a=22 b=22 c=22 d=22", "open"},
		"only a heartbeat":         {"a=1 a=1 a=1", "open"},
		"the first write again":    {"a=1", "open"},
	} {
		for _, encrypted := range []bool{false, true} {
			from := after(t, old)
			from.Sample = NewRecord(from.Sample, nil, encrypted).Sample
			got := ""
			for _, e := range Endings(nil).After(Step{From: from, To: after(t, c.writes)}) {
				got = map[bool]string{true: "open", false: "closed"}[e.Open]
			}
			if got != c.want {
				t.Errorf("%s, encrypted %v: got %q, want %q", name, encrypted, got, c.want)
			}
		}
	}
}

func TestOnlyTheLostDataClosesAnEnding(t *testing.T) {
	good := after(t, "a=1 b=1 c=1")
	first := after(t, "x=1")
	second := after(t, "y=1 z=1")
	restored := second
	restored.Term += 5000
	all := Endings(nil).After(Step{From: good, To: first}).After(Step{From: first, To: second})
	all = all.After(Step{From: second, To: restored})
	if len(all) != 2 || all.Lost() == nil || all.Lost().Keys != 3 {
		t.Fatalf("after two wipes and a wrong restore: %v", all)
	}
	if all = all.After(Step{From: restored, To: good}); len(all) != 2 || all.Lost() != nil {
		t.Errorf("after the right restore: %v", all)
	}
	empty := after(t, "")
	if all = Endings(nil).After(Step{From: good, To: empty}).After(Step{From: empty, To: good}); all.Lost() != nil {
		t.Errorf("after the disk is back: %v", all)
	}
}

func TestReseededStoreIsNotTheLostData(t *testing.T) {
	good := after(t, "a=1 b=1 c=1 user=1")
	seeded := after(t, "a=1 b=1 c=1")
	grown := after(t, "a=1 b=1 c=1 x=1 y=1")
	raised := func(s State) State {
		s.Term += 5000
		return s
	}
	lost := Endings(nil).After(Step{From: good, To: seeded, Ending: Ending{Backup: "good"}})
	for name, c := range map[string]struct {
		step Step
		back bool
	}{
		"installed again":            {Step{From: grown, To: seeded}, false},
		"recovered":                  {Step{From: seeded, To: raised(seeded)}, false},
		"only the sample is the old": {Step{From: grown, To: good, Unconfirmed: []string{"good"}}, false},
		"restored by Theseus":        {Step{From: seeded, To: raised(good), Unconfirmed: []string{"good"}}, true},
		"restored by hand":           {Step{From: grown, To: good}, true},
	} {
		if back := !lost.After(c.step)[0].Open; back != c.back {
			t.Errorf("%s: the data counts as back: %v", name, back)
		}
	}
	if all := Endings(nil).After(Step{From: good, To: raised(seeded), Unproven: true}); all.Lost() == nil {
		t.Error("a restore by another tool passes because the member has raised its term")
	}
	if all := Endings(nil).After(Step{From: grown, To: good, Differs: true, Unproven: true, Jumped: true}); all.Lost() != nil {
		t.Error("a restore with a jump is reported because its etcd members began in term 1")
	}
	if old := (&Record{Endings: Endings{{Doubtful: true}}}); old.Current().Lost() == nil {
		t.Error("a doubtful ending of an earlier release is not reported")
	}
}

func TestLargeStoreContinuesItself(t *testing.T) {
	var puts, deletions strings.Builder
	for i := range 3 * spareKeys {
		fmt.Fprintf(&puts, "k%d=1 ", i)
		if i < 2*spareKeys {
			fmt.Fprintf(&deletions, "k%d ", i)
		}
	}
	from := after(t, puts.String())
	if len(from.Sample.Keys) != sampleKeys || from.Diverges(after(t, puts.String()+deletions.String())) {
		t.Errorf("sample %+v", from.Sample)
	}
}

func FuzzSample(f *testing.F) {
	f.Add([]byte(`{"keys":"AAAAAAAAAAIAAAAAAAAAAwAAAAEAAAAHAAAAAQAAAAk=","horizon":3}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var s, again Sample
		if json.Unmarshal(text, &s) != nil {
			return
		}
		encoded, err := json.Marshal(s)
		if err != nil || json.Unmarshal(encoded, &again) != nil || !slices.Equal(s.Keys, again.Keys) {
			t.Errorf("%s becomes %s, %v", text, encoded, err)
		}
	})
}

func TestEachLostStateStaysReported(t *testing.T) {
	for _, sampled := range []bool{true, false} {
		original := after(t, "a=1 b=1 c=1")
		between := after(t, "v=1 w=1 x=1 y=1 z=1")
		last := after(t, "q=1")
		all := Endings(nil).After(Step{From: original, To: between}).After(Step{From: between, To: last})
		if !sampled {
			all[0].Sample = nil
			all[1].Sample = nil
		}
		if open := all.Unsettled(); len(open) != 2 || open[0].Keys != 3 {
			t.Fatalf("after two wipes: %v", open)
		}
		between.Term += 5000
		open := all.After(Step{From: last, To: between}).Unsettled()
		if len(open) != 1 || open[0].Keys != 3 || open[0].Bypassed {
			t.Errorf("after a restore of the data in between: %v", open)
		}
		original.Term += 5000
		open = all.After(Step{From: last, To: original}).Unsettled()
		if len(open) != 1 || open[0].Keys != 5 || !open[0].Bypassed {
			t.Errorf("after a restore of the original: %v", open)
		}
		all[1].Until = all[0].Replaced.AddDate(0, 1, 0)
		if all.Lost().Keys != 5 {
			t.Error("an old loss comes before that of an established history")
		}
	}
}
