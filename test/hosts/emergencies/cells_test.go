package emergencies

import (
	"hash/crc32"
	"slices"
	"testing"

	"theseus/internal/base/lists"
	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

// setup is how etcd is installed.
type setup struct {
	supervisor supervisor
	tls        bool
}

var setups = []setup{{systemd, false}, {systemd, true}, {compose, false}, {compose, true}}

func (s setup) String() string {
	if s.tls {
		return string(s.supervisor) + "-tls"
	}
	return string(s.supervisor) + "-plain"
}

// setups returns those in which an emergency can happen.
func (w way) setups() []setup {
	return slices.DeleteFunc(slices.Clone(setups), func(s setup) bool {
		return (w.needsTLS && !s.tls) || (w.needsPlain && s.tls) || (w.only != "" && w.only != s.supervisor)
	})
}

// TestMatrix runs each emergency in one setup, which follows from its name.
func TestMatrix(t *testing.T) {
	tier.Need(t, tier.Long)
	runCells(t, hosts.Debian12, func(w way, s setup) bool {
		all := w.setups()
		return s == all[crc32.ChecksumIEEE([]byte(w.name))%uint32(len(all))]
	})
}

func TestDebian13(t *testing.T) {
	tier.Need(t, tier.Long)
	cells := map[string]setup{
		"quorum-lost":    {systemd, false},
		"wrong-flag":     {systemd, false},
		"expired":        {systemd, true},
		"member-damaged": {compose, false},
		"compose-down":   {compose, true},
	}
	ran := 0
	runCells(t, hosts.Debian13, func(w way, s setup) bool {
		if cells[w.name] != s {
			return false
		}
		ran++
		return true
	})
	if ran != len(cells) {
		t.Errorf("only %d of these emergencies exist: %v", ran, cells)
	}
}

// runCells runs the selected emergencies. Each setup has its own hosts, and runs beside the others.
func runCells(t *testing.T, debian hosts.Debian, selected func(way, setup) bool) {
	for _, s := range setups {
		all := lists.Filter(slices.Concat(ways, comparisons, trials), func(w way) bool { return selected(w, s) })
		t.Run(s.String(), func(t *testing.T) {
			t.Parallel()
			boot(t, debian, s.supervisor).tryWays(t, all, s.tls)
		})
	}
}

func (m machines) tryWays(t *testing.T, all []way, tls bool) {
	for _, w := range all {
		t.Run(w.name, func(t *testing.T) {
			s := m.install(t, tls, w)
			w.happen(s)
			trouble := Trouble{Cause: w.cause, Refuse: w.refuse}
			if w.person != "" {
				trouble.Person = func() { s.on(w.person, s.members...) }
			}
			if w.cause != "" {
				trouble.Repair(t, s.shell, s.login())
			}
			s.check()
			if w.after != "" {
				s.on(w.after, s.members...)
			}
			s.theseus("top --once")
		})
	}
}
