package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
	"theseus/internal/ops/run/health"
)

const (
	// safetyWait is how long a step waits for an unsafe cluster to recover before it refuses.
	safetyWait = 15 * time.Second
	// rejoinPause is how long a member that was just started may take to serve.
	rejoinPause = 10 * time.Second
)

// step is one step being done.
type step struct {
	*job
	record
	kind    frame.Kind
	name    string         // of the step's member, if it has one
	restart plannedRestart // to which the step belongs; for one that undoes, the member's latest
}

var actions = map[frame.Kind]func(*step, context.Context) (string, error){
	kindCheck:      (*step).check,
	kindPrepare:    (*step).prepare,
	kindDropOrphan: func(s *step, ctx context.Context) (string, error) { return s.remove(ctx, uint64(s.Orphan)) },
	kindHandOver:   (*step).handOver,
	kindStop:       (*step).stop,
	kindRemove:     func(s *step, ctx context.Context) (string, error) { return s.remove(ctx, uint64(s.Old)) },
	kindMoveAside:  (*step).moveAside,
	kindJoinOnly:   (*step).joinOnly,
	kindDisable:    (*step).disable,
	kindAddLearner: (*step).addLearner,
	kindInstall:    (*step).install,
	kindStart:      (*step).start,
	kindPromote:    (*step).promote,
	kindEdit:       (*step).edit,
	kindRevert:     (*step).revert,
	kindPause:      (*step).pause,
	kindPin:        (*step).pin,
	kindUnpin:      (*step).unpin,
	kindStartAgain: (*step).startAgain,
	kindDiscard:    (*step).discard,
	kindRelease:    releasePod,
	kindVerify:     verifyWithDependent,
}

// Do implements frame.Job.
func (j *job) Do(ctx context.Context, run *frame.Run, at frame.Step) (string, error) {
	s, err := j.step(run, at)
	if err != nil {
		return "", err
	}
	act := actions[at.Kind]
	if act == nil {
		return "", frame.UnknownKind(at.Kind)
	}
	return act(s, ctx)
}

func (j *job) step(run *frame.Run, at frame.Step) (*step, error) {
	all, err := readRestarts(&run.Plan)
	s := &step{job: j, record: record{run: run, restartPlan: all}, kind: at.Kind, name: at.Member}
	for _, r := range all.Restarts {
		if r.Name == at.Member && (r.Stop == at.ID || run.Begun(frame.Step{ID: r.Stop})) {
			s.restart = r
		}
	}
	j.expect(s.restart.MemberRestart)
	_, idErr := run.Load(keyNewID, (*hexid.ID)(&s.newID))
	return s, errors.Join(err, idErr, j.connect(run.Env))
}

// roster returns the current roster, if it is that of the plan's cluster.
func (s *step) roster(ctx context.Context) (roster, error) {
	c := s.probe.Cluster(ctx)
	if ctx.Err() != nil { // members that were not asked would look dead
		return roster{}, context.Cause(ctx)
	}
	s.run.Screen.Table(c.All())
	r, err := newRoster(s.env.Judge(ctx, c))
	if err == nil && !s.blind() && r.ID != uint64(s.Cluster) {
		err = refuse(advice.Action("correct the endpoints in the inventory"),
			"the endpoints now belong to cluster %x, and the plan is for cluster %s", r.ID, s.Cluster)
	}
	return r, err
}

// retry calls try with a fresh roster until it succeeds. A refusal is final after safetyWait. Any
// other error is retried for longer: etcd rejects membership changes until its connections have
// been up for five seconds, and a request whose response was lost shows in the next roster.
func (s *step) retry(ctx context.Context, try func(roster) error) error {
	began := time.Now()
	return health.Poll(ctx, min(health.SettleLimit, s.env.Limits.Catchup), s.run.Screen, func() error {
		r, err := s.roster(ctx)
		if err == nil {
			err = try(r)
		}
		refused := errors.As(err, new(*frame.Refusal)) && time.Since(began) > safetyWait
		if refused || remote.Denied(err) {
			return health.Final(err)
		}
		return err
	})
}

// atLeader sends one request to the leader.
func (s *step) atLeader(ctx context.Context, r roster, request func(context.Context, *clientv3.Client) error) error {
	return probe.WithClient(ctx, s.env.Inventory, probe.AskTimeout, request, r.Leader.View.Endpoint)
}

// checker checks the given members, and can await the step's member.
func (s *step) checker(views []facts.Member) *health.Checker {
	c := &health.Checker{Probe: s.probe, Limits: s.env.Limits, Display: s.run.Screen, Compared: s.run.Compared}
	c.Names = lists.Filter(health.Names(views), s.probe.Knows)
	if x, err := s.hosts().Open(s.name); err == nil { // the checker reports a host that it lacks
		c.Hosts = map[string]executor.Executor{s.name: x}
	}
	return c
}

func (s *step) control() control.Members {
	m := s.run.Control()
	m.Hosts = s.hosts()
	return m
}

// fits refuses a definition that no longer fits the plan.
func (s *step) fits(ctx context.Context, d definition) error {
	switch {
	case d.HostErr != nil:
		return d.HostErr
	case s.restarts():
		return s.mayOn(ctx, safety.Define, d)
	case !memberurl.SameSet(d.Settings.PeerURLs, s.PeerURLs):
		return refuse(advice.Or(advice.Action("change it back"), advice.Stepsf("%s and plan a new run", s.abandon())),
			"the peer URL of %s has changed from %s to %s",
			d.Name, urlList(s.PeerURLs), urlList(d.Settings.PeerURLs))
	case s.joins():
		return s.mayOn(ctx, safety.Define, d)
	}
	return nil
}

func (s *step) check(ctx context.Context) (string, error) {
	var rest []member
	var denied error
	var last roster
	err := s.retry(ctx, func(r roster) error {
		last, rest = r, r.Voters(uint64(s.Old), uint64(s.Orphan))
		// Listing users needs the same role as changing members.
		if denied = s.atLeader(ctx, r, func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.UserList(ctx)
			return err
		}); remote.Denied(denied) {
			return denied
		}
		if old, ok := r.ByID(uint64(s.Old)); ok && !s.joins() {
			return r.MayLose(safety.Remove, old)
		} else if !s.joins() {
			return nil
		}
		return r.May(safety.Join, uint64(s.Old), uint64(s.Orphan))
	})
	if remote.Denied(denied) {
		return "", refuse(safety.LoginAdvice, "the login may not change members: %s", remote.OneLine(denied))
	}
	text := fmt.Sprintf("%d of %d other voters healthy", len(lists.Filter(rest, member.Healthy)), len(rest))
	if err == nil {
		err = s.recheckSource(ctx, last)
	}
	if err != nil || !s.joins() {
		return text, err
	}
	same, err := s.compareVoters(ctx, rest)
	return text + ", " + same, err
}

// compareVoters compares the hashes of the voters that a new member could copy its data from.
func (s *step) compareVoters(ctx context.Context, voters []member) (string, error) {
	c := s.checker(survey.ViewsOf(voters))
	c.Compared.ForgetCheap(survey.ViewsOf(voters))
	text, err := c.VerifyData(ctx, survey.ViewsOf(voters), func(string) bool { return false })
	if errors.Is(err, health.ErrUncompared) {
		return "", refuse(verdict.TryAgain, "%v", err)
	}
	s.votersCompared = err == nil
	return text, err
}

// compareBeforeLeaving repeats the comparisons of the check step after a resume, before the member that
// is replaced or removed goes. They are no precondition, because they can take longer than one may.
func (s *step) compareBeforeLeaving(ctx context.Context) error {
	compared := s.votersCompared || (s.sourceChecked && !s.joins())
	if compared || !s.dropsData() || s.done(kindRemove) || s.run.Reached(kindAddLearner) {
		return nil
	}
	_, err := s.check(ctx)
	return err
}

func (s *step) handOver(ctx context.Context) (text string, err error) {
	err = s.retry(ctx, func(r roster) (err error) {
		text, err = s.unseat(ctx, r, uint64(s.Old))
		return err
	})
	return text, err
}

// unseat transfers leadership away from a member, if it leads and is not the only voter.
func (s *step) unseat(ctx context.Context, r roster, id uint64) (string, error) {
	if r.Leader.ID != id || len(r.Voters()) == 1 {
		return r.Leader.Label() + " is the leader", nil
	}
	c := s.checker(survey.ViewsOf(r.Voters()))
	return c.MoveLeader(ctx, health.Transfer{From: r.Leader.View.Name})
}

// stop stops the step's member. A leader hands over first, and the quorum is then checked again.
func (s *step) stop(ctx context.Context) (string, error) {
	if err := s.compareBeforeLeaving(ctx); err != nil {
		return "", err
	}
	d := s.readSettings(ctx, s.name)
	if d.HostErr != nil {
		return "", d.HostErr
	}
	if key := keyWasRunning + s.name; !s.run.Saved(key) {
		if err := s.run.Save(key, d.Running); err != nil {
			return "", err
		}
	}
	if err := noteDependent(ctx, s); err != nil {
		return "", err
	}
	s.kept.forget(s.name)
	asked := false // etcd before 3.1 cannot hand over
	var last survey.Cluster
	err := s.whileUp(ctx, d, func(r roster, m member) error {
		last = r.Cluster
		s.kept.stopping(m.View, d, s.restart.MemberRestart)
		if err := s.mayStop(r, m); err != nil || asked || r.Leader.ID != m.ID || len(r.Voters()) == 1 {
			return err
		}
		if _, err := s.unseat(ctx, r, m.ID); err != nil {
			return err
		}
		asked = true
		return fmt.Errorf("%s has handed over", m.Label())
	})
	if err == nil {
		err = s.run.Keep(last)
	}
	if err != nil {
		return "", err
	}
	return s.halt(ctx)
}

// halt stops the step's member without a check, and keeps its supervisor from starting it again.
func (s *step) halt(ctx context.Context) (string, error) {
	defer s.probe.Stopped(s.name)
	return s.control().Stop(ctx, s.name)
}

// remove removes a member and clears its alarms, which would otherwise outlive it.
func (s *step) remove(ctx context.Context, id uint64) (string, error) {
	if err := s.compareBeforeLeaving(ctx); err != nil {
		return "", err
	}
	err := s.retry(ctx, func(r roster) error {
		if err := s.mayRemove(r, id); err != nil {
			return err
		}
		m, ok := r.ByID(id)
		if !ok {
			return s.disarm(ctx, r, id)
		}
		if r.Leader.ID == id {
			_, err := s.unseat(ctx, r, id)
			return errors.Join(err, fmt.Errorf("%s was still the leader", m.Label()))
		}
		if err := s.atLeader(ctx, r, func(ctx context.Context, c *clientv3.Client) error {
			_, err := c.MemberRemove(ctx, id)
			return err
		}); err != nil {
			return fmt.Errorf("remove member %x: %w", id, err)
		}
		return s.disarm(ctx, r, id)
	})
	return fmt.Sprintf("removed %x", id), err
}

func (s *step) disarm(ctx context.Context, r roster, id uint64) error {
	for _, a := range r.Leader.View.Alarms {
		if a.Member != id {
			continue
		}
		if err := s.setAlarm(ctx, r, pb.AlarmRequest_DEACTIVATE, a); err != nil {
			return fmt.Errorf("clear alarm %s: %w", a.Name, err)
		}
		s.run.Note("cleared alarm %s of member %x", a.Name, id)
	}
	return nil
}

func (s *step) setAlarm(ctx context.Context, r roster, action pb.AlarmRequest_AlarmAction, a facts.Alarm) error {
	return s.atLeader(ctx, r, func(ctx context.Context, c *clientv3.Client) error {
		request := &pb.AlarmRequest{Action: action, MemberID: a.Member, Alarm: pb.AlarmType(pb.AlarmType_value[a.Name])}
		_, err := clientv3.RetryMaintenanceClient(c, c.ActiveConnection()).Alarm(ctx, request)
		return err
	})
}

func (s *step) moveAside(ctx context.Context) (text string, err error) {
	if _, err := s.halt(ctx); err != nil {
		return "", err
	}
	err = s.hosts().WithData(ctx, s.name, func(dir hostdata.Dir) error {
		text = "data kept in " + dir.AsidePath(s.run.Label())
		stopped, err := dir.Usage(ctx)
		if err != nil {
			return err
		}
		return dir.MoveAside(ctx, s.run.Label(), stopped.Fingerprint)
	})
	return text, err
}

// start starts the step's member, if its definition still fits.
func (s *step) start(ctx context.Context) (string, error) {
	d := s.define(ctx, s.name)
	if err := s.fits(ctx, d); err != nil {
		return "", err
	}
	if s.joins() && d.DataErr == nil && !d.Usage.HasWAL {
		return "",
			refuse(advice.Cases(advice.Action("correct its data directory or mount its volume"),
				advice.Whenf("if the data is lost, %s", s.startOver()).If(advice.DataLost, s.name)),
				"%s has no data in %s", s.name, d.Settings.DataDir)
	}
	if err := s.mayOn(ctx, safety.Launch, d); err != nil {
		return "", err
	}
	if s.joins() && !d.Running {
		if installed, err := s.installed(ctx); !installed { // as after a change of its data directory
			return "", cmp.Or[error](err, refuse(advice.Or(advice.Action("correct its data directory"), s.startOver()),
				"%s lacks the data that this run has installed for %s", d.Settings.DataDir, s.name))
		}
	}
	return s.launch(ctx, d)
}

// launch starts the member that d defines. After a resume, it may find the member running but not
// serving. It then restarts the member, so that a corrected definition takes effect.
func (s *step) launch(ctx context.Context, d definition) (string, error) {
	if d.Running && !s.servesSoon(ctx) && s.dispensable(ctx, d) {
		r, _ := s.roster(ctx) // without a quorum, the rules that need the member list do not apply
		if err := r.restartable(s.examine(ctx, s.name)); err != nil {
			return "", err
		}
		if _, err := s.halt(ctx); err != nil {
			return "", err
		}
	}
	s.run.Restarting(s.name)
	return s.control().Start(ctx, s.name)
}

// servesSoon waits up to rejoinPause for the step's member to serve.
func (s *step) servesSoon(ctx context.Context) bool {
	starts := map[string]bool{}
	return health.Poll(ctx, rejoinPause, s.run.Screen, func() error {
		if s.serves(ctx) {
			return nil
		}
		return cmp.Or(health.Final(s.alive(ctx, starts)), fmt.Errorf("%s is not serving yet", s.name))
	}) == nil
}

// serves reports whether the step's member is healthy, or a learner that rejects the health check.
func (s *step) serves(ctx context.Context) bool {
	return survey.Serves(s.probe.Look(ctx, s.name))
}

// dispensable reports whether a member that does not serve can be stopped again.
func (s *step) dispensable(ctx context.Context, d definition) bool {
	r, err := s.roster(ctx)
	if err != nil {
		inNoQuorum := safety.LacksLeader(s.probe.Look(ctx, s.name))
		return s.blind() || (s.restarts() && (inNoQuorum || len(s.env.Inventory.Members) <= 2))
	}
	m, ok := r.DefinedBy(d)
	return ok && r.Without(m).Spare()
}

func (s *step) pause(ctx context.Context) (string, error) {
	if s.servesSoon(ctx) {
		return "healthy", nil
	}
	if err := s.alive(ctx, map[string]bool{}); err != nil {
		return "", err
	}
	if s.some(kindStop, func(t frame.Step) bool { return t.Member == s.name && s.run.Begun(t) && !s.run.Done(t) }) {
		s.run.Note("%s was asked to stop and may still exit: if it does, run %s", s.name, s.env.Command("restart", s.name))
	}
	return "running, but not healthy yet", ctx.Err()
}

// alive fails if the step's member has exited, once or repeatedly. starts collects the starts seen.
func (s *step) alive(ctx context.Context, starts map[string]bool) error {
	x, _ := s.hosts().Open(s.name) // Alive reports a host that it lacks
	_, err := health.Alive(ctx, x, s.name, starts)
	return err
}

func (s *step) verify(ctx context.Context) (string, error) {
	id := s.newID
	// Its host may have rebooted since an earlier step of an interrupted run started it.
	if running, err := s.running(ctx, s.name); err != nil {
		return "", err
	} else if !running && (s.joins() || s.blind()) {
		s.kept.forget(s.name)
		if _, err := s.start(ctx); err != nil {
			return "", err
		}
	}
	if s.Standby {
		return s.verifyLearner(ctx, "standby", id, guard{s}.mayStartLearner)
	}
	views, peers, err := s.awaitQuorum(ctx)
	if err != nil {
		return "", err
	}
	isLearner := func(v facts.Member) func(facts.Peer) bool {
		return func(p facts.Peer) bool { return p.Learner && p.ID != id && (p.ID == v.ID || p.Name == v.Name) }
	}
	if i := slices.IndexFunc(peers, isLearner(facts.Member{Name: s.name})); i >= 0 && s.restarts() {
		return s.verifyLearner(ctx, "learner", peers[i].ID, func(roster) error { return nil })
	}
	c := s.checker(slices.DeleteFunc(views, func(v facts.Member) bool {
		// A member that is being moved may be moved because its data differs.
		moved := v.ID == uint64(s.Old) && v.ID != 0 && v.Leader != v.ID
		return v.Name != s.name && (moved || slices.ContainsFunc(peers, isLearner(v)))
	}))
	c.ComparesLater = true
	text, _, err := c.ReadyViews(ctx, s.name, func(views []facts.Member) error {
		v := facts.Named(views, s.name)
		if !s.kept.covers(v) {
			delete(c.Compared, s.name)
		}
		if v.Err != "" || v.Server.IsZero() {
			return nil
		}
		if !s.blind() && v.ClusterID != uint64(s.Cluster) || id != 0 && v.ID != id {
			return fmt.Errorf("the endpoint of %s reaches member %x of cluster %x: correct it in the inventory", s.name, v.ID, v.ClusterID)
		}
		judge := s.env.Judge(ctx, survey.Cluster{Views: views})
		if _, apart := judge.SplitFrom(v); apart {
			return judge.May(safety.Observe)
		}
		return nil
	})
	if errors.Is(err, health.ErrUncompared) {
		return "", refuse(verdict.TryAgain, "%v", err)
	}
	if errors.Is(err, health.ErrDiffer) && s.restarts() { // a restart does not repair a corrupt member
		r, _ := s.roster(ctx) // without one, the error stands
		if m, ok := r.Find(r.Corrupt); ok {
			return "", refuse(r.Renew(m), "%s is still corrupt: %v", m.Label(), err)
		}
	}
	return text, err
}

// awaitQuorum waits until a member serves, and returns all views and that member's list of members.
func (s *step) awaitQuorum(ctx context.Context) (views []facts.Member, peers []facts.Peer, err error) {
	starts := map[string]bool{}
	err = health.Wait(ctx, s.env.Limits.Catchup, s.run.Screen, func() error {
		c := s.probe.Cluster(ctx)
		for _, v := range c.Views {
			if facts.Fine(v) && len(v.Sees) > 0 {
				views, peers = c.All(), v.Sees
				return nil
			}
		}
		final := cmp.Or(s.alive(ctx, starts), s.env.RefuseLogin(c.Views))
		return cmp.Or(health.Final(final), errors.New(survey.Troubles(c.Views)))
	})
	return views, peers, err
}

func (s *step) verifyLearner(ctx context.Context, role string, id uint64, rule func(roster) error) (string, error) {
	text, err := s.awaitLearner(ctx, id, rule)
	if errors.As(err, new(differenceError)) {
		return "", refuse(advice.Steps(s.abandon(), s.env.Command("remove", s.name)),
			"the %s %s does not have the voters' data: %v", role, s.name, err)
	}
	return text, err
}
