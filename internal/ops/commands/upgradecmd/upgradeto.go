package upgradecmd

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/parse"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/consent"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/upgrade/download"
	"theseus/internal/ops/upgrade/plan"
)

// upgradeCommand returns "theseus upgrade" without its subcommands. With --to, it is migrate for an etcd target.
func upgradeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "upgrade [[USER@]HOST...] [--to VERSION]",
		Short: "upgrade or roll back a cluster, or repair a failed upgrade",
		Long: `With only a host, shows the cluster's version, its known bugs and support, and the
possible targets: with --releases DIR, those in that directory. That changes nothing.

With --to, takes a cluster to that etcd release. It finds the cluster from one
member's host, or from this machine, downloads the releases on the way and shows a plan.
Once you agree, it copies them to the hosts, takes a verified backup, rehearses on a
copy of it, and replaces the members. If it is interrupted, run it again in the same
directory. Write a host that is named like a command as ssh://HOST.

The cluster may be half upgraded or down, whoever caused that. If it is down, the members'
data is copied aside, and they are first started on a release that accepts it. If the
target is older than the data, the data is rebuilt for it.

The commands do the same in parts: init, review, check, plan, rehearse, apply and finish.
'theseus migrate' runs them up to apply. All but review take the host of a member, or the
inventory that init writes. At a terminal, apply and rollback show their steps and ask.
plan --binary copies the program to the hosts.

Run 'theseus upgrade COMMAND --help' for details.`,
		Example: help.Indent(`theseus upgrade admin@node1
theseus upgrade admin@node1 --to 3.7 --dry-run
theseus upgrade admin@node1 --to 3.7.5 --releases ~/Downloads
theseus upgrade rollback`),
		Annotations: map[string]string{
			command.RunsWithFlag: "to",
			help.ExitCodes:       migrationExitCodes,
		},
	}
	r := new(etcdRequest)
	m := &migration{to: r}
	m.addFlags(cmd)
	m.source.repairs = true
	flags := cmd.Flags()
	flags.StringVar(&r.to, "to", "", "the etcd to go to: a `VERSION` such as 3.7 or 3.7.5, a release archive, a binary or an image")
	flags.StringVar(&r.releases, "releases", "", "take etcd's release archives from this directory or `URL` (default: GitHub)")
	r.unverified = consent.Flag(flags, "allow-unverified", "run a release from a mirror or a directory even if no SHA256SUMS lists it")
	flags.StringVar((*string)(&r.via), "via", "", "take this `PATH`: theseus (run Theseus instead of the etcd releases in "+
		"between) or snapshot (go down with an outage)")
	r.dropSettings = consent.FlagEach(flags, "drop-setting",
		"do without the security setting `NAME`, which the target lacks (repeatable)")
	r.removeV2 = consent.Flag(flags, "remove-v2-keys", "save and remove v2 keys, if the target cannot keep them")
	flags.Lookup("binary").Usage = "with --via theseus: run the Theseus in `FILE` on the way (default: this program)"
	cmd.RunE = func(cmd *cobra.Command, hosts []string) error {
		if word, found := lists.Find(hosts, versionForm().MatchString); found { // ssh would read 3.7 as an address
			return command.Usagef("%s is a version, not a host: write --to %[1]s", word)
		}
		if !flags.Changed("to") {
			return m.showOverview(cmd)
		}
		r.theseus = *m.flags.binary
		m.flags.binary = new(string)
		m.flags.request = r
		m.offline = r.releases != ""
		if err := r.parse(); err != nil {
			return err
		}
		if r.via == plan.ViaSnapshot && m.flags.member != "" {
			return command.Usagef("--via snapshot stops all members: leave out --member")
		}
		return m.run(cmd)
	}
	return cmd
}

// etcdRequest is what "upgrade --to" asks for.
type etcdRequest struct {
	to, releases string
	via          plan.Via
	theseus      string // the value of --binary
	unverified   *consent.Consent
	removeV2     *consent.Consent
	dropSettings *consent.Each

	kind    targetKind
	version version.Version // has no patch for a minor version, and may be zero, until the target is found
	source  download.Source

	reached bool      // the cluster runs the target already
	target  release   // has no file for an image
	hops    []release // the programs on the way
}

// release is a program that the hosts are to get, or an image that they have.
type release struct {
	delivery
	image string
}

// targetKind is what --to names.
type targetKind int

const (
	minorTarget targetKind = iota
	patchTarget
	fileTarget
	imageTarget
)

var (
	versionForm = lazy.Regexp(`^[vV]?\d+\.\d+(\.\d+)?$`)
	imageForm   = lazy.Regexp(`^[a-z0-9][\w.:/-]*[:@][\w.:-]+$`)
)

// parse checks the flags, and makes their paths absolute. It contacts nothing.
func (r *etcdRequest) parse() error {
	switch {
	case r.via != "" && r.via != plan.ViaTheseus && r.via != plan.ViaSnapshot:
		return command.Usagef("--via %q: the paths are theseus and snapshot; leave the flag out to run only etcd", r.via)
	case r.theseus != "" && r.via != plan.ViaTheseus:
		return command.Usagef("--binary applies only with --via theseus: name the target with --to")
	}
	if err := r.parseTarget(); err != nil {
		return err
	}
	return r.parseSource()
}

// parseSource is the part of parse that needs no target.
func (r *etcdRequest) parseSource() (err error) {
	for _, file := range []*string{&r.releases, &r.theseus} {
		if *file != "" && !strings.Contains(*file, "://") {
			if *file, err = filepath.Abs(*file); err != nil {
				return err
			}
		}
	}
	if r.releases == "" {
		r.source, err = download.NewSource(download.Official)
	} else if r.source, err = download.NewSource(r.releases); err != nil {
		return command.Usagef("--releases: %v", err)
	}
	return err
}

func (r *etcdRequest) parseTarget() (err error) {
	info, missing := os.Stat(r.to)
	switch {
	case versionForm().MatchString(r.to):
		if strings.Count(r.to, ".") == 2 {
			r.kind = patchTarget
		}
		if r.version, err = parse.Version(r.to); err != nil || r.version.Major != 3 {
			return command.Usagef("--to %q: give a version of etcd 3, such as 3.7 or 3.7.5", r.to)
		}
	case missing == nil && info.Mode().IsRegular():
		r.kind = fileTarget
		r.to, err = filepath.Abs(r.to)
	case missing == nil:
		return command.Usagef("--to %q is not a file: name the etcd in it, or give --to VERSION --releases DIR", r.to)
	case imageForm().MatchString(r.to) && !strings.Contains(r.to, "://"):
		r.kind = imageTarget
	case strings.EqualFold(r.to, "theseus"):
		return command.Usagef("--to names an etcd: to move to Theseus, run `theseus migrate`")
	default:
		return command.Usagef("--to %q: give a version such as 3.7 or 3.7.5, an existing archive or binary, "+
			"or an image with its tag", r.to)
	}
	return err
}

// words returns the flags that select the same route again. They give no consent.
func (r *etcdRequest) words() []string {
	words := []string{"--to", r.to}
	if r.releases != "" {
		words = append(words, "--releases", r.source.String())
	}
	if r.via != "" {
		words = append(words, "--via", string(r.via))
	}
	if r.theseus != "" {
		words = append(words, "--binary", r.theseus)
	}
	return words
}
