package backupservice

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"theseus/internal/base/advice"
	"theseus/internal/base/lazy"
	"theseus/internal/base/textfile"
	"theseus/internal/ops/backup/retention"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/objectstore"
	"theseus/internal/ops/observe/probe"
)

// Backup is `theseus cluster backup`.
var Backup = frame.Command{
	Name:  "backup",
	Short: "install the continuous backup as a service on a host",
	Long: `Installs 'theseus backup run' as a systemd unit, with a copy of this command's login, and
waits until this machine finds a new write in the archive. The archive is a bucket or a directory.
A directory that this machine does not share is read over SSH. The host may be a member's.

The inventory records the service, and every cluster command then gives it the current members
and certificates. Run this command again to update its program, to change a flag, or to move it.`,
	Example: `theseus cluster backup --host 10.0.0.9 --archive s3://backups/prod --env-file aws.env
theseus cluster backup --keep hourly=48,daily=30,changes=7d`,
	New: newJob,

	Diagnoses: frame.AllServe,
}

type job struct {
	flags                      *pflag.FlagSet
	host, ssh, archive, binary string
	given                      inventory.BackupService
	remove                     bool
}

// thisMachine is the value of --host that needs no SSH.
const thisMachine = "local"

func newJob(flags *pflag.FlagSet) frame.Job {
	j := &job{flags: flags}
	flags.StringVar(&j.host, "host", "", "run the service on the host at `ADDRESS`, or on this machine with 'local'")
	frame.AddHostLogin(flags, &j.ssh, &j.given.SSHKey)
	flags.BoolVar(&j.given.Sudo, "sudo", false, "run commands on the host through sudo")
	flags.StringVar(&j.binary, "binary", "", "install the program in `FILE` (default: this one)")
	flags.StringVar(&j.archive, "archive", "", "make `LOCATION` the inventory's archive")
	flags.StringVar(&j.given.EnvFile, "env-file", "", "give the service the NAME=VALUE lines in `FILE`, such as credentials")
	flags.StringVar(&j.given.Keep, "keep", "", "prune with this `POLICY`, or never with 'all'; see 'theseus backup prune "+
		"--help' (default for a new service with a new archive: "+retention.Default+")")
	flags.StringVar(&j.given.MetricsURLs, "listen-metrics-urls", "", "serve metrics and health at `http://HOST:PORT`")
	flags.BoolVar(&j.remove, "remove", false, "remove the service, and keep the archive")
	return j
}

// Request implements frame.Job.
func (j *job) Request(args []string) (words []string, err error) {
	for _, file := range []*string{&j.given.SSHKey, &j.given.EnvFile, &j.binary} {
		if *file != "" && err == nil {
			*file, err = filepath.Abs(*file)
		}
	}
	if j.archive != "" && !strings.Contains(j.archive, "://") && err == nil {
		j.archive, err = filepath.Abs(strings.TrimPrefix(j.archive, "dir:"))
		j.archive = "dir:" + j.archive
	}
	words = frame.Words(j.flags, "host", "ssh", "ssh-key", "sudo", "binary", "archive", "env-file", "keep",
		"listen-metrics-urls", "remove")
	switch {
	case len(args) > 0:
		return nil, errors.New("name the service's host with --host")
	case j.remove && len(words) > 1:
		return nil, errors.New("--remove takes no other flag")
	case strings.ContainsAny(j.host, "@/"):
		return nil, fmt.Errorf("--host %q: use a DNS name or an IP address; the user goes in --ssh", j.host)
	}
	return words, cmp.Or(err, provision.CheckLoginPattern(j.ssh))
}

// change is the data of a plan.
type change struct {
	Old     *inventory.BackupService `json:"old,omitempty"`
	New     *inventory.BackupService `json:"new,omitempty"`
	Archive string                   `json:"archive"`
	Adopted bool                     `json:"adopted,omitempty"` // New was there, and the inventory lacked it
	Strays  []hostshell.Login        `json:"strays,omitempty"`
}

func (c change) moves() bool { return c.Old != nil && (c.New == nil || c.New.SSH != c.Old.SSH) }

// edits returns the changes of the inventory.
func (c change) edits(inv *inventory.Inventory) []inventory.Edit {
	if c.New == nil {
		return []inventory.Edit{Unlist}
	}
	line, _ := json.Marshal(c.New) // it has only strings and booleans
	edits := []inventory.Edit{inventory.SetSection(inventoryKey, string(line))}
	if c.Archive != inv.Backup.Archive {
		edits = append(edits, inventory.SetText(c.Archive, "backup", "archive"))
	}
	return edits
}

const inventoryKey = "backupService"

// Unlist takes the service out of an inventory.
var Unlist = inventory.SetSection(inventoryKey, "")

// wanted returns the inventory's service, or a new one, with the flags applied.
func (j *job) wanted(inv *inventory.Inventory) *inventory.BackupService {
	s := *cmp.Or(inv.BackupService, &inventory.BackupService{})
	if s.SSH == "" && j.host != "" {
		like := inv.Members[0].Host
		s.SSH, s.SSHKey, s.Sudo = like.SSH, like.SSHKey, like.Sudo
	}
	pattern, address := hostshell.SplitLogin(s.SSH)
	if j.flags.Changed("ssh") {
		pattern, s.Sudo = j.ssh, false
	}
	address = cmp.Or(strings.Trim(j.host, "[]"), address)
	if j.host == thisMachine {
		s.SSH, s.SSHKey, s.Sudo = "", "", false
	} else if address != "" {
		s.SSH, s.SSHKey = hostshell.JoinLogin(pattern, address), cmp.Or(j.given.SSHKey, s.SSHKey)
	}
	j.flags.Visit(func(f *pflag.Flag) {
		switch f.Name {
		case "sudo":
			s.Sudo = j.given.Sudo
		case "env-file":
			s.EnvFile = j.given.EnvFile
		case "keep":
			s.Keep = j.given.Keep
			if s.Keep == retention.All {
				s.Keep = ""
			}
		case "listen-metrics-urls":
			s.MetricsURLs = j.given.MetricsURLs
		}
	})
	return &s
}

// Plan implements frame.Job.
func (j *job) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	inv := env.Inventory
	c := change{Old: inv.BackupService, Archive: cmp.Or(j.archive, inv.Backup.Archive)}
	foreign := c.Old != nil && Read(ctx, inv, c.Old.Login()).foreign()
	if foreign {
		p.Warnings = []string{"the service on " + Where(c.Old.Login()) + " keeps running, because it backs up another cluster"}
		c.Old = nil
	}
	switch {
	case j.remove && foreign:
		p.Summary = []string{"Take the backup service out of the inventory."}
	case j.remove && c.Old == nil:
		return frame.Plan{Summary: []string{"The inventory has no backup service: nothing to do."}}, nil
	case j.remove:
		p.Summary = []string{"Remove the backup service of cluster " + inv.Cluster + ". Its archive stays."}
		p.Warnings = []string{"nothing backs the cluster up afterwards"}
	case inv.BackupService == nil && j.host == "":
		return p, verdict.No("the inventory has no backup service", advice.Action("say with --host where it is to run"))
	default:
		c.New = j.wanted(inv)
		if err := spareForeign(ctx, inv, c); err != nil {
			return p, err
		}
		if err := j.planExisting(ctx, env, &p, &c); err != nil {
			return p, err
		}
		if c.Archive == "" {
			return p, verdict.No("the inventory has no archive",
				advice.Action("name a bucket or a directory with --archive"))
		}
		if err := j.placeArchive(ctx, inv, &p, &c); err != nil {
			return p, err
		}
	}
	if _, err := inventory.Prepare(inv, env.File, c.edits(inv)...); err != nil {
		return p, err
	}
	planStrays(ctx, env, &p, &c)
	if c.moves() {
		p.Add(frame.Step{Kind: kindRemoveOld, Why: "remove the service from " + Where(c.Old.Login()), Recheck: true})
	}
	if c.New != nil {
		if err := j.planInstall(ctx, env, &p, c); err != nil {
			return p, err
		}
	}
	p.Add(frame.Step{Kind: kindList, Why: "record that in " + env.File})
	return p, p.SetData(c)
}

func (j *job) planInstall(ctx context.Context, env *frame.Env, p *frame.Plan, c change) error {
	inv, s, err := j.service(env, c.New, c.Archive)
	if err != nil {
		return verdict.No(err.Error(), verdict.TryAgain)
	}
	judge, err := env.Look(ctx)
	if err := cmp.Or(err, judge.May(safety.Lead)); err != nil {
		return err
	}
	if inv.HasBucket() {
		if err := remote.Bounded(ctx, probe.HostTimeout, inv.CheckBucket); err != nil {
			return verdict.Of("this machine can read the archive, as a restore must", err)
		}
	}
	err = onHost(ctx, env, c.New, probe.HostTimeout, func(ctx context.Context, h Host) error { return h.Check(ctx, s) })
	if err != nil {
		return verdict.Of("the host can run the service", err)
	}
	p.Summary = []string{fmt.Sprintf("Back up cluster %s continuously to %s, from %s, which gets this command's login.",
		inv.Cluster, c.Archive, Where(c.New.Login()))}
	old := env.Inventory.Backup.Archive
	_, unused := inv.FS().Stat(strings.TrimPrefix(old, "dir:"))
	if old != c.Archive && (unused == nil || env.Inventory.HasBucket()) {
		p.Warnings = append(p.Warnings, "any earlier backups stay in "+old+", where only --archive finds them")
	}
	p.Warnings = append(p.Warnings, routeWarnings(inv, c.New.Login())...)
	j.planRetention(ctx, inv, p, c)
	p.Add(frame.Step{Kind: kindInstall, Why: "install and start the unit " + UnitName(inv.Cluster), Recheck: true},
		frame.Step{Kind: kindVerify, Why: "write a test key, and wait until the archive has it", Recheck: true})
	return nil
}

// plainWord needs no quoting in a unit.
var plainWord = lazy.Regexp(`^[\w.,:/=\[\]@+-]*$`)

// service returns what is installed for a service with an archive, and the inventory with that archive.
func (j *job) service(
	env *frame.Env, from *inventory.BackupService, location string,
) (inv *inventory.Inventory, s Service, err error) {
	inv = new(*env.Inventory) // with the TLS and login flags
	inv.Backup.Archive = location
	if !inv.HasBucket() {
		s.Dir, _ = objectstore.DirOf(location) // the inventory has validated it
	}
	if at, err := hostshell.ParseLocation(location); err == nil {
		s.Dir = at.Dir
		s.OnHost = true
		s.Flags = []string{"--archive=dir:" + at.Dir}
	}
	if err := s.setKeep(from.Keep); err != nil {
		return nil, s, err
	}
	if from.MetricsURLs != "" {
		s.Flags = append(s.Flags, "--listen-metrics-urls="+from.MetricsURLs)
	}
	for _, word := range append([]string{s.Dir}, s.Flags...) {
		if !plainWord().MatchString(word) || (word == s.Dir && strings.Contains(word, ":")) {
			return nil, s, fmt.Errorf("%q has a space or another character that a unit treats specially", word)
		}
	}
	var variables []byte
	if from.EnvFile != "" {
		if variables, err = textfile.Read(from.EnvFile, textfile.Settings); err != nil {
			return nil, s, fmt.Errorf("--env-file: %w", err)
		}
	}
	if s.Program, err = provision.Program(j.binary); err != nil {
		return nil, s, err
	}
	s.Files, err = filesFor(inv, from.Login())
	s.Files = append(s.Files, File{envFile, exportWord().ReplaceAll(variables, nil)})
	return inv, s, err
}

// exportWord begins a line that a shell would read, and systemd would skip.
var exportWord = lazy.Regexp(`(?m)^[ \t]*export[ \t]+`)
