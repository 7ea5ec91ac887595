// Package reattach returns members to the data that they were started without.
//
// The young stores and the real data usually have the same cluster ID, so etcd would mix them. Every member with a
// young store is therefore stopped, and its store set aside, before the first one gets its data back.
package reattach

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/judge/condition"
	"theseus/internal/ops/judge/outcome"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/health"
)

// Reattach is `theseus cluster reattach`.
var Reattach = frame.Command{
	Name:  "reattach",
	Short: "return members that were started empty to their data",
	Long: `For members whose --data-dir is wrong, or whose data volume is not mounted, as 'theseus top'
reports. It stops them, sets their young stores aside, corrects the setting or mounts the
volume, and starts them on their earlier data. What clients have written to the young stores
is kept there, and is not merged.`,
	Example: "theseus cluster reattach --ssh admin@node1",
	New:     func(*pflag.FlagSet) frame.Job { return job{} },
	Leftover: func(run *frame.Run) string {
		if !run.Reached(kindAside) {
			return ""
		}
		return "the members stay as they are; the same command continues with those that still lack their data"
	},

	Diagnoses: frame.HostsWork,
}

// The kinds of steps. They are stored in plan.json.
const (
	kindTry    frame.Kind = "try-volume"
	kindStop   frame.Kind = "stop"
	kindAside  frame.Kind = "set-aside"
	kindAttach frame.Kind = "attach"
	kindStart  frame.Kind = "start"
	kindVerify frame.Kind = "verify"
)

// move is the plan's data for one member.
type move struct {
	Name  string `json:"name"`
	From  string `json:"from"`                   // its present data directory, on the host
	Young uint64 `json:"young,string,omitempty"` // the first request of the store there
	Ran   bool   `json:"ran,omitempty"`

	// With neither a volume nor a directory, the member has only the young store, and stays stopped.
	Volume  *facts.Volume `json:"volume,omitempty"`
	To      string        `json:"to,omitempty"`      // on the host
	Setting string        `json:"setting,omitempty"` // To as the member names it
}

func (m move) returns() bool { return m.Volume != nil || m.To != "" }

type job struct{}

// Request implements frame.Job.
func (job) Request(args []string) ([]string, error) {
	if len(args) > 0 {
		return nil, errors.New("this command takes no member names, because it must act on all that were started empty")
	}
	return nil, nil
}

// Plan implements frame.Job.
func (job) Plan(ctx context.Context, env *frame.Env) (frame.Plan, error) {
	judge, err := env.Look(ctx)
	if err != nil {
		return frame.Plan{}, err
	}
	f := condition.Facts{Now: time.Now(), Members: judge.Views, Hosts: map[string]facts.OnHost{}}
	for _, h := range hostfacts.Read(ctx, env.Inventory, hostfacts.Look) {
		f.Hosts[h.Name] = h
	}
	p, moves, err := plan(env, f)
	if err != nil || len(moves) == 0 {
		return p, err
	}
	if len(judge.Unlisted()) > 0 { // it would go on serving the young store
		return p, judge.May(safety.ChangeAll)
	}
	for _, m := range moves {
		if err := m.check(ctx, env); err != nil {
			return p, err
		}
	}
	return p, p.SetData(moves)
}

func plan(env *frame.Env, f condition.Facts) (p frame.Plan, moves []move, err error) {
	displaced := f.Displaced()
	var history facts.Lineage
	for _, v := range f.Members {
		h := f.Hosts[v.Name]
		m := move{Name: v.Name, From: h.DataDir, Young: h.Stored.FirstRequest, Ran: h.Running && !h.Restarting}
		switch d := displaced[v.Name]; {
		case d.Volume != nil:
			m.Volume = d.Volume
		case d.Spare != nil && history.FirstRequest != 0 && d.Spare.FirstRequest != 0 && !history.SameHistory(d.Spare.Lineage):
			return p, nil, verdict.Refuse(advice.Action("create the file "+facts.UnusedMarker+" in the directories that are wrong"),
				"%s of %s has another history than the earlier data of the other members", d.Spare.Dir, v.Name)
		case d.Spare != nil:
			if history.FirstRequest == 0 {
				history = d.Spare.Lineage
			}
			m.To = d.Spare.Dir
			m.Setting = d.Spare.Setting
			p.Result.Revision = max(p.Result.Revision, d.Spare.Revision)
		case !sharesYoungStore(f, displaced, h):
			continue
		}
		moves = append(moves, m)
	}
	if err := leaveOutUnread(&p, f, moves); err != nil {
		return p, nil, err
	}
	if len(moves) == 0 {
		p.Summary = []string{"No member was found to have started without its data: nothing to do."}
		p.Result = env.AllServe()
		return p, nil, nil
	}
	up := lists.Filter(f.Members, func(v facts.Member) bool {
		if m, ok := find(moves, v.Name); ok {
			return m.returns()
		}
		return f.Hosts[v.Name].Running && !f.Hosts[v.Name].Restarting
	})
	quorate := len(up) >= facts.Quorum(len(f.Members))
	if quorate {
		p.Result.Others = health.Names(up)
	}
	addSteps(&p, env, moves, quorate)
	return p, moves, nil
}

func find(moves []move, name string) (move, bool) {
	return lists.Find(moves, func(m move) bool { return m.Name == name })
}

func sharesYoungStore(f condition.Facts, displaced map[string]condition.Displacement, h facts.OnHost) bool {
	for name := range displaced {
		if f.Hosts[name].Stored.SameHistory(h.Stored.Lineage) {
			return true
		}
	}
	return false
}

// leaveOutUnread refuses a member that may go on running with a young store, and warns of one that is down.
func leaveOutUnread(p *frame.Plan, f condition.Facts, moves []move) error {
	young := slices.ContainsFunc(moves, func(m move) bool { return m.Young != 0 })
	for _, v := range f.Members {
		h := f.Hosts[v.Name]
		_, planned := find(moves, v.Name)
		switch {
		case planned, h.Stored.Owner != 0, h.NoData:
		case young && (condition.Responds(&v) || h.Running):
			return verdict.Refuse(advice.Action("restore the login to its host, or stop it").As(advice.RestoreLogin, v.Name),
				"the data of %s could not be read, and it may have a young store too", v.Name)
		default:
			why := "the data of " + v.Name + " could not be read"
			p.LeaveOut(v.Name, why+": if it was started empty too, keep it stopped")
			p.Gaps = append(p.Gaps, outcome.Unverified(why, advice.Action("restore the login to its host").As(advice.RestoreLogin, v.Name)))
		}
	}
	return nil
}

func addSteps(p *frame.Plan, env *frame.Env, moves []move, quorate bool) {
	each := func(all []move, step frame.Step) {
		for _, m := range all {
			step.Member = m.Name
			p.Add(step)
		}
	}
	returning := lists.Filter(moves, move.returns)
	p.Summary = []string{"Return these members to their earlier data:"}
	each(lists.Filter(moves, func(m move) bool { return m.Volume != nil }),
		frame.Step{Kind: kindTry, Why: "check on a private mount that the volume has its data"})
	each(moves, frame.Step{Kind: kindStop, Why: "stop it", Recheck: true})
	each(moves, frame.Step{Kind: kindAside, Why: "keep its young store, if it has one", Critical: true})
	for _, m := range moves {
		if !m.returns() {
			p.Omit(m.Name, m.Name+" has no earlier data, and stays stopped", advice.Run(env.Command("replace", m.Name)))
			continue
		}
		why := fmt.Sprintf("change its data directory from %s to %s", m.From, m.To)
		if m.Volume != nil {
			why = fmt.Sprintf("mount %s at %s", m.Volume.Source, m.Volume.Mount)
		}
		p.Summary = append(p.Summary, "  "+m.Name+": "+why)
		p.Add(frame.Step{Kind: kindAttach, Member: m.Name, Why: why, Critical: true})
		state := safety.Running
		if quorate {
			state = safety.Serving
		}
		p.Result.Expect(safety.Expected{Name: m.Name, State: state})
	}
	each(returning, frame.Step{Kind: kindStart, Why: "start it", Critical: true, Recheck: true})
	if quorate {
		p.Add(frame.Step{Kind: kindVerify, Why: "wait until they are healthy"})
	} else {
		p.Warnings = append(p.Warnings, "too few members will run for a quorum")
		p.After = slices.Insert(p.After, 0, advice.Run(env.Command("start")))
	}
	if slices.ContainsFunc(moves, func(m move) bool { return m.Young != 0 }) {
		p.AcceptOutage("these members are stopped together, and what clients have written to them since they were " +
			"started empty is set aside, not merged")
		p.After = append(p.After, advice.Action("restart the clients, which may have cached the young store"))
	}
	if slices.ContainsFunc(moves, func(m move) bool { return m.To != "" }) {
		p.After = append(p.After, advice.Action("if Ansible, Compose or the like writes the definitions, correct it there too"))
	}
}

// check refuses a member whose young store cannot be kept, or that would not start on its earlier data.
func (m move) check(ctx context.Context, env *frame.Env) error {
	h := env.Hosts().One(ctx, survey.Program, m.Name)
	action := safety.Define | safety.MoveAside
	if m.returns() {
		action |= safety.Bootstrap
	}
	if err := env.Judge(ctx, survey.Cluster{}).MayOn(action, h); err != nil {
		return err
	}
	byHand := advice.Action("stop the members, correct their data directories or mounts by hand, and start them")
	switch {
	case h.Settings.WALDir != "" || h.Usage.WALLink != "":
		return verdict.Refuse(byHand, "%s has its WAL outside its data directory", m.Name)
	case m.To != "" && m.Setting == "":
		return verdict.Refuse(byHand, "the container of %s does not mount %s", m.Name, m.To)
	case h.Settings.DataDir != m.From && h.Settings.DataDir != m.To:
		return verdict.Refuse(byHand, "%s has used %s, but is now defined with %s", m.Name, m.From, h.Settings.DataDir)
	case m.To == "":
		return nil
	}
	if _, err := m.planEdit(ctx, env); err != nil {
		next := advice.Steps(advice.Actionf("set its --data-dir to %s without restarting it", m.Setting), advice.Retry)
		return verdict.Refuse(next, "cannot change the settings of %s: %v", m.Name, err)
	}
	return nil
}
