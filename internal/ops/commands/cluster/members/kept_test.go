package members

import (
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
)

func TestOnlyAPlainRestartOfALargeEtcdKeepsItsComparison(t *testing.T) {
	type restart struct {
		before, after facts.Member
		definition
		MemberRestart
	}
	for name, change := range map[string]func(*restart){
		"":                     func(*restart) {},
		"another release":      func(r *restart) { r.after.Server = version.V(3, 5, 30) },
		"another member":       func(r *restart) { r.after.ID++ },
		"a small store":        func(r *restart) { r.after.DBSize = 1 << 20 },
		"Theseus":              func(r *restart) { r.before.Theseus, r.after.Theseus = "0.9.0", "0.9.0" },
		"a changed setting":    func(r *restart) { r.Changes = []setting.Change{{Flag: "log-level", Value: "warn"}} },
		"another directory":    func(r *restart) { r.Settings.DataDir = "/other" },
		"an unknown directory": func(r *restart) { r.State.DataDir = "" },
		"an unhealthy member":  func(r *restart) { r.before.Healthy = false },
		"a replacement":        func(r *restart) { r.MemberRestart = MemberRestart{} },
	} {
		large := facts.Member{Name: "m1", ID: 1, Leader: 1, Healthy: true, Server: version.V(3, 5, 21), DBSize: 1 << 30}
		r := restart{before: large, after: large, MemberRestart: MemberRestart{Name: "m1"}}
		r.Running, r.State.DataDir, r.Settings.DataDir = true, "/data", "/data"
		change(&r)
		var kept keptData
		kept.stopping(r.before, r.definition, r.MemberRestart)
		if got, want := kept.covers(r.after), name == ""; got != want {
			t.Errorf("with %q: covered is %t, want %t", name, got, want)
		}
	}
}
