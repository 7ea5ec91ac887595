package server

import (
	"context"
	"encoding/base64"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"theseus/api"
	"theseus/internal/hexid"
	"theseus/internal/rules"
	"theseus/internal/wait"
	"theseus/machine"
	"theseus/member"
	"theseus/opening"
	"theseus/version"
)

const (
	// pollTimeout bounds the wait for one member's version.
	pollTimeout = 2 * time.Second
	// pollRetry is the pause before members that did not respond are asked again.
	pollRetry = time.Second
	// cutDelay gives connected followers time to fetch entries before the log is cut behind them.
	cutDelay = time.Second
	// connectionCheck is how often the connections are checked during that delay.
	connectionCheck = 10 * time.Millisecond
	// noRecord is what a member reports to its peers in place of a record that it does not have.
	noRecord = "unknown"
)

// releases finds out what the members run, and keeps the rules.Record in the log current.
type releases struct {
	host host
	wake chan struct{}
	// changes counts the events after which a member may run something else.
	changes atomic.Uint64

	mu   sync.Mutex // guards last, and is held during a poll that refreshes it
	last poll

	// passed is the index of the last entry that passed the NOSPACE alarm.
	passed  atomic.Uint64
	wakeCut chan struct{}
}

func newReleases(h host) *releases {
	r := &releases{host: h, wake: make(chan struct{}, 1), wakeCut: make(chan struct{}, 1)}
	r.changed()
	return r
}

// poll is what all members said at one moment.
type poll struct {
	changes   uint64 // releases.changes when it began
	responses []rules.Response
	// current lists the members that run a Theseus which understands records and shrinking
	// transactions, or did so when they last responded.
	current []uint64
	// record is the record of such a member, if one has any.
	record *rules.Record
	// oldTheseus is true if a member runs Theseus 0.2.0 or older, which follows no etcd release.
	oldTheseus bool
}

func (p poll) complete() bool {
	return !slices.ContainsFunc(p.responses, func(r rules.Response) bool { return !r.Responded })
}

// theseusAlone reports whether every member is known to run a current Theseus.
func (p poll) theseusAlone() bool { return len(p.current) == len(p.responses) }

// next returns the record that should follow now; known is false if nothing says what it should be.
func (p poll) next(now machine.Rules, cluster version.Version) (record rules.Record, known bool) {
	if now.Source == machine.RulesUnknown && p.record != nil {
		now.Record = *p.record
	}
	record = now.Update(p.responses, cluster)
	return record, now.Source != machine.RulesUnknown || p.record != nil || len(record.Etcd) > 0
}

// changed is called when a member starts, joins or leaves, or the cluster version changes.
func (r *releases) changed() {
	r.changes.Add(1)
	wait.Signal(r.wake)
}

// ask polls all members.
func (r *releases) ask(ctx context.Context) poll {
	members := r.host.members().Members()
	p := poll{changes: r.changes.Load(), responses: make([]rules.Response, len(members))}
	records := make([]string, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		wg.Go(func() { p.responses[i], records[i] = r.askMember(ctx, m) })
	}
	wg.Wait()
	for i, response := range p.responses {
		if records[i] == "" {
			p.oldTheseus = p.oldTheseus || response.Responded && response.Etcd.IsZero()
			continue
		}
		p.current = append(p.current, response.ID)
		if encoded, err := base64.StdEncoding.DecodeString(records[i]); err == nil {
			if record, err := rules.Decode(encoded); err == nil {
				p.record = &record
			}
		}
	}
	return p
}

// askMember returns a member's response and, if it runs Theseus, what its RulesRecord returned.
func (r *releases) askMember(ctx context.Context, m member.Member) (rules.Response, string) {
	if m.ID == r.host.id {
		return rules.Response{ID: m.ID, Responded: true}, noRecord
	}
	for _, url := range m.PeerURLs {
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		versions, err := r.host.client.GetVersion(ctx, url)
		cancel()
		if err != nil {
			continue
		}
		if versions.Theseus {
			return rules.Response{ID: m.ID, Responded: true}, versions.Rules
		}
		if release, err := version.Parse(versions.Server); err == nil {
			return rules.Response{ID: m.ID, Responded: true, Etcd: release}, ""
		}
	}
	return rules.Response{ID: m.ID}, ""
}

// latest returns a poll made since the last change. It makes a new one if refresh is set.
func (r *releases) latest(ctx context.Context, refresh bool) poll {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !refresh && r.last.changes == r.changes.Load() {
		return r.last
	}
	p := r.ask(ctx)
	for _, response := range p.responses {
		if !response.Responded && slices.Contains(r.last.current, response.ID) {
			p.current = append(p.current, response.ID)
		}
	}
	if ctx.Err() == nil {
		r.last = p
	}
	return p
}

// besideEtcd reports whether a member runs etcd, or did when it last responded.
func (r *releases) besideEtcd(ctx context.Context) bool {
	record, _ := r.latest(ctx, false).next(r.host.Machine().Rules(), r.cluster())
	return len(record.Etcd) > 0
}

func (r *releases) cluster() version.Version {
	cluster, _ := r.host.members().Version()
	return cluster
}

// askForApply implements machine.Options.AskRules. If no member knows which release wrote the
// entry, it assumes the first release of the cluster version: that one refuses the fewest writes,
// so none that etcd acknowledged is lost.
func (r *releases) askForApply(now machine.Rules) rules.Record {
	// A shutdown must not turn the members' responses into a guess that is then stored.
	p, cluster := r.ask(context.WithoutCancel(r.host.ctx)), r.cluster()
	record, known := p.next(now, cluster)
	// A cluster of any release is at 3.0 while it is being bootstrapped.
	old := version.Min.Less(cluster) || cluster == version.Min && r.host.start.How == opening.Restarted
	if !known && !p.oldTheseus && old && cluster.Less(version.V3_7) {
		record.Release = cluster
	}
	return record
}

// run keeps the record in the log current until ctx ends.
func (r *releases) run(ctx context.Context) {
	var logged version.Version
	warned := tooNewWarnings{}
	for done := false; ; {
		var retry <-chan time.Time
		if !done {
			retry = time.After(pollRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-retry:
		}
		done = r.update(ctx)
		warned.log(r.host.log, r.host.Machine().Rules().Etcd)
		if release := r.host.Machine().Rules().Release; release != logged {
			if logged = release; release.IsZero() {
				r.host.log.Info("no longer applying entries by the rules of an etcd release")
			} else {
				r.host.log.Info("applying entries by the rules of an etcd release", zap.Stringer("etcd-version", release))
			}
		}
	}
}

// tooNewWarnings is the set of etcd releases that this member has warned about.
type tooNewWarnings map[version.Version]bool

// log warns once about each release that is newer than the table of rules.
func (warned tooNewWarnings) log(lg *zap.Logger, etcd []rules.Member) {
	for _, m := range etcd {
		known, tooNew := rules.TooNew(m.Release)
		if !tooNew || warned[m.Release] {
			continue
		}
		warned[m.Release] = true
		lg.Warn("a member runs an etcd release that is newer than this Theseus knows, and may apply entries differently; "+
			"update Theseus, or keep the time beside that release short",
			hexid.Field("remote-member-id", m.ID), zap.Stringer("etcd-version", m.Release),
			zap.Stringer("newest-known-version", known))
	}
}

// update polls the members and proposes a record if one is needed. It returns false if it should
// be called again soon.
func (r *releases) update(ctx context.Context) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, r.host.o.requestTimeout())
	defer cancel()
	if r.host.Leader() == 0 || r.host.LinearizableReadNotify(ctx) != nil {
		return false
	}
	p, now, cluster := r.latest(ctx, true), r.host.Machine().Rules(), r.cluster()
	record, known := p.next(now, cluster)
	switch {
	case cluster.V2Only(): // it has no v3 entries to apply, and could not carry the record
		return true
	case len(record.Etcd) == 0 && (cluster.IsZero() || !known && !p.complete()):
		return false
	case record.Equal(now.Record) && (now.Source == machine.RulesLogged || record.Release.IsZero() && cluster.AtLeast(version.V3_7)):
		return p.complete()
	}
	if !now.Release.IsZero() && !rules.AuthRevisionChecked.In(now.Release) && record.Release.IsZero() {
		// A record of etcd 3.0 without etcd members aligns the members' auth revisions.
		if r.host.Propose(ctx, api.FieldRange, machine.RulesRequest(rules.Record{Release: now.Release})) != nil {
			return false
		}
	}
	return r.host.Propose(ctx, api.FieldRange, machine.RulesRequest(record)) == nil && p.complete()
}

// passedAlarm is called when the entry at index has passed the NOSPACE alarm.
func (r *releases) passedAlarm(index uint64) {
	r.passed.Store(index)
	wait.Signal(r.wakeCut)
}

// cutLog drops entries that passed the NOSPACE alarm from the log, until ctx ends. An etcd member
// that arrives later would refuse them; this way it receives a snapshot instead.
func (r *releases) cutLog(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wakeCut:
		}
		index := r.passed.Load()
		if !r.stayConnected(ctx, cutDelay) {
			index = r.passed.Load() // a member that is down may come back as etcd at any moment
		}
		r.host.CutLog(index)
		r.host.ForceSnapshot()
	}
}

// stayConnected waits for d, and returns false as soon as some member is not connected.
func (r *releases) stayConnected(ctx context.Context, d time.Duration) bool {
	for start := time.Now(); time.Since(start) < d; {
		ids := member.IDs(r.host.members().Members())
		if r.host.transport.Connected(start, ids...) < len(ids) || !(wait.System{}).Sleep(ctx, connectionCheck, nil) {
			return false
		}
	}
	return true
}

// RulesRecord returns the record in force as text, for a peer that has none.
func (p peerService) RulesRecord() string {
	now := p.s.state.Now().Machine.Rules()
	if now.Source == machine.RulesUnknown {
		return noRecord
	}
	return base64.StdEncoding.EncodeToString(now.Encode())
}
