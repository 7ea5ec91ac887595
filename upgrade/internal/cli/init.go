package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/glance"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/cli/runcli"
	"theseus/internal/ops/connect"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/lists"
	"theseus/internal/ops/remote"
	"theseus/internal/shared/memberurl"
	"theseus/internal/shared/textfile"
	"theseus/upgrade/host"
	"theseus/upgrade/internal/gather"
	"theseus/upgrade/review"
)

// initFlags are the flags of init.
type initFlags struct {
	file, cluster, sshKey string
	logins                []string
	conn                  *connflag.Flags
	set                   setFlags
}

func initCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "init [--endpoints URL] [--ssh LOGIN] [--namespace NAMESPACE --statefulset NAME]",
		Short: "write an inventory of a running cluster",
		Long: `Starts from a member's host (--ssh) or from one endpoint, finds the other members, and
detects how each runs: as a systemd unit, an OpenRC, runit or s6 service, a container, a
static pod or a plain process. A member whose port this machine cannot reach is reached
through SSH. StatefulSet pods are recognized by their peer URLs. Anything that is missing
is marked with a "fill in:" comment. init changes nothing in the cluster and never
overwrites a file.

The TLS files default to those on the member's host. init asks before it copies a private
key. If authentication is enabled, --user needs the root role.

If no member can be queried, as when the certificates have expired, give --ssh user@host
for every host. init then lists the members that run there, and copies their client CA's
certificate.

With --statefulset, init reads the StatefulSet with kubectl instead, and the inventory
reaches the members through port forwards. It names the Secrets that hold the root password
and the TLS files, and reads them only with --copy-secrets.`,
		Example: help.Indent(`theseus upgrade init --ssh admin@node1
theseus upgrade init --endpoints https://10.0.0.1:2379 --cacert ca.crt --cert client.crt --key client.key --ssh root@
theseus upgrade init -n prod --statefulset etcd --copy-secrets
theseus upgrade check`),
		Annotations: map[string]string{
			help.ExitCodes: "0 inventory written   1 error   2 usage error",
			help.Environment: `THESEUS_INVENTORY names the file to write if -o is not given. ETCDCTL_ENDPOINTS, ETCDCTL_CACERT,
ETCDCTL_CERT and ETCDCTL_KEY apply when neither the matching flag nor --statefulset is set.`,
		},
	}
	var f initFlags
	flags := cmd.Flags()
	flags.StringVarP(&f.file, "output", "o", connflag.DefaultInventory, "inventory `FILE` to write; - for standard output")
	command.Alias(flags, "output", connflag.Inventory, "f")
	flags.StringArrayVar(&f.logins, "ssh", nil, "SSH `LOGIN`: user@ logs in to every member's host; user@host[:port] "+
		"names a host to start from, and can be repeated. Without it, only this machine is inspected")
	flags.StringVar(&f.sshKey, "ssh-key", "", "SSH private key `FILE` (default: the agent and the default key files)")
	flags.StringVar(&f.cluster, "cluster", "", "cluster `NAME` (default: as it was created, its token, or NAMESPACE-NAME)")
	f.set.add(flags)
	f.conn = connflag.AddWithoutInventory(cmd)
	f.conn.Anonymous = true // the inventory names only a user that the command line has
	f.conn.Lookup(connflag.Endpoints).Usage += "; one reachable member is enough"
	cmd.RunE = f.run
	return cmd
}

// survey is what init has learned.
type survey struct {
	cluster string
	asked   string // the endpoint that told the members
	file    string // the inventory to be
	reach   glance.Reach
	auth    inventory.Auth
	refused bool // authentication is enabled, and the given credentials (if any) cannot read
	alone   bool // no quorum confirmed the member list: it is the view of the endpoint alone
	members []surveyed
	missed  []string // hosts that could not be looked at, each with why

	sshKey       string
	copySecrets  bool                       // a private key may be copied without asking
	ask          func(question string) bool // nil without a terminal
	prompted     bool                       // the operator has typed a password, to be kept beside the inventory
	namesArchive bool                       // the inventory sets the default archive, so that every command finds it
	scratch      string                     // for a dry run: a directory for the files that belong beside the inventory

	named bool      // the operator has given an endpoint
	blind *hostView // set if no member responded, so that the hosts alone tell the members

	secrets string // the directory of the copied credentials, once this run has created it

	// The rest is set only for a StatefulSet.
	origin   string
	unknown  []string // what could not be learned, each with why
	obstacle error    // why an upgrade would be refused
	wanted   []string // the inventory's keys for which the pods have a credential, each with its source
	copyable bool     // --copy-secrets would get some of those
}

// surveyed is one member as the cluster knows it, and how it is run if that was found.
type surveyed struct {
	*pb.Member
	endpoint  string
	answers   bool
	forward   bool
	forwardTo string
	found     *host.Found
}

// newSurvey returns an empty survey with the settings of the command line.
func (f *initFlags) newSurvey(ctx context.Context, cmd *cobra.Command) (*survey, error) {
	c, err := f.conn.Resolve()
	if err != nil {
		return nil, command.Usagef("%v", err)
	}
	if f.cluster != "" && !inventory.ValidName(f.cluster) {
		return nil, command.Usagef("--cluster %q: use only letters, digits, dots and dashes", f.cluster)
	}
	s := &survey{
		cluster: f.cluster, file: f.file, auth: inventory.Auth{User: c.Login.User},
		sshKey: f.sshKey, copySecrets: f.set.copySecrets, ask: runcli.NewCall(cmd, "text").Prompt(ctx),
	}
	s.reach.Endpoints, s.reach.TLS = c.Endpoints, c.TLS
	s.named = cmd.Flags().Changed(connflag.Endpoints) || !slices.Equal(c.Endpoints, []string{connect.DefaultEndpoint})
	if !cmd.Flags().Changed(connflag.SkipVerify) { // a variable must not turn verification off in the inventory
		s.reach.TLS.InsecureSkipVerify = false
	}
	s.reach.As.User, s.reach.As.Password = c.Login.User, c.Login.Password
	return s, s.files(&s.sshKey, c.Login.PasswordFile)
}

// ignoreVariables drops the settings that come from ETCDCTL_ variables, which may be meant for another cluster.
func (s *survey) ignoreVariables(cmd *cobra.Command) {
	s.named = cmd.Flags().Changed(connflag.Endpoints)
	if !cmd.Flags().Changed(connflag.CACert) {
		s.reach.TLS.TrustedCAFile = ""
	}
	if !cmd.Flags().Changed(connflag.Cert) {
		s.reach.TLS.CertFile = ""
		s.reach.TLS.KeyFile = ""
	}
}

func (f *initFlags) run(cmd *cobra.Command, _ []string) error {
	if err := f.set.check(cmd.Flags()); err != nil {
		return err
	}
	ctx, stop := untilStopped()
	defer stop()
	s, err := f.newSurvey(ctx, cmd)
	if err != nil {
		return err
	}
	if f.set.Name != "" {
		s.ignoreVariables(cmd)
	}
	if !cmd.Flags().Changed("output") {
		s.file = cmp.Or(os.Getenv(connflag.InventoryVariable), s.file)
	}
	if _, err := os.Lstat(s.file); s.file != "-" && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s already exists: choose another file with -o", s.file)
	}
	say := func(format string, args ...any) { _, _ = fmt.Fprintf(cmd.ErrOrStderr(), format+"\n", args...) }
	if f.set.Name != "" {
		err = s.lookAtSet(ctx, f.set, say)
	} else {
		err = s.look(ctx, f.logins, say)
	}
	if err == nil && s.prompted {
		err = s.savePassword()
	}
	if err != nil {
		return errors.Join(err, s.discardSecrets())
	}
	if s.auth.User != "" && s.auth.PasswordFile == "" { // an inventory never holds a password
		s.auth, s.refused = inventory.Auth{}, true
	}
	if err := s.write(cmd.OutOrStdout()); err != nil {
		return errors.Join(err, s.discardSecrets())
	}
	if s.file == "-" {
		return nil
	}
	return s.summarize(cmd.OutOrStdout())
}

// files makes the paths of the operator's files absolute.
func (s *survey) files(key *string, password string) (err error) {
	for _, p := range []*string{key, &password, &s.reach.TLS.TrustedCAFile, &s.reach.TLS.CertFile, &s.reach.TLS.KeyFile} {
		if *p != "" {
			if *p, err = filepath.Abs(*p); err != nil {
				return err
			}
		}
	}
	s.auth.PasswordFile = password
	return nil
}

// withLogin calls ask, with the password of the password file if there is one.
func (s *survey) withLogin(ask func() error) error {
	if s.auth.PasswordFile == "" {
		return ask()
	}
	_, err := textfile.Login(s.auth.PasswordFile, func(password string) (struct{}, error) {
		s.reach.As = glance.Login{User: s.auth.User, Password: password}
		return struct{}{}, ask()
	})
	return err
}

// look starts from the hosts that the operator has named, or else from the endpoints.
func (s *survey) look(ctx context.Context, logins []string, say func(format string, args ...any)) error {
	hosts := s.hostsAlone(logins)
	hostsFirst := !s.named && len(hosts) > 0
	var there []host.Found
	if hostsFirst {
		say("inspecting %s ...", strings.Join(hosts, ", "))
		if there = s.find(ctx, hosts...); s.hostsSuffice(logins, there) {
			return s.startFromHosts(ctx, hosts, there, nil)
		}
	}
	say("inspecting this machine and querying %s ...", strings.Join(s.reach.Endpoints, ", "))
	here := s.find(ctx, "")
	given := s.reach.TLS
	s.borrow(append(lists.Filter(here, s.servesEndpoint), here...))
	if err := s.withLogin(func() error { return s.list(ctx) }); err != nil {
		s.reach.TLS = given // the borrowed files have expired, or are another cluster's
		if !hostsFirst {
			there = s.find(ctx, hosts...)
		}
		if len(there) > 0 {
			return s.startFromHosts(ctx, hosts, there, err)
		}
		s.noteIdle(hosts, nil)
		return s.lookAtHosts(ctx, here, err)
	}
	hosts = s.hosts(logins)
	if len(hosts) > 0 {
		say("inspecting %s ...", strings.Join(hosts, ", "))
	}
	there = s.find(ctx, hosts...)
	s.match(append(here, there...))
	(&discovery{survey: s}).place(ctx, there)
	return ctx.Err()
}

// hostsSuffice reports whether init can do without the default endpoint. That chooses among several clusters, and
// tells the hosts for a login of the form user@.
func (s *survey) hostsSuffice(logins []string, found []host.Found) bool {
	if len(found) == 0 || slices.ContainsFunc(logins, func(l string) bool { return strings.HasSuffix(l, "@") }) {
		return false
	}
	_, err := s.choose(found)
	return err == nil
}

// startFromHosts discovers the cluster of the processes on some hosts. If none of them responds, it lists them
// as they are. cause is why the endpoints have failed, if they were tried.
func (s *survey) startFromHosts(ctx context.Context, logins []string, found []host.Found, cause error) error {
	s.noteIdle(logins, found)
	before := *s
	err := s.discover(ctx, logins, found)
	_, rejected := errors.AsType[*inventory.LoginError](err)
	if err == nil || rejected || errors.Is(err, errSeveralClusters) {
		return err
	}
	if err := s.discardSecrets(); err != nil {
		return err
	}
	*s = before
	return s.lookAtHosts(ctx, found, errors.Join(cause, err))
}

// findTimeout leaves time for a slow login, and for typing a sudo password.
const findTimeout = 5 * time.Minute

// find returns the members' processes on the hosts with these SSH logins. An empty login is this machine.
func (s *survey) find(ctx context.Context, hosts ...string) []host.Found {
	all := make([][]host.Found, len(hosts))
	errs := make([]error, len(hosts))
	health.Each(len(hosts), func(i int) {
		errs[i] = remote.Bounded(ctx, findTimeout, func(ctx context.Context) (err error) {
			all[i], err = host.Find(ctx, host.Spec{SSH: hosts[i], SSHKey: s.sshKey})
			return err
		})
	})
	for i, err := range errs {
		if err != nil {
			s.missed = lists.AppendNew(s.missed, loginText(hosts[i])+": "+withoutPreamble(err, hosts[i]))
		}
	}
	return slices.Concat(all...)
}

// withoutPreamble returns the text of an error of [host.Find], without the part that only repeats the login.
func withoutPreamble(err error, login string) string {
	return strings.TrimPrefix(remote.OneLine(err), "find members: run sh on "+login+": log in to "+login+": ")
}

// borrow takes the files of a member on this machine for those of the client, when https is
// asked for and none were named.
func (s *survey) borrow(here []host.Found) {
	if t := s.reach.TLS; t.TrustedCAFile != "" || t.CertFile != "" || t.InsecureSkipVerify || !strings.HasPrefix(s.reach.Endpoints[0], "https:") {
		return
	}
	for _, f := range here {
		set := review.Settings(f.Args, f.Env, f.File)
		files := []string{set["trusted-ca-file"], set["cert-file"], set["key-file"]}
		if !slices.ContainsFunc(files, func(name string) bool { _, err := os.Stat(name); return !filepath.IsAbs(name) || err != nil }) {
			s.reach.TLS.TrustedCAFile, s.reach.TLS.CertFile, s.reach.TLS.KeyFile = files[0], files[1], files[2]
			return
		}
	}
}

// list asks the endpoints, one after the other, for the members, and each member whether it
// is the one that it is said to be.
func (s *survey) list(ctx context.Context) error {
	var errs []error
	web, err := s.reach.HTTP()
	if err != nil {
		return err
	}
	for _, e := range s.reach.Endpoints {
		if why := glance.Unconnectable(ctx, web, e); why != "" {
			errs = append(errs, fmt.Errorf("list members at %s: %s", e, why))
			continue
		}
		got, err := s.listAt(ctx, e)
		if err := s.authError(err); err != nil {
			return err
		}
		if errors.Is(err, errLoginNeedsQuorum) || remote.CauseOf(err).Unknown() {
			errs = append(errs, fmt.Errorf("list members at %s: %w", e, err))
			continue
		} else if err != nil {
			errs = append(errs, fmt.Errorf("list members at %s: %s", e, remote.OneLine(err)))
			continue
		}
		s.asked = e
		s.members = health.Collect(got, func(m *pb.Member) surveyed { return s.meet(ctx, web, m) })
		return nil
	}
	if err := errors.Join(errs...); errors.Is(err, errLoginNeedsQuorum) || remote.CauseOf(err).Unknown() {
		return err
	}
	return fmt.Errorf("%w: pass a reachable member with --endpoints, and client certificates with --cacert, --cert and --key", errors.Join(errs...))
}

// listAt returns the members that one endpoint knows, sorted by name.
func (s *survey) listAt(ctx context.Context, e string) (got []*pb.Member, err error) {
	err = remote.Bounded(ctx, health.AskTimeout, func(ctx context.Context) error {
		if status, ok, err := s.etcd2Status(ctx, e); ok {
			got = status.V3Members()
			return err
		}
		c, err := s.reach.Client(s.reach.As, e)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		r, err := c.MemberList(ctx)
		if err == nil {
			got, s.refused = r.Members, gather.Refused(ctx, c)
		}
		return err
	})
	if s.authError(err) != nil || remote.CauseOf(err).Unknown() {
		return nil, err
	}
	if err != nil {
		got, err = s.listAlone(ctx, e, err)
	}
	slices.SortFunc(got, func(a, b *pb.Member) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID))
	})
	return got, err
}

// listAlone returns one member's own view of the members, which needs no quorum, so that an
// inventory can still be written for a recovery. cause is why the normal request failed.
func (s *survey) listAlone(ctx context.Context, endpoint string, cause error) (members []*pb.Member, err error) {
	c, err := s.reach.Client(glance.Login{}, endpoint) // a login needs a quorum too
	if err != nil {
		return nil, cause
	}
	defer func() { _ = c.Close() }()
	err = remote.Bounded(ctx, health.AskTimeout, func(ctx context.Context) error {
		r, err := c.MemberList(ctx, clientv3.WithSerializable())
		if err == nil {
			members, s.refused = r.Members, s.auth.User == "" && gather.Refused(ctx, c)
		}
		return err
	})
	if remote.Denied(err) {
		return nil, errLoginNeedsQuorum
	} else if err != nil {
		return nil, cause
	}
	s.alone, s.reach.As = true, glance.Login{}
	return members, nil
}

// meet finds the URL by which a member itself answers from here: one that it advertises, the
// one that was asked, or its own port at the address of its peer URL.
func (s *survey) meet(ctx context.Context, web *http.Client, m *pb.Member) surveyed {
	m.PeerURLs, m.ClientURLs = memberurl.All(m.PeerURLs), memberurl.All(m.ClientURLs)
	urls := append(slices.Clone(m.ClientURLs), s.asked)
	for _, c := range m.ClientURLs {
		for _, p := range m.PeerURLs {
			cu, err1 := url.Parse(c)
			pu, err2 := url.Parse(p)
			if err1 == nil && err2 == nil {
				urls = append(urls, cu.Scheme+"://"+net.JoinHostPort(pu.Hostname(), cu.Port()))
			}
		}
	}
	urls = append(urls, s.reach.Endpoints...) // forwarded ports, say, which only the operator knows
	for _, u := range urls {
		if remote.Connect(ctx, web, u).Definite() {
			continue
		}
		short, cancel := remote.WithLimit(ctx, health.AskTimeout)
		id, err := s.idAt(short, u)
		cancel()
		if err == nil && id == m.ID {
			return surveyed{Member: m, endpoint: u, answers: true}
		}
	}
	return surveyed{Member: m, endpoint: urls[0]}
}

// idAt returns the ID of the member at an endpoint.
func (s *survey) idAt(ctx context.Context, endpoint string) (uint64, error) {
	if status, ok, err := s.etcd2Status(ctx, endpoint); ok {
		return status.ID, err
	}
	c, err := s.reach.Client(s.reach.As, endpoint)
	if err != nil {
		return 0, err
	}
	defer func() { _ = c.Close() }()
	return memberID(ctx, c, endpoint)
}

// hosts are the logins to look at: those that are named, and for user@ those of the members
// that are not on this machine.
func (s *survey) hosts(logins []string) (all []string) {
	for _, l := range logins {
		if !strings.HasSuffix(l, "@") {
			all = append(all, l)
			continue
		}
		for _, m := range s.members {
			if name := m.host(); name != "" && !local(name) {
				all = append(all, l+name)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// host is the address that the other members know.
func (m surveyed) host() string {
	for _, p := range m.PeerURLs {
		if u, err := url.Parse(p); err == nil {
			return u.Hostname()
		}
	}
	return ""
}

// local tells whether a name leads to this machine.
func local(name string) bool {
	ips, err := net.LookupIP(name)
	if err != nil {
		return false
	}
	own, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(ips, func(ip net.IP) bool {
		return ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip)
		})
	})
}

// match gives each member the program that runs it.
func (s *survey) match(found []host.Found) {
	found = withoutNamesakes(distinct(found), s.members)
	for i := range s.members {
		best, same := 0, 0
		for j := range found {
			set := review.Settings(found[j].Args, found[j].Env, found[j].File)
			n := likeness(s.members[i].Member, set)
			if n > best {
				best, same, s.members[i].found = n, 0, &found[j]
			} else if n == best {
				same++
			}
		}
		if best > 0 {
			s.cluster = cmp.Or(s.cluster, clusterOf(settingsOf(*s.members[i].found)))
		}
		if best > 0 && same > 0 {
			s.members[i].found = &host.Found{Note: "more than one process matches this member: check whether a copy of it is running"}
		}
		if f := s.members[i].found; f == nil || f.Spec.Kind == "" {
			if spec, ok := host.PodOf(s.members[i].host()); ok {
				s.members[i].found = &host.Found{Spec: spec}
			}
		}
	}
	s.cluster = cmp.Or(s.cluster, "etcd")
}

// distinct has each process once. One that was seen here and by a login to this machine has
// the login: the operator asked for it.
func distinct(found []host.Found) (out []host.Found) {
	for _, f := range found {
		i := slices.IndexFunc(out, f.SameProcess)
		if i < 0 {
			out = append(out, f)
		} else if f.Spec.Kind != "" {
			out[i] = f
		}
	}
	return out
}

// likeness is how sure it is that a program with these settings is m: 0 not at all, 2 when
// it has one of m's URLs. A URL can be changed later than the flags, a port hardly ever is.
func likeness(m *pb.Member, set map[string]string) (n int) {
	if cmp.Or(set["name"], "default") != m.Name {
		return 0
	}
	for _, side := range []struct {
		flag, plain string
		urls        []string
	}{
		{"initial-advertise-peer-urls", "http://" + cmp.Or(set["peer-addr"], "localhost:2380"), m.PeerURLs},
		{"advertise-client-urls", "http://" + cmp.Or(set["addr"], "localhost:2379"), m.ClientURLs},
	} {
		for u := range strings.SplitSeq(cmp.Or(set[side.flag], side.plain), ",") {
			for _, known := range side.urls {
				a, err1 := url.Parse(memberurl.Canonical(u))
				b, err2 := url.Parse(known)
				if err1 != nil || err2 != nil {
					continue
				}
				if memberurl.Equal(a.Host, b.Host) && a.Hostname() != "localhost" {
					return 2
				}
				if a.Port() == b.Port() {
					n = 1
				}
			}
		}
	}
	return n
}
