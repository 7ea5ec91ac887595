package create

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/members"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
)

// WithHost returns `theseus cluster add` with the flag --host.
func WithHost(add frame.Command) frame.Command {
	add.Long += `

In a cluster from 'theseus cluster create', --host does the preparation: it sets the member
up like the others, with their program and settings, and lists it in the inventory. For a
local cluster, give --host 127.0.0.1.`
	add.Example += "\ntheseus cluster add m4 --host 10.0.0.4 -f prod/cluster.yaml"
	add.Prelude = func(flags *pflag.FlagSet, _ frame.Job) frame.Prelude { return newHostJob(flags, false) }
	return add
}

// WithNewHost returns `theseus cluster replace` with the flag --host.
func WithNewHost(replace frame.Command) frame.Command {
	replace.Long += `

In a cluster from 'theseus cluster create', --host does that: it sets the member up on a new
or reinstalled host, with the program and the settings that the others have now.`
	replace.Example += "\ntheseus cluster replace m3 --host 10.0.0.4 -f prod/cluster.yaml"
	replace.Prelude = func(flags *pflag.FlagSet, _ frame.Job) frame.Prelude { return newHostJob(flags, true) }
	return replace
}

// hostJob defines a member like the others, and lists it in the inventory.
type hostJob struct {
	prelude
	hostOptions
	replaces bool
	host     string
	place    place
}

func newHostJob(flags *pflag.FlagSet, replaces bool) *hostJob {
	j := &hostJob{replaces: replaces}
	flags.StringVar(&j.host, "host", "", "first set the member up on the host at `ADDRESS[/INTERNAL]`")
	j.register(flags, "the other members'")
	flags.Lookup("data-root").DefValue = "" // it is the other members'
	return j
}

var hostFlags = []string{"host", "ssh", "ssh-key", "sudo", "binary", "certs", "data-root"}

// Wanted implements frame.Prelude.
func (j *hostJob) Wanted() bool { return j.given(hostFlags...) != "" }

// Request implements frame.Job.
func (j *hostJob) Request(args []string) (words []string, err error) {
	if j.host == "" || len(args) == 0 {
		return nil, fmt.Errorf("%s needs a member's name and --host ADDRESS", j.given(hostFlags...))
	}
	if j.place, err = parsePlace(args[0], j.host); err != nil {
		return nil, fmt.Errorf("--host %w", err)
	}
	if j.place.internal == "" {
		j.host = j.place.address // any spelling resumes the run
	}
	if err := cmp.Or(j.check(), checkName("member", j.place.name)); err != nil {
		return nil, err
	}
	return slices.Concat(args[:1], j.words("standby"), j.words(hostFlags...)), nil
}

// Plan implements frame.Job.
func (j *hostJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	name := j.place.name
	if done, err := inPlace(ctx, env, j.place); done || err != nil {
		return p, err
	}
	standby := env.Inventory.IsStandby(name) || slices.Contains(j.words("standby"), "--standby")
	like, err := readModel(ctx, env, name)
	if err := cmp.Or(j.checkCluster(ctx, env, standby), err); err != nil {
		return p, err
	}
	m, err := j.memberLike(env.Inventory, like, j.place)
	if err != nil {
		return p, &frame.Refusal{Why: err.Error(), Next: "correct the flags, which --help explains"}
	}
	s := setup{Members: []provision.Member{m}, Certs: j.certs}
	if p.Warnings, err = s.examine(ctx, env, []place{j.place}, like.Member); err != nil {
		return p, err
	}
	s.Members[0].Settings = inherit(s.Members[0], like, standby)
	s.Entries = map[string]string{name: entryText(s.Members[0], standby, ", ")}
	second := "A second plan then adds it to the cluster, and is confirmed separately."
	if j.replaces {
		second = "A second plan then puts it in the place of the old " + name + ", and is confirmed separately."
	}
	p.Summary = slices.Concat([]string{fmt.Sprintf("Set up %s like %s, without starting it:", name, like.Name)},
		describe(s.Members), []string{second})
	return p, s.planPrelude(env, &p)
}

// checkCluster refuses what the second plan would refuse, before a host or the inventory is changed.
func (j *hostJob) checkCluster(ctx context.Context, env *frame.Env, standby bool) error {
	name := j.place.name
	if j.replaces {
		return members.CheckReplaceAhead(ctx, env, name)
	}
	// The entry of a member that was removed, or left out of a recovery, may be given a new host.
	if entry, listed := env.Inventory.Member(name); listed {
		judge, err := env.Look(ctx)
		if err := cmp.Or(err, judge.May(safety.Lead)); err != nil {
			return err
		}
		if !judge.Removed(name) {
			address, _ := provision.AddressOf(entry)
			move := env.Command(append([]string{"replace", name}, j.words(hostFlags...)...)...)
			return runner.Refuse("give the new member another name; to move "+name+", run "+move,
				"%s already lists %s, at %s", env.File, name, address)
		}
	}
	return members.CheckRoomAhead(ctx, env, name, standby)
}
