package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/commands/cluster/frame"
	"theseus/internal/ops/commands/cluster/members"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
)

// The steps of a rotation, besides issue and check.
const (
	kindBegin   frame.Kind = "begin"
	kindTrust   frame.Kind = "trust"
	kindTrusted frame.Kind = "record"
	kindLogin   frame.Kind = "login"
	kindSign    frame.Kind = "switch"
	kindDrop    frame.Kind = "drop"
	kindFinish  frame.Kind = "finish"
)

// rotateJob is `tls rotate-ca`.
type rotateJob struct {
	job
	side          pki.Side
	caCert, caKey string
	clientsReady  bool

	lockedOut bool // the members demand a client certificate, and this machine has none; set while planning
}

// rotationData is the data of its plan.
type rotationData struct {
	Record  record   `json:"record"` // as the run begins
	Members []string `json:"members"`
	// Expired means that no new connection works anyway. The run then only replaces the files.
	Expired bool `json:"expired,omitempty"`
	// Restarted are the members that present a new certificate only after a restart.
	Restarted []string `json:"restarted,omitempty"`
}

// Request implements frame.Job.
func (j *rotateJob) Request(args []string) ([]string, error) {
	if len(args) != 1 || !slices.Contains(bothSides, pki.Side(args[0])) {
		return nil, errors.New("name the CA to replace: peer or client")
	}
	j.side = pki.Side(args[0])
	switch {
	case (j.caCert == "") != (j.caKey == ""):
		return nil, errors.New("give both --new-ca-cert and --new-ca-key, or neither")
	case j.side == pki.Peer && (j.clientsReady || len(j.clientCerts) > 0):
		return nil, errors.New("--clients-ready and --client-cert are for the client CA")
	}
	words, err := j.request()
	words = slices.Concat(args, fileWords("new-ca-cert", j.caCert), fileWords("new-ca-key", j.caKey), words)
	if j.clientsReady {
		words = append(words, "--clients-ready")
	}
	return words, err
}

// Plan implements frame.Job.
func (j *rotateJob) Plan(ctx context.Context, env *frame.Env) (p frame.Plan, err error) {
	j.env = env
	begun, _ := loadRotation(env.Store(), j.side) // j.rotation reports the error
	j.newKeys = j.newKeys || begun.NewKeys
	all, err := j.survey(ctx, append([]string{here}, inventory.Names(j.env.Inventory)...)...)
	if err != nil {
		return p, verdict.Refuse(advice.Action("correct that first; a member that is left out would be cut off").
			As(advice.FixCause), "%v", err)
	}
	judge, _ := env.Look(ctx) // no member responds once the CA has expired
	if err := judge.May(safety.ChangeAll); err != nil {
		return p, err
	}
	r, err := j.rotation(all)
	if err != nil {
		return p, err
	}
	if len(r.old) == 0 {
		p = frame.Plan{Summary: []string{"The members' certificates are already from " + j.caCert + "."}}
		j.promise(ctx, &p, judge.Cluster, all)
		return p, nil
	}
	if j.lockedOut, err = j.needsLogin(judge, all); err != nil {
		return p, err
	}
	if err := cmp.Or(j.mayReissue(r, all), j.mayAddNewKeys(r, all), j.checkNewKeys(&p, all, all.unswitched(r))); err != nil {
		return p, err
	}
	r.NewKeys = j.newKeys
	if err := j.rotatable(ctx, r, all); err != nil {
		return p, err
	}
	b := builder{rotateJob: j, p: &p, r: r, all: all}
	b.data = rotationData{Record: r.record, Members: all.members().names(), Expired: j.lapsed(r, all)}
	b.describe()
	if b.data.Expired {
		b.addPhases(false, nil, nil)
		p.Warnings = append(p.Warnings, "the old CA or its certificates have expired, "+
			"so this run only replaces the files, and verifies no connection")
		p.After = slices.Insert(p.After, 0, advice.Whenf("once nothing is expired, Theseus members recover by themselves; "+
			"restart etcd members with %s", env.Command("restart", "--without-quorum")))
	} else if err := b.addWithRestarts(ctx); err != nil {
		return p, err
	}
	if err := b.keepBackupService(ctx); err != nil {
		return p, err
	}
	j.promise(ctx, &p, judge.Cluster, all)
	return p, p.SetData(b.data)
}

// rotation returns the rotation that is in progress, or describes a new one.
func (j *rotateJob) rotation(all sites) (rotation, error) {
	supplied, err := j.suppliedCA()
	if err != nil {
		return rotation{}, err
	}
	r, err := loadRotation(j.env.Store(), j.side)
	if errors.Is(err, errNoRecord) {
		r, err = j.newRotation(all, supplied)
	}
	switch {
	case err != nil:
		return r, err
	case supplied != nil && !supplied.Cert.Equal(r.ca.Cert):
		return r, verdict.Refuse(
			advice.Orf("%s, or %s", advice.Stepsf("finish it with %s", j.command()),
				advice.Actionf("give it up by moving away %s", recordFile(j.env.Store(), j.side))),
			"a rotation to another CA, %q, is in progress", r.ca.Cert.Subject.CommonName)
	case j.clientsReady && len(r.Loaded) == 0 && supplied == nil && !j.lapsed(r, all):
		return r, verdict.Refuse(advice.Whenf("to begin one, run %s", j.command()),
			"no rotation of the client CA is waiting for the clients, so they cannot have the new CA")
	}
	return r, nil
}

// lapsed reports whether the old CAs have expired, or all the members' certificates from them. In the
// second case a renewal would bring the clients back unchanged, so the operator has to insist.
func (j *rotateJob) lapsed(r rotation, all sites) bool {
	old := all.members().unswitched(r)
	allExpired := len(old) > 0 && !slices.ContainsFunc(old, func(f file) bool { return !expired(f.leaf()) })
	return r.expired() || (allExpired && (j.side == pki.Peer || j.clientsReady))
}

func (j *rotateJob) command(flags ...string) advice.Next {
	return j.env.Command(append([]string{"tls", "rotate-ca", string(j.side)}, flags...)...)
}

func (j *rotateJob) suppliedCA() (ca *pki.CA, err error) {
	if j.caCert == "" {
		return ca, nil
	}
	ca, err = pki.LoadCA(j.env.Store().FS, absolute(j.caCert), absolute(j.caKey))
	if err == nil && expired(ca.Cert) {
		return nil, verdict.Refuse(advice.Action("use a CA that is valid"), "%s expired on %s", j.caCert,
			day(ca.Cert.NotAfter))
	}
	return ca, err
}

func (j *rotateJob) newRotation(all sites, supplied *pki.CA) (rotation, error) {
	r := rotation{record: record{Format: recordFormat, Sides: []pki.Side{j.side}}, ca: supplied}
	if shared(all) {
		if j.side == pki.Peer {
			return r, verdict.Refuse(advice.Run(j.env.Command("tls", "rotate-ca", "client")),
				"peers and clients share a CA or its file, so it can only be replaced for both")
		}
		r.Sides = bothSides
	}
	for _, s := range all.members() {
		if len(s.pick(presented, j.side)) == 0 {
			return r, verdict.Refuse(enableFirst, "the definition of %s names no %s certificate", s.name, j.side)
		}
	}
	issuers := issuersOf(all, r.Sides...)
	if len(issuers) == 0 {
		return r, verdict.Refuse(advice.Action("renew them with the CA that issued them"),
			"the members' certificates are from a CA that is in none of the cluster's CA files")
	}
	if r.old = issuers; !r.expired() { // a valid CA among them would hide that no connection works
		r.old = append(r.old, j.idleCAs(r, all)...)
	}
	if supplied != nil {
		kept := []*x509.Certificate{supplied.Cert}
		if len(all.members().unswitched(r)) == 0 { // its own root is then no reason for a rotation
			kept = pki.Lineage(supplied.Cert, slices.Concat(r.old, supplied.Bundle))
		}
		r.old = slices.DeleteFunc(r.old, func(ca *x509.Certificate) bool { return slices.ContainsFunc(kept, ca.Equal) })
	}
	r.Old = pki.EncodeCertificates(r.old...)
	return r, nil
}

// idleCAs returns the store's own CAs that members still trust, although they present nothing from them.
// An unfinished rotation from another machine leaves that behind. The new CA takes their place in the store.
func (j *rotateJob) idleCAs(r rotation, all sites) (cas []*x509.Certificate) {
	store, others := j.env.Store(), r.otherCAs(all)
	for _, side := range r.Sides {
		ca, err := pki.LoadCA(store.FS, store.CAFile(side), store.CAKeyFile(side))
		if err != nil { // the plan warns of each CA that stays
			continue
		}
		if slices.ContainsFunc(others, ca.Cert.Equal) && !slices.ContainsFunc(cas, ca.Cert.Equal) {
			cas = append(cas, ca.Cert)
		}
	}
	return cas
}

// issuersOf returns the trusted CAs that have issued the certificates of some sides.
func issuersOf(all sites, sides ...pki.Side) []*x509.Certificate {
	return lists.Filter(certificatesIn(all.pick(trusted, bothSides...)), func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(all.pick(presented, sides...), func(f file) bool { return f.issuedBy(ca) })
	})
}

// shared reports whether replacing the CA of one side would affect the other.
func shared(all sites) bool {
	for _, s := range all {
		for _, f := range s.files {
			otherSide := func(other file) bool { return other.path == f.path && other.side != f.side }
			if slices.ContainsFunc(s.files, otherSide) {
				return true
			}
		}
	}
	ofClients := issuersOf(all, pki.Client)
	return slices.ContainsFunc(issuersOf(all, pki.Peer), func(ca *x509.Certificate) bool {
		return slices.ContainsFunc(ofClients, ca.Equal)
	})
}

// mayReissue refuses to turn a foreign certificate into a login, and a new CA that must not sign the names in use.
func (j *rotateJob) mayReissue(r rotation, all sites) error {
	accepted := slices.Concat(r.old, certificatesIn(all.members().pick(trusted, pki.Client)))
	for _, f := range all.unswitched(r) {
		if j.handedIn(f) && !pki.Descends(f.certs, accepted) {
			return verdict.Refuse(advice.Action("leave that file out"), "%s is not from a CA that the members trust", f)
		}
		if r.ca == nil {
			continue
		}
		if _, err := j.reissue(r.ca, f.leaf(), f.leaf().PublicKey); err != nil {
			return verdict.Refuse(advice.Action("use a CA that may sign its names"), "%s cannot be reissued: %v", f, err)
		}
	}
	return nil
}

// rotatable refuses a set-up in which somebody could not be made to trust the new CA.
func (j *rotateJob) rotatable(ctx context.Context, r rotation, all sites) error {
	inv := j.env.Inventory
	verifies := slices.ContainsFunc(inv.Endpoints(), connect.Secure) && !inv.TLS.SkipVerify
	if j.side == pki.Client && verifies && inv.TLS.CACert == "" {
		return verdict.Refuse(advice.Action("set tls.cacert in the inventory"),
			"this machine has no CA file to add the new CA to")
	}
	for _, s := range all {
		cas, leaves := s.pick(trusted, r.Sides...), s.pick(presented, r.Sides...)
		usesSystemCAs := len(s.pick(presented, pki.Peer)) > 0 && len(s.pick(trusted, pki.Peer)) == 0
		if usesSystemCAs && slices.Contains(r.Sides, pki.Peer) {
			return verdict.Refuse(
				advice.Stepsf("set it with %s", j.env.Command("restart", "--set", "peer-trusted-ca-file=FILE")),
				"%s has no --peer-trusted-ca-file to add the new CA to", s.name)
		}
		for _, f := range cas {
			if slices.ContainsFunc(leaves, func(leaf file) bool { return leaf.path == f.path }) {
				return verdict.Refuse(advice.Action("give the CAs a file of their own"),
					"%s holds both a certificate and the trusted CAs", f)
			}
		}
		if err := j.writable(ctx, slices.Concat(cas, leaves)); err != nil {
			return err
		}
	}
	if j.lapsed(r, all) || j.lockedOut {
		return nil
	}
	_, err := j.await(ctx, tryPatience, nil, j.everyone())
	if err == nil || errors.As(err, new(*frame.Refusal)) {
		return err
	}
	next := advice.Steps(advice.Action("make every member healthy and list it in the inventory").As(advice.FixCause),
		advice.Retry)
	if judge, err := j.env.Look(ctx); err == nil && len(safety.Answering(judge.Views)) == 0 {
		next = judge.RegainQuorum()
	}
	if errors.As(err, new(peersError)) {
		next = advice.Steps(advice.Action("correct the firewall or the peer settings").As(advice.FixCause),
			advice.Action("run the command again; existing connections can hide this from the health checks"))
	}
	if slices.ContainsFunc(all.pick(presented, bothSides...), func(f file) bool { return expired(f.leaf()) }) {
		next = advice.Cases(advice.Stepsf("first renew the expired certificates: %s", j.env.Command("tls", "renew")),
			advice.Action("if the CA's key is lost, see docs/operate/tls.md"))
	}
	return verdict.Refuse(next, "%v", err)
}

// builder makes the steps of a rotation that remain.
type builder struct {
	*rotateJob
	p     *frame.Plan
	r     rotation
	all   sites // this machine, then the members
	data  rotationData
	order []members.MemberRestart // of all members that are restarted
}

func (b *builder) finishes() bool { return b.side == pki.Peer || b.clientsReady || b.data.Expired }

func (b *builder) describe() {
	var old []string
	for _, ca := range b.r.old {
		old = append(old, fmt.Sprintf("%q (valid until %s)", ca.Subject.CommonName, day(ca.NotAfter)))
	}
	with, what := "a new one", string(b.side)
	if b.r.ca != nil {
		with = fmt.Sprintf("%q", b.r.ca.Cert.Subject.CommonName)
	}
	if len(b.r.Sides) > 1 {
		what = "peer and client"
	}
	b.p.Summary = []string{fmt.Sprintf("Replace the %s CA %s with %s.", what, strings.Join(old, " and "), with)}
	if b.newKeys {
		b.p.Summary = append(b.p.Summary, "Every certificate that is reissued gets a new key.")
	}
	if others := b.r.otherCAs(b.all); len(others) > 0 {
		b.p.Warnings = append(b.p.Warnings, staysTrusted(others))
	}
	store := b.env.Store()
	switch {
	case !b.finishes():
		b.p.Summary = append(b.p.Summary, "This run only adds the new CA. No client is affected.")
		b.p.After = []advice.Next{
			advice.Action("make every application trust both CAs, which are in " + store.CAFile(pki.Client)),
			advice.Orf("give every application a new certificate, from %s; to reissue one for its old key, run %s",
				b.env.Command("tls", "issue", "NAME"), b.command("--client-cert", "FILE")),
			advice.Stepsf("then finish with %s", b.command("--clients-ready")),
		}
		return
	case b.side == pki.Client:
		b.p.Warnings = append(b.p.Warnings,
			"a client that lacks the new CA, or a certificate from it, can no longer connect")
	}
	b.p.After = []advice.Next{advice.Action("back up the new CA's key, " + store.CAKeyFile(b.side) +
		"; a tool that signs with the old key, such as kubeadm, needs it too")}
	if b.newKeys && b.side == pki.Client {
		b.p.After = append(b.p.After, passwordAdvice(b.env))
	}
	if b.newKeys {
		b.p.After = append(b.p.After,
			advice.Stepsf("end the connections that were opened with the old keys: %s", b.env.Command("restart")))
	}
}

// staysTrusted warns of the CAs that a rotation leaves alone. A system's bundle has too many to name.
func staysTrusted(cas []*x509.Certificate) string {
	which := fmt.Sprintf("%q", cas[0].Subject.CommonName)
	if len(cas) > 1 {
		which += fmt.Sprintf(" and %d more", len(cas)-1)
	}
	return "the members will still trust the CA " + which + ", from which they have no certificate"
}

// addEach adds a step for each site that has files to change.
func (b *builder) addEach(kind frame.Kind, all sites, choose func(site) []file, why string) {
	for _, s := range all {
		if files := choose(s); len(files) > 0 {
			b.p.Add(frame.Step{Kind: kind, Member: s.name, Why: why + " " + paths(files)})
		}
	}
}

// addWithRestarts finds the members that each phase must restart, and adds the phases that remain.
func (b *builder) addWithRestarts(ctx context.Context) error {
	var loading, forTrust, forDrop []string
	for _, s := range b.all.members() {
		keepsCAs := b.mustRestart(ctx, s, s.pick(trusted, b.r.Sides...))
		if len(b.r.untrusting(s)) > 0 || !slices.Contains(b.r.Loaded, s.name) {
			if loading = append(loading, s.name); keepsCAs {
				forTrust = append(forTrust, s.name)
			}
		}
		if b.finishes() && b.mustRestart(ctx, s, b.r.unswitched(s)) {
			b.data.Restarted = append(b.data.Restarted, s.name)
		}
		if b.finishes() && keepsCAs {
			forDrop = append(forDrop, s.name)
		}
	}
	own := b.all[0]
	if !b.finishes() && len(loading)+len(b.r.untrusting(own))+len(b.r.unswitched(own)) == 0 && !b.lockedOut {
		b.p.Summary = append([]string{b.p.Summary[0], "The members trust the new CA. What remains:"},
			lists.Map(b.p.After, advice.Next.String)...)
		return nil
	}
	var err error
	b.Restarter.WithoutQuorum = b.lockedOut
	b.order, err = b.restartOrder(ctx, b.p, slices.Concat(forTrust, b.data.Restarted, forDrop))
	if err != nil {
		return err
	}
	isLoading := func(name string) bool { return slices.Contains(loading, name) }
	b.data.Record.Loaded = slices.DeleteFunc(slices.Clone(b.r.Loaded), isLoading)
	b.addPhases(len(loading) > 0, forTrust, forDrop)
	return nil
}

// addPhases adds the phases. loads says that some member has yet to load the new CA.
func (b *builder) addPhases(loads bool, forTrust, forDrop []string) {
	b.p.Add(frame.Step{Kind: kindBegin, Why: "keep the new CA in " + b.env.Store().Dir})
	b.addEach(kindTrust, b.all, b.r.untrusting, "add the new CA to")
	if b.lockedOut {
		b.p.Add(frame.Step{Kind: kindLogin, Why: "issue a certificate for root, and name it in " + b.env.File})
	}
	if loads {
		b.endPhase(forTrust)
		b.p.Add(frame.Step{Kind: kindTrusted, Why: "note that every member trusts the new CA"})
	}
	b.addEach(kindIssue, b.all[:1], b.r.unswitched, "reissue")
	if !b.finishes() {
		return
	}
	b.addEach(kindIssue, b.all.members(), b.r.unswitched, "reissue")
	// The store's key is replaced last, so that every certificate can be renewed if the run stops.
	b.p.Add(frame.Step{Kind: kindSign, Why: "sign future certificates with the new CA"})
	b.endPhase(b.data.Restarted)
	b.addEach(kindDrop, b.all, b.r.undropped, "remove the old CA from")
	b.endPhase(forDrop)
	b.p.Add(frame.Step{Kind: kindFinish, Why: "drop the old CA from " + b.env.Store().Dir})
}

// endPhase adds the restarts of the named members, and a check.
func (b *builder) endPhase(restart []string) {
	if b.data.Expired { // the other side's CA may have expired too, so no check could pass
		return
	}
	named := func(r members.MemberRestart) bool { return slices.Contains(restart, r.Name) }
	b.Restarter.Add(b.p, lists.Filter(b.order, named)...)
	b.p.Add(frame.Step{Kind: kindCheck, Why: "verify new connections in every direction", Recheck: true})
}
