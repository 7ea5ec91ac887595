package hosttest

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"theseus/internal/etcd/setting"
	"theseus/internal/ops/host/executor"
)

// EditAndReverse takes a running member through an edit of its settings and back. After each, it checks
// the settings that Inspect reports, and calls check.
func EditAndReverse(t *testing.T, x executor.Executor, changes []setting.Change, check func(edited bool)) {
	t.Helper()
	plan := func(changes []setting.Change) *executor.Edit {
		e, err := x.PlanEdit(t.Context(), changes)
		must(t, err)
		return e
	}
	unknown := plan([]setting.Change{{Flag: "no-such-flag", Value: "1", Source: setting.FromVariable}})
	Refused(t, unknown.Check(t.Context()), executor.SettingRejected, "no-such-flag")
	var patches []executor.Patch
	for _, edited := range []bool{true, false} {
		e := plan(changes)
		must(t, e.Check(t.Context()))
		if err := e.Apply(t.Context()); !errors.Is(err, executor.ErrStillRunning) {
			t.Fatalf("the edit of a running member: %v", err)
		}
		Do(t, "stop", x.Stop)
		e = plan(changes)
		e.Restore(t.Context(), patches)
		patches = e.Reverse()
		Do(t, "edit", e.Apply)
		Do(t, "start", x.Start)
		changes = e.Edits.Reverse()
		for _, one := range e.Edits {
			if got := Inspect(t, x).Settings().Value(one.Flag); got != one.Value {
				t.Errorf("the member runs with %s=%q, want %q", one.Flag, got, one.Value)
			}
		}
		check(edited)
	}
}

// AwkwardValue has all that some kind of definition treats specially.
const AwkwardValue = ` {"a": 'b'} $HOME ${X} $$ %H %% \n \\ # ; & * ~ é ` + "`c` \\"

// ForeignComment is a comment, without its line break, in Latin-1 and GBK. Its last character spells one of
// YAML's line breaks in UTF-8.
const ForeignComment = "# caf\xe9 \xca\xfd\xbe\xdd \xc2\x85"

// CheckForm sets and removes settings in a definition that has --initial-cluster-token, with random values.
// Each must read back, a [ForeignComment] must stay, and the reverse must restore the bytes. If not nil,
// actual returns the flags and variables as the program that really reads such definitions sees them.
func CheckForm[T any](t *testing.T, form executor.Form[T], old T, text func(T) []byte, actual func(T) setting.Member) {
	t.Helper()
	const present, absent = "initial-cluster-token", "discovery-srv-name"
	random := rand.New(rand.NewPCG(1, 2))
	parts := append(strings.Fields(AwkwardValue+` " ' $ % - = , : [ no 1`), " ")
	before, err := form.Read(old)
	if err != nil || before.Value(present) == "" {
		t.Fatalf("%s\nhas %v, %v", text(old), before.Values(), err)
	}
	for i := range 60 {
		value := AwkwardValue
		if i > 0 {
			random.Shuffle(len(parts), func(a, b int) { parts[a], parts[b] = parts[b], parts[a] })
			value = strings.Join(parts[:2+i%4], "")
		}
		changes := []setting.Change{{Flag: present, Value: value}, {Flag: absent, Value: value}}
		if i%10 == 9 {
			changes[0] = setting.Change{Flag: present, Unset: true}
		}
		e := &executor.Edit{Edits: before.Edits(changes)}
		edited, err := form.Rewrite(e, "it", old)
		if err != nil {
			t.Errorf("%s\nwith %v: %v", text(old), changes, err)
			return
		}
		after, err := form.Read(edited)
		must(t, err)
		if actual != nil {
			after = actual(edited)
		}
		if after.Value(present) != changes[0].Value || after.Value(absent) != value {
			t.Fatalf("%s\nhas %q, want %q", text(edited), after.Values(), changes)
		}
		if comment := []byte(ForeignComment); bytes.Count(text(edited), comment) != bytes.Count(text(old), comment) {
			t.Fatalf("a comment has changed:\n%q\nbecomes\n%q", text(old), text(edited))
		}
		e.Files = []executor.FileEdit{{Old: text(old), Text: text(edited)}}
		if back, ok := e.Reverse()[0].Apply(text(edited)); !ok || !bytes.Equal(back, text(old)) {
			t.Fatalf("%s\nis reversed to\n%s", text(old), back)
		}
	}
}
