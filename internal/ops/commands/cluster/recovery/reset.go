package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/data/rebuild"
	"theseus/internal/ops/data/salvage"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/statemachine/member"
)

const resetName = "reset-password"

// ResetPassword is `theseus cluster reset-password`.
var ResetPassword = frame.Command{
	Name: resetName, Supersedes: true,
	Args:  "--new-password-file FILE",
	Short: "give root a new password without knowing the old one",
	Long: `Needs the members' hosts, and no login. It stops all members, sets the password in a copy
of the newest data, and starts every member from that copy. The old data is moved aside.

Keys, revisions, leases and the other users stay. If the logs do not prove that every
acknowledged write is kept, the members are started again unchanged.`,
	Example: `theseus cluster reset-password -f prod.yaml --new-password-file root.password`,
	New: func(fs *pflag.FlagSet) frame.Job {
		j := &resetJob{}
		j.open = j.newRun
		j.registerGone(fs)
		fs.StringVar(&j.file, "new-password-file", "", "read root's new password from `FILE`, which may be a pipe")
		return j
	},

	Diagnoses: frame.HostsWorkOrGone,
}

// maxPasswordBytes is bcrypt's limit.
const maxPasswordBytes = 72

type resetJob struct {
	options
	file   string
	secret string // the content of file, once it was read
}

// resetPlan is the data of a plan. It has nothing about the password.
type resetPlan struct {
	scope
	Log     rebuild.Log `json:"log,omitzero"` // the newest; zero if no data could be read
	Payload payload     `json:"payload,omitzero"`
}

// Request implements [frame.Job].
func (j *resetJob) Request(args []string) ([]string, error) {
	if len(args) > 0 || j.file == "" { // an argument may be the password, so it is not repeated
		return nil, errors.New("put the new password in a file, and give only --new-password-file FILE")
	}
	return append(given("--new-password-file", j.file), j.words()...), nil
}

// password reads the file only once, because it may be a pipe.
func (j *resetJob) password(env *frame.Env) (string, error) {
	if j.secret != "" {
		return j.secret, nil
	}
	text, err := tools(env).Password(j.file)
	if err != nil {
		return "", err
	}
	if text == "" || len(text) > maxPasswordBytes || strings.ContainsAny(text, "\r\n") {
		return "", fmt.Errorf("%s must hold one line of 1 to %d bytes", j.file, maxPasswordBytes)
	}
	j.secret = text
	return text, nil
}

// Plan implements [frame.Job].
func (j *resetJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	password, err := j.password(env)
	if err != nil {
		return p, err
	}
	sites, err := observe(ctx, env, inventory.Names(env.Inventory))
	if err != nil {
		return p, err
	}
	if err := checkHosts(ctx, env, sites, j.gone); err != nil {
		return p, err
	}
	var source *site
	var accepted bool
	err = withWork(env, func(work string) (err error) {
		if err := readSources(ctx, env, sites, work); err != nil {
			return err
		}
		if source, err = chooseLossless(sites, j.gone, j.command(env)); source != nil {
			accepted, err = tools(env).Accepts(source.Data.DB, rebuild.Root, password)
		}
		return err
	})
	if err != nil {
		return p, err
	}
	if accepted && slices.ContainsFunc(sites, site.Serves) {
		p.Summary = []string{"Nothing to do: root has this password already, or authentication is not enabled."}
		p.Result.Others = names(reachable(sites))
		return p, nil
	}
	d := resetPlan{scope: scope{Members: names(reachable(sites))}}
	var old []member.Member
	if source != nil {
		d.Log, d.Payload, old = source.Data.Log, source.Data.payload(), source.Data.Members
		p.Result, p.Gaps = source.Data.result(), gapsOf(nil, source)
	} else if old = servedMembers(ctx, env.Inventory, sites); old != nil {
		err = checkOldMembers(sites, old, j.gone)
	}
	if err := cmp.Or(err, checkFit(sites, d.Payload)); err != nil {
		return p, err
	}
	if err := d.complete(ctx, env, sites, old); err != nil {
		return p, err
	}
	explainReset(&p, env.Inventory, sites, source, j.command(env))
	if err := d.planKubernetes(ctx, env, &p, false); err != nil {
		return p, err
	}
	p.Add(frame.Step{Kind: stepStop, Recheck: true, Why: "stop all members"})
	p.Add(frame.Step{Kind: stepRebuild, Why: "compare the final logs, set the password in the newest data, and upload it"})
	p.After = []advice.Next{
		advice.Actionf("give the new password to the inventory, '%s' and root's other clients",
			advice.Command("backup", "run")),
	}
	if env.Inventory.BackupService != nil && env.Inventory.Auth.User != "" {
		p.After = append(p.After, advice.Stepsf("then pass it on to the backup service with %s", env.Command("backup")))
	}
	d.finish(&p, env, resetName, sites)
	return p, p.SetData(d)
}

// explainReset says what changes besides the password. source is nil if the data could not be read.
func explainReset(p *frame.Plan, inv *inventory.Inventory, sites []site, source *site, command commandLine) {
	warn := func(text string) { p.Warnings = append(p.Warnings, text) }
	p.AcceptOutage("the cluster is unavailable from the stop until the start")
	if source == nil {
		p.Summary = describeAll(sites, 0)
		warn("the data kept changing while it was read, so it is checked only after the stop")
	} else {
		d := source.Data
		p.Summary = describeAll(sites, d.ClusterID)
		c, _ := choose(sites, "", nil, command) // it has found the source
		p.Warnings = slices.Concat(p.Warnings, c.Best.Warnings(), moves(sites, d.Members))
		if promotesOthers(inv, d.Members) {
			warn("the cluster has learners, which become voters")
		}
		if slices.Contains(d.Corrupt, 0) {
			warn("a CORRUPT alarm that names no member is cleared; the data of " + source.Name + " may be wrong")
		}
	}
	p.Summary = append(p.Summary, fmt.Sprintf("Rebuild %s with a new password for root. No acknowledged write is lost; "+
		"the members get new IDs, and alarms are cleared.", strings.Join(names(reachable(sites)), ", ")))
}

// chooseLossless returns the member whose data has every acknowledged write. It returns neither that nor
// a refusal if the answer depends on a copy that is torn.
func chooseLossless(sites []site, gone []string, command commandLine) (*site, error) {
	c, err := choose(sites, "", nil, command)
	torn := slices.ContainsFunc(sites, func(s site) bool { return s.Torn })
	next := advice.Cases(advice.Actionf("make all members run and agree, as '%s' shows", advice.Command("top")),
		advice.Whenf("if the quorum is lost for good, first run `%s`, which needs no login", command("recover")).
			If(advice.MajorityLost))
	if r, ok := errors.AsType[*frame.Refusal](err); ok {
		if torn && c.Best.Conflict == "" {
			return nil, nil
		}
		return nil, &frame.Refusal{Why: r.Why, Next: next}
	}
	source := c.Source.Data
	for _, s := range reachable(sites) {
		listed := func(m member.Member) bool { return m.Name == s.Settings.Name || accountedFor([]site{s}, m) }
		if s.Data != nil && !s.blank() && s.Data.ClusterID != source.ClusterID {
			return nil, refusal("the members have data of different clusters", sites, source.ClusterID, next)
		}
		if !slices.ContainsFunc(source.Members, listed) {
			return nil, &frame.Refusal{Why: s.Name + " is not a member of the cluster",
				Next: advice.Action("take it out of the inventory")}
		}
	}
	spreads := len(source.doubtful()) > 0 && len(reachable(sites)) > 1
	switch {
	case (!c.Complete || spreads) && torn:
		return nil, nil
	case spreads:
		return nil, verdict.Refuse(advice.Run(command("replace", c.Source.Name)),
			"in the data of %s, the values of %s look damaged, and no other member confirms them", c.Source.Name, salvage.NameKeys(source.doubtful()))
	case !c.Complete:
		return nil, refusal("the logs do not prove that every acknowledged write would be kept",
			sites, source.ClusterID, next)
	}
	if err := cmp.Or(checkOldMembers(sites, source.Members, gone), checkFit(sites, source.payload())); err != nil {
		return nil, err
	}
	return c.Source, nil
}
