package rotate

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/facts"
	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/members"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/pki"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
	"theseus/internal/ops/safety"
	"theseus/internal/ops/survey"
)

// The steps of both commands. A step without a member is about the operator's machine.
const (
	kindIssue frame.Kind = "issue"
	kindCheck frame.Kind = "check"
)

// job is what the two commands share.
type job struct {
	members.Restarter
	clientCerts []string
	validFor    time.Duration

	env *frame.Env
}

func (j *job) addFlags(flags *pflag.FlagSet) {
	flags.StringArrayVar(&j.clientCerts, "client-cert", nil,
		"also reissue the client certificate in `FILE` on this machine; repeatable")
	flags.DurationVar(&j.validFor, "valid-for", 0,
		"how long new certificates are valid (default: as long as the old ones, and at least a year)")
}

// request returns the shared flags as words that resume a run from any directory.
func (j *job) request() ([]string, error) {
	if j.validFor != 0 && j.validFor < time.Hour {
		return nil, errors.New("--valid-for must be at least 1h")
	}
	words := fileWords("client-cert", j.clientCerts...)
	if j.validFor != 0 {
		words = append(words, "--valid-for", j.validFor.String())
	}
	return words, nil
}

// handedIn reports whether --client-cert names the file.
func (j *job) handedIn(f file) bool {
	return f.owner == here && slices.Contains(lists.Map(j.clientCerts, absolute), f.path)
}

func fileWords(flag string, files ...string) (words []string) {
	for _, name := range files {
		if name != "" {
			words = append(words, "--"+flag, absolute(name))
		}
	}
	return words
}

// Destructive implements frame.Guard. The files work after every step, so only a restart is ever undone.
func (j *job) Destructive(k frame.Kind) bool {
	return k == kindTrust || k == kindIssue || k == kindDrop || j.Restarter.Destructive(k)
}

// promise completes the result of p: the cluster stays as it is, and the members that run serve. Without a step
// that checks connections, they only have to keep running.
func (j *job) promise(ctx context.Context, p *frame.Plan, c survey.Cluster, all sites) {
	result := safety.Keep(c).For()
	checked := slices.ContainsFunc(p.Steps, func(s frame.Step) bool { return s.Kind == kindCheck })
	if checked {
		result = safety.Keep(c)
		result.Auth, _ = survey.ReadAuth(ctx, j.env.Inventory, c) // what is not known is not promised
	}
	for _, s := range all {
		v, e := c.View(s.name), p.Result.Member(s.name)
		e.Release = cmp.Or(e.Release, facts.ReleaseOf(v)) // a restart has promised the defined one
		if sick := v.Leader != 0 && !survey.Serves(v); sick || !checked {
			e.State = safety.Running
		}
		if s.running {
			result.Expect(e)
		}
	}
	if p.Result = result; !checked && c.Leader.ID == 0 {
		p.Warnings = append(p.Warnings, "no leader responds, so a member that the inventory lacks would go unnoticed")
	}
}

// restartOrder checks that the named members can be restarted, and returns them in a safe order.
func (j *job) restartOrder(ctx context.Context, p *frame.Plan, names []string) ([]members.MemberRestart, error) {
	all := lists.Map(names, func(name string) members.MemberRestart { return members.MemberRestart{Name: name} })
	if len(all) == 0 {
		return nil, nil
	}
	return j.Restarter.Check(ctx, j.env, p, all...)
}

// replaceable is the precondition of a step that replaces the files that choose returns.
func (j *job) replaceable(name string, choose func(site) []file) runner.Precondition {
	return runner.Precondition{
		What: "the files " + where(name) + " can be replaced",
		Check: func(ctx context.Context) error {
			s, err := j.read(ctx, name)
			if err != nil {
				return err
			}
			return j.writable(ctx, choose(s))
		},
	}
}

func (j *job) writable(ctx context.Context, files []file) error {
	for _, f := range files {
		err := j.onHost(ctx, f.owner, func(ctx context.Context, h pki.Host) error { return h.Writable(ctx, f.path) })
		if err != nil {
			return runner.Refuse(runner.TryAgain, "the files %s: %v", where(f.owner), err)
		}
	}
	return nil
}

// onHost calls do with the files of a site, and a bounded context.
func (j *job) onHost(ctx context.Context, name string, do func(context.Context, pki.Host) error) error {
	if name != here {
		return j.env.WithTLSFiles(ctx, name, do)
	}
	h := pki.Local()
	if world, ok := inventory.WorldFor(j.env.Inventory).(pki.Opener); ok {
		h = world.OpenTLS()
	}
	return remote.Bounded(ctx, health.HostTimeout, func(ctx context.Context) error { return do(ctx, h) })
}

// rewrite is a change of some of a site's files.
type rewrite struct {
	choose func(site) []file // those that still need it
	next   func(file) ([]*x509.Certificate, error)
}

func (j *job) applyTo(ctx context.Context, name string, files []file, r rewrite) (string, error) {
	if name == here {
		defer func() { _ = j.Restarter.Close() }() // its connections have the old CAs
	}
	var done []string
	for _, f := range files {
		if slices.Contains(done, f.path) {
			continue
		}
		certs, err := r.next(f)
		if err == nil {
			err = j.replace(ctx, name, f.path, pki.EncodeCertificates(certs...))
		}
		if err != nil {
			return "", err
		}
		done = append(done, f.path)
	}
	return cmp.Or(strings.Join(done, ", "), "already done"), nil
}

func (j *job) replace(ctx context.Context, name, path string, certs []byte) error {
	return j.onHost(ctx, name, func(ctx context.Context, h pki.Host) error { return h.Replace(ctx, path, certs) })
}

// apply makes a change on a site, and describes it. With try, it puts the earlier certificates back if new connections
// to or from the member then fail. The established connections keep the member in the cluster meanwhile.
// The certificates of this machine are tried at the members named in all.
func (j *job) apply(
	ctx context.Context, run *frame.Run, name string, r rewrite, try bool, all []string,
) (string, error) {
	s, err := j.read(ctx, name)
	if err != nil {
		return "", err
	}
	files := r.choose(s)
	if !try {
		return j.applyTo(ctx, name, files, r)
	}
	earlier, err := remember(run, name, files)
	if err != nil {
		return "", err
	}
	result, err := j.applyTo(ctx, name, files, r)
	if err != nil {
		return "", err
	}
	tried := []string{name}
	if name == here {
		tried = all
	}
	_, failure := j.await(ctx, tryPatience, run.Screen, connections{names: tried, clientsOnly: name == here})
	if failure == nil || ctx.Err() != nil {
		return result, failure
	}
	for _, f := range earlier {
		if err := j.replace(ctx, name, f.Path, f.Certificates); err != nil {
			return "", fmt.Errorf("%s; and the earlier certificates could not be put back: %w", failure.Error(), err)
		}
	}
	why := fmt.Sprintf("%v; the earlier certificates %s are back in place", failure, where(name))
	if refusal, ok := errors.AsType[*frame.Refusal](failure); ok {
		return "", runner.Refuse(refusal.Next, "%s", why)
	}
	return "", errors.New(why)
}

// earlierFile is what a file held before a step. It is saved in the journal, and holds no key.
type earlierFile struct {
	Path         string `json:"path"`
	Certificates []byte `json:"certificates"`
}

// remember returns the files as they were when the step first ran.
func remember(run *frame.Run, name string, files []file) ([]earlierFile, error) {
	var earlier []earlierFile
	key := "certificates " + where(name)
	if found, err := run.Load(key, &earlier); found || err != nil {
		return earlier, err
	}
	for _, f := range files {
		earlier = append(earlier, earlierFile{f.path, pki.EncodeCertificates(f.certs...)})
	}
	return earlier, run.Save(key, earlier)
}

// reissue returns a certificate like old, for the same key.
func (j *job) reissue(ca *pki.CA, old *x509.Certificate) (*x509.Certificate, error) {
	return ca.Issue(old, old.PublicKey, j.validity(old))
}

// validity does not shorten the life of a certificate unasked, since nobody may be watching its expiry.
func (j *job) validity(old *x509.Certificate) time.Duration {
	return cmp.Or(j.validFor, max(pki.Validity, old.NotAfter.Sub(old.NotBefore).Truncate(24*time.Hour)))
}

const enableFirst = "to turn TLS on, see theseus cluster tls enable --help"

func paths(files []file) string {
	all := lists.Map(files, func(f file) string { return f.path })
	return strings.Join(lists.AppendNew(nil, all...), ", ")
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
