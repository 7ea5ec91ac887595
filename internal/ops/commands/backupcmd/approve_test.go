package backupcmd

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/manifest"
	"theseus/internal/statemachine/authstate"
)

func TestWhatARestoreRefuses(t *testing.T) {
	v2 := func(s *restored) { s.V2, s.from.Versions.Server = &manifest.V2Store{Keys: 1}, "3.5.9" }
	runs := func(r facts.Release) func(*restored) {
		return func(s *restored) { v2(s); s.programs, s.latest.Backup.Versions.Server = []facts.Release{r}, "3.7.0" }
	}
	for name, c := range map[string]struct {
		state           func(*restored)
		refusal, accept string
	}{
		"a later state":    {state: func(s *restored) { s.latest.Revision = 5_000_000 }},
		"v2 keys":          {state: v2},
		"v2 for Theseus":   {state: runs(facts.Release{Version: version.V3_7, Theseus: true})},
		"v2 for etcd 3.5":  {state: runs(facts.Release{Version: version.V3_5})},
		"v2 for etcd 3.6":  {runs(facts.Release{Version: version.V3_6}), "runs etcd 3.6", "--keep-v2"},
		"v2 after a move":  {func(s *restored) { v2(s); s.latest.Backup.Versions.Server = "3.6.1" }, "--no-v2", "--keep-v2"},
		"v2 passwords":     {func(s *restored) { v2(s); s.V2.AuthLost = true }, "v2 authentication", "--allow-auth-off"},
		"an unknown lease": {func(s *restored) { s.Database.ShortenedLeases, s.Database.LeasesKnownAt = 1, 90 }, "--revision 90", "--allow-short-leases"},
		"authentication": {func(s *restored) {
			s.Auth, s.latest.Auth = new(backup.AuthState), &backup.AuthState{Version: authstate.Version{Enabled: true}}
		}, "full access", "--allow-auth-off"},
	} {
		approve := func(line string) error {
			var cmd call
			flags := pflag.NewFlagSet("", pflag.ContinueOnError)
			cmd.addRestore(flags)
			if err := flags.Parse(strings.Fields(line)); err != nil {
				t.Fatal(err)
			}
			s := restored{Reached: backup.Reached{Revision: 100}}
			c.state(&s)
			return asRefusal(cmd.approve(nil, s))
		}
		if err := approve(""); (err != nil) != (c.refusal != "") || (err != nil && !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
		if err := approve(c.accept); err != nil {
			t.Errorf("%s with %s: %v", name, c.accept, err)
		}
	}
}

func TestOneMemberOfSeveralNeedsTheRevisionOfAll(t *testing.T) {
	const two = "--initial-cluster a=http://a:2380,b=http://b:2380 "
	for line, refused := range map[string]bool{
		two + "--name a":              true,
		two + "--name a --kubernetes": true,
		two:                           false,
		two + "--name a --bump-revision 900 --mark-compacted":        false,
		two + "--name a --keep-revisions":                            false,
		two + "--name a --history all":                               false,
		"--initial-cluster a=http://a:2380,a=http://b:2380 --name a": false,
	} {
		var cmd call
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		cmd.addRestore(flags)
		if err := flags.Parse(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		err := asRefusal(cmd.approve(nil, restored{Reached: backup.Reached{Revision: 100, StartRevision: 1000}}))
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "--bump-revision 900 --mark-compacted --revision 100")) {
			t.Errorf("%s: got %v", line, err)
		}
	}
}
