package discover

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/base/lists"
	"theseus/internal/base/textfile"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/hostscan"
	"theseus/internal/ops/output/human"
)

// Options are what the operator has said about the cluster.
type Options struct {
	Cluster string // its name, which also chooses among several clusters on a host; by default derived from a member
	File    string // the inventory to write; "-" if the caller prints it
	Scratch string // if set, File is not written, and the files that belong beside it go to this directory
	SSHKey  string

	// Client has the endpoints, TLS files and login. Missing TLS files are taken from the hosts.
	Client connect.Options
	// NamedEndpoints means that the endpoints are the operator's choice, and not a default.
	NamedEndpoints bool

	CopySecrets bool // a private key may be copied without asking
	NameArchive bool // the inventory sets the default archive, and names the files beside it by relative paths

	// ForUpgrade means that the members' programs are to be replaced. [Survey.FromHosts] then gives the kind manual
	// to a member whose definition cannot be edited, and may return an [*IrreplaceableError].
	ForUpgrade bool

	// Each of these may be nil.
	Confirm    func(question string) bool
	ReadSecret func(question string) string
	Progress   func(line string)
}

// Survey is what discovery has learned about one cluster.
type Survey struct {
	cluster string
	asked   string // the endpoint that told the members
	file    string // the inventory to be
	reach   inventory.Reach
	auth    inventory.Auth
	refused bool // authentication is enabled, and the given credentials (if any) cannot read
	alone   bool // no quorum confirmed the member list: it is the view of the endpoint alone
	members []surveyed
	missed  []string // hosts that could not be looked at, each with why

	sshKey       string
	copySecrets  bool                       // a private key may be copied without asking
	ask          func(question string) bool // nil without a terminal
	readSecret   func(question string) string
	progress     func(line string)
	prompted     bool   // the operator has typed a password, to be kept beside the inventory
	namesArchive bool   // the inventory sets the default archive, so that every command finds it
	scratch      string // for a dry run: a directory for the files that belong beside the inventory

	selector   string // an endpoint that selects the cluster, if the operator had to select it
	forUpgrade bool
	named      bool      // the operator has given an endpoint
	blind      *hostView // set if no member responded, so that the hosts alone tell the members

	secrets string // the directory of the copied credentials, once this run has created it

	setView
}

// setView is what a StatefulSet shows. It is zero for any other cluster.
type setView struct {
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
	via       string // see [inventory.Member.ForwardVia]
	found     *hostscan.Found
	missed    string // its entry in Survey.missed, if its host has no such process
}

// New returns an empty survey.
func New(o Options) (*Survey, error) {
	login := o.Client.Login
	s := &Survey{
		cluster: o.Cluster, file: o.File, scratch: o.Scratch, sshKey: o.SSHKey, forUpgrade: o.ForUpgrade,
		named: o.NamedEndpoints, copySecrets: o.CopySecrets, namesArchive: o.NameArchive,
		ask: o.Confirm, readSecret: o.ReadSecret, progress: o.Progress,
		auth:  inventory.Auth{User: login.User},
		reach: inventory.Reach{Endpoints: o.Client.Endpoints, TLS: o.Client.TLS},
	}
	s.reach.As = inventory.Login{User: login.User, Password: login.Password}
	return s, s.files(&s.sshKey, login.PasswordFile)
}

// Cluster returns the cluster's name.
func (s *Survey) Cluster() string { return s.cluster }

// Size returns the number of members, including those that were not found or have never started.
func (s *Survey) Size() int { return len(s.members) }

// Names returns the names of the members.
func (s *Survey) Names() []string {
	return lists.Map(s.members, func(m surveyed) string { return m.Name })
}

// SecretsDir returns the directory of the copied credentials, or "" if there are none.
func (s *Survey) SecretsDir() string { return s.secrets }

// Inventory returns the inventory. The files that it names exist after [Survey.Save].
func (s *Survey) Inventory() (*inventory.Inventory, error) {
	return inventory.Parse(nil, s.file, []byte(s.Text()))
}

// Incomplete returns what the survey lacks for a migration.
func (s *Survey) Incomplete() error {
	var lines, lost []string
	for _, m := range s.members {
		switch {
		case m.Name == "": // it has never started, which is a finding
		case m.found == nil:
			lost = append(lost, fmt.Sprintf("%s (%s)", m.Name, m.host()))
		case m.found.SudoErr != nil:
			// Without root, the other members may not have been recognized, which is only a consequence.
			return errors.New(human.Plain(m.found.SudoErr.Error()))
		case m.found.Spec.Kind == "":
			lines = append(lines, m.Name+": "+m.found.Note)
		case !m.answers:
			lines = append(lines, m.Name+" runs on "+hostOf(*m.found)+" but does not respond: look at its log")
		}
	}
	if s.refused {
		lines = append(lines, "authentication is enabled: give a user with the root role with --user and --password-file")
	}
	if len(lost) > 0 {
		lines = append(lines, "could not find "+strings.Join(lost, ", ")+" running on any host that was inspected")
	}
	if len(lines) == 0 {
		return nil
	}
	for _, why := range s.missed {
		lines = append(lines, "why:     "+why)
	}
	if len(lost) > 0 {
		lines = append(lines,
			"next:    fix the login, name its host in the command as USER@HOST, or describe it in an inventory.",
			"         If its data or its host is lost, leave it down: without its data, it could outvote the last writes.",
			"         Replace it once the others serve; see docs/operate/membership.md")
	}
	return errors.New(strings.Join(lists.Map(lines, human.Plain), "\n"))
}

func (s *Survey) say(line string) {
	if s.progress != nil {
		s.progress(line)
	}
}

// files makes the paths of the operator's files absolute.
func (s *Survey) files(key *string, password string) (err error) {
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
func (s *Survey) withLogin(ask func() error) error {
	if s.auth.PasswordFile == "" {
		return ask()
	}
	password, err := textfile.Password(s.auth.PasswordFile)
	if err != nil {
		return err
	}
	s.reach.As = inventory.Login{User: s.auth.User, Password: password}
	return ask()
}
