package rotate

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/members"
	"theseus/internal/ops/health"
	"theseus/internal/ops/pki"
	"theseus/internal/ops/remote"
	"theseus/internal/ops/runner"
)

// The steps of both commands. A step without a member is about the operator's machine.
const (
	kindIssue frame.Kind = "issue"
	kindCheck frame.Kind = "check"
)

// job is what the two commands share.
type job struct {
	clientCerts []string
	validFor    time.Duration

	env       *frame.Env
	restarter members.Restarter

	mu    sync.Mutex // guards hosts
	hosts map[string]pki.Host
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

func fileWords(flag string, files ...string) (words []string) {
	for _, name := range files {
		if name != "" {
			words = append(words, "--"+flag, absolute(name))
		}
	}
	return words
}

// Close ends the connections.
func (j *job) Close() error {
	for _, h := range j.hosts {
		_ = h.Close() // only a connection
	}
	return j.restarter.Close()
}

func (j *job) store() pki.Store {
	inv := j.env.Inventory
	beside := filepath.Join(filepath.Dir(absolute(j.env.File)), pki.DefaultDir(inv.Cluster))
	return pki.Store{FS: inv.FS(), Dir: cmp.Or(inv.PKI, beside), Cluster: inv.Cluster}
}

func (j *job) memberNames() (names []string) {
	for _, m := range j.env.Inventory.Members {
		names = append(names, m.Name)
	}
	return names
}

// Outdated implements frame.Guard. The steps of this package work from the current files.
func (j *job) Outdated(ctx context.Context, run *frame.Run) (string, error) {
	if !j.restarts(run.Plan) {
		return "", nil
	}
	return j.restarter.Outdated(ctx, run)
}

// Undo implements frame.Guard. The files are in a working state after every step, and stay.
func (j *job) Undo(ctx context.Context, run *frame.Run, after frame.Ending) ([]frame.Step, error) {
	if !j.restarts(run.Plan) {
		return nil, nil
	}
	return j.restarter.Undo(ctx, run, after)
}

func (j *job) restarts(p frame.Plan) bool {
	return slices.ContainsFunc(p.Steps, func(s frame.Step) bool { return j.restarter.Owns(s.Kind) })
}

// restartOrder checks that the named members can be restarted, and returns them in a safe order.
func (j *job) restartOrder(ctx context.Context, p *frame.Plan, names []string) ([]members.MemberRestart, error) {
	var all []members.MemberRestart
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		all = append(all, members.MemberRestart{Name: name})
	}
	if len(all) == 0 {
		return nil, nil
	}
	return j.restarter.Check(ctx, j.env, p, all...)
}

// addRestarts adds the restarts of those members in order that are named.
func (j *job) addRestarts(p *frame.Plan, order []members.MemberRestart, names []string) error {
	unnamed := func(r members.MemberRestart) bool { return !slices.Contains(names, r.Name) }
	if order = slices.DeleteFunc(slices.Clone(order), unnamed); len(order) == 0 {
		return nil
	}
	return j.restarter.Add(p, order...)
}

// replaceable is the precondition of a step that replaces the files that choose returns.
func (j *job) replaceable(name string, choose func(site) []file) runner.Precondition {
	return runner.Precondition{
		What: "the files " + where(name) + " can be replaced",
		Check: func(ctx context.Context) error {
			all, err := j.survey(ctx, name)
			if err == nil {
				err = j.writable(ctx, choose(all[0]))
			}
			if err != nil {
				return runner.Unknown(err.Error(), "")
			}
			return nil
		},
	}
}

func (j *job) writable(ctx context.Context, files []file) error {
	for _, f := range files {
		err := j.onHost(ctx, f.owner, func(ctx context.Context, h pki.Host) error { return h.Writable(ctx, f.path) })
		if err != nil {
			return fmt.Errorf("the files %s: %w", where(f.owner), err)
		}
	}
	return nil
}

func (j *job) onHost(ctx context.Context, name string, do func(context.Context, pki.Host) error) error {
	h, err := j.host(name)
	if err != nil {
		return err
	}
	return remote.Bounded(ctx, health.HostTimeout, func(ctx context.Context) error { return do(ctx, h) })
}

// rewrite is a change of some of a site's files.
type rewrite struct {
	choose func(site) []file // those that still need it
	next   func(file) ([]*x509.Certificate, error)
}

// apply makes the change on a site, and describes it.
func (j *job) apply(ctx context.Context, name string, r rewrite) (string, error) {
	all, err := j.survey(ctx, name)
	if err != nil {
		return "", err
	}
	return j.applyTo(ctx, name, r.choose(all[0]), r)
}

func (j *job) applyTo(ctx context.Context, name string, files []file, r rewrite) (string, error) {
	if name == here {
		defer func() { _ = j.restarter.Close() }() // its connections have the old CAs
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

// applyAndTry is apply for certificates. If new connections to or from the member then fail, it puts the
// earlier certificates back. The established connections keep the member in the cluster meanwhile.
// The certificates of this machine are tried at the members named in all.
func (j *job) applyAndTry(ctx context.Context, run *frame.Run, name string, r rewrite, all []string) (string, error) {
	found, err := j.survey(ctx, name)
	if err != nil {
		return "", err
	}
	files := r.choose(found[0])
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
	_, failure := j.await(ctx, tryPatience, run.Waiting, connections{names: tried, clientsOnly: name == here})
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
		return "", refuse(refusal.Next, "%s", why)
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

func refuse(next, format string, args ...any) error {
	return &frame.Refusal{Why: fmt.Sprintf(format, args...), Next: next}
}

func paths(files []file) string {
	var all []string
	for _, f := range files {
		if !slices.Contains(all, f.path) {
			all = append(all, f.path)
		}
	}
	return strings.Join(all, ", ")
}

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }
