package control

import (
	"context"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/election"
	"theseus/internal/ops/observe/logpeek"
	"theseus/internal/ops/observe/survey"
)

// sighting is how the reading of a member's log has gone.
type sighting struct {
	usage   hostdata.Usage // when the log was last read
	err     error          // why it never was
	ignored bool           // nothing can be learned of the member, or done about it
	current bool           // the latest try has read the log

	exchanged bool // it was stopped once, to let another member complete the quorum
}

// Unread returns the members whose logs could not be read, and a sentence on each.
func (g *Gate) Unread() (names, reasons []string) {
	for _, name := range g.Names {
		if s := g.seen[name]; s != nil && s.err != nil {
			names = append(names, name)
			reasons = append(reasons, "the log of "+name+" cannot be read: "+remote.OneLine(s.err))
		}
	}
	return names, reasons
}

// Look reads the hosts, and the logs that have changed. Of the members that run, it reads again only those behind.
func (g *Gate) Look(ctx context.Context) election.Field { return g.look(ctx, true) }

// look is [Gate.Look]. Without progress, members that run keep the logs that they were seen to have.
func (g *Gate) look(ctx context.Context, progress bool) election.Field {
	if len(g.Names) < 2 {
		return g.field
	}
	first := g.seen == nil
	if first {
		g.seen = map[string]*sighting{}
		for _, name := range g.Names {
			g.seen[name] = &sighting{}
		}
	}
	members := wait.Collect(g.Names, func(name string) election.Member {
		m := g.field.Member(name)
		return g.read(ctx, m, first, first || (progress && g.field.Behind(m)))
	})
	if first {
		g.field = election.Of(members)
	} else {
		g.field = g.field.With(members)
	}
	return g.field
}

// read returns a member as it is now. What cannot be read again stays as it was. live also reads a log that is in use.
func (g *Gate) read(ctx context.Context, m election.Member, first, live bool) election.Member {
	s := g.seen[m.Name]
	if s.ignored {
		return m
	}
	h := g.Members.Hosts.One(ctx, survey.Data, m.Name)
	if h.StateErr != nil {
		s.current = false
		if first {
			s.err, s.ignored = h.StateErr, true
		}
		return m
	}
	if m.State = election.Down; h.Running {
		m.State = election.Running
	} else if h.BetweenStarts() {
		m.State = election.Looping
	}
	unchanged := s.usage.Fingerprint != "" && s.usage.Fingerprint == h.Usage.Fingerprint
	if (h.Running && !live) || (!h.Running && unchanged) {
		return m
	}
	var log logpeek.Log
	err := h.DataErr
	if err == nil && h.Usage.HasWAL {
		log, err = logpeek.Read(ctx, g.Members.Hosts, m.Name)
	}
	if s.current = err == nil; s.current {
		m.Log, s.usage, s.err = log.Raft, h.Usage, nil
	} else if !m.Log.Known() {
		s.usage, s.err = h.Usage, err
	}
	if s.ignored = first && h.Running && !m.Log.Known(); s.ignored {
		m.State = election.Down
	}
	return m
}

// loadTime is how long a slow member takes to open or to receive the largest data directory.
func (g *Gate) loadTime() time.Duration {
	var bytes int64
	for _, s := range g.seen {
		bytes = max(bytes, s.usage.Bytes)
	}
	return time.Duration(bytes/slowBytes) * time.Second
}
