package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"theseus/internal/base/advice"
	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/base/textfile"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/etcd/parse"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/executor/kube"
)

// Inventory is the one file that every verb reads. Keys that it does not know are errors.
type Inventory struct {
	Cluster string   `json:"cluster" yaml:"cluster"`
	Members []Member `json:"members" yaml:"members"`
	TLS     TLS      `json:"tls" yaml:"tls"`
	Auth    Auth     `json:"auth" yaml:"auth"`
	V2      V2       `json:"v2,omitzero" yaml:"v2"`
	Backup  struct {
		Archive string `json:"archive" yaml:"archive"` // dir:/path, or a bucket
	} `json:"backup" yaml:"backup"`
	Encryption Encryption `json:"encryption,omitzero" yaml:"encryption"`
	Target     Program    `json:"target" yaml:"target"`
	Hops       []Program  `json:"hops,omitempty" yaml:"hops"` // of the versions on the way, when the target needs them
	Limits     struct {
		Stall   string `json:"stall,omitempty" yaml:"stall"`
		Catchup string `json:"catchup,omitempty" yaml:"catchup"`
		Stop    string `json:"stop,omitempty" yaml:"stop"`
	} `json:"limits" yaml:"limits"`
	Kubernetes struct {
		APIServers []string `json:"apiservers,omitempty" yaml:"apiservers"` // versions, or https URLs whose /version is asked
	} `json:"kubernetes" yaml:"kubernetes"`
	State string `json:"state,omitempty" yaml:"state"` // directory of plan, journal and summary; default: upgrade-<cluster> beside the inventory
	PKI   string `json:"pki,omitempty" yaml:"pki"`     // directory of the cluster's CAs (package pki)

	BackupService *BackupService `json:"backupService,omitempty" yaml:"backupService"` // nil unless `cluster backup` has installed one

	logins   *connect.Logins        // shared by all clients of this inventory
	proxies  *kube.Proxies          // shared by the port forwards of those clients
	searches *connect.RouteSearches // shared by their HTTP requests
	password string                 // of Auth.User, if it was given without a file
	world    World                  // nil outside the simulator
	file     string                 // empty if it was not loaded from one
	path     string                 // file, or where a parsed text is to be written
}

// Member is one member: how it is reached and how it is run.
type Member struct {
	Name     string    `json:"name" yaml:"name"`
	Endpoint string    `json:"endpoint" yaml:"endpoint"`
	Host     host.Spec `json:"host" yaml:"host"`
	Standby  bool      `json:"standby,omitempty" yaml:"standby"` // it is meant to stay a learner
	Forward  bool      `json:"forward,omitempty" yaml:"forward"` // connections to Endpoint go through Host.SSH, or the API server to Host.Pod

	// ForwardTo is the HOST:PORT that a forward dials in the place of Endpoint: on the host, or here without Host.SSH.
	ForwardTo string `json:"forwardTo,omitempty" yaml:"forwardTo"`
	// HTTPPort is the port of --listen-client-http-urls. Without it, that setting is read from the host when needed.
	HTTPPort Port `json:"httpPort,omitempty" yaml:"httpPort"`
	// ForwardVia is the SSH login of another member's host, through which Endpoint is reached unless Forward is set.
	ForwardVia string `json:"forwardVia,omitempty" yaml:"forwardVia"`
}

// Port is a TCP port.
type Port uint16

// UnmarshalYAML reads a port as a decimal number. The library would take 02370 for octal.
func (p *Port) UnmarshalYAML(n *yaml.Node) error {
	port, err := strconv.ParseUint(n.Value, 10, 16)
	if err != nil {
		return &yaml.TypeError{Errors: []string{fmt.Sprintf("line %d: expected a port number, found %.40q", n.Line, n.Value)}}
	}
	*p = Port(port)
	return nil
}

// TLS are the client's files.
type TLS struct {
	CACert     string `json:"cacert,omitempty" yaml:"cacert"`
	Cert       string `json:"cert,omitempty" yaml:"cert"`
	Key        string `json:"key,omitempty" yaml:"key"`
	SkipVerify bool   `json:"insecureSkipVerify,omitempty" yaml:"insecureSkipVerify"`
}

// Auth is a login, if the cluster wants one. The password is read from a file.
type Auth struct {
	User         string `json:"user,omitempty" yaml:"user"`
	PasswordFile string `json:"passwordFile,omitempty" yaml:"passwordFile"`
}

// Program is a binary, an image or a package and, where the program cannot be asked for it,
// its version. Where members are run in several ways, it is more than one of them.
type Program struct {
	Binary  string `json:"binary,omitempty" yaml:"binary"`
	Image   string `json:"image,omitempty" yaml:"image"`
	Package string `json:"package,omitempty" yaml:"package"` // NAME=VERSION, or a file on the members' hosts
	Version string `json:"version,omitempty" yaml:"version"`
}

// DefaultLimits are what the inventory leaves out.
var DefaultLimits = facts.Limits{Stall: 2 * time.Second, Catchup: 10 * time.Minute, Stop: time.Minute}

// Load reads and checks an inventory. Relative paths in it become absolute,
// from the folder of the file, and the default of State is filled in.
func Load(path string) (*Inventory, error) { return load(nil, path, (*Inventory).Validate) }

// LoadCluster is Load for commands that only connect to the members or use their backups. It
// does not check the hosts, or the settings of an upgrade.
func LoadCluster(path string) (*Inventory, error) {
	return load(nil, path, (*Inventory).validateCluster)
}

func load(w World, path string, validate func(*Inventory) error) (*Inventory, error) {
	data, err := readIn(w, path)
	if errors.Is(err, textfile.ErrBinary) {
		return nil, fmt.Errorf("inventory %w", err)
	}
	if err != nil {
		return nil, advice.Wrap(fmt.Errorf("read the inventory: %w", err), advice.Actionf("give its correct path with -f FILE, "+
			"go to the directory where you ran the upgrade or the migration, or create one with %s",
			advice.Command("upgrade", "init")))
	}
	return decode(&Inventory{world: w, file: path}, path, data, validate)
}

// Parse is [LoadIn] for a text that has yet to be written to path.
func Parse(w World, path string, text []byte) (*Inventory, error) {
	return decode(&Inventory{world: w}, path, text, (*Inventory).Validate)
}

func decode(inv *Inventory, path string, data []byte, validate func(*Inventory) error) (*Inventory, error) {
	inv.path = path
	inv.logins, inv.proxies = new(connect.Logins), new(kube.Proxies)
	inv.searches = new(connect.RouteSearches)
	if err := textfile.YAML(data, inv); err != nil {
		return nil, fmt.Errorf("inventory %s: %w (see docs/reference/inventory.md)", path, err)
	}
	inv.plainVersions()
	if len(inv.Encryption.Recipients) == 0 {
		inv.Encryption.Recipients = nil // an empty list would select encryption without a key
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, fmt.Errorf("inventory %s: %w", path, err)
	}
	inv.Resolve(dir)
	if inv.world == nil {
		inv.followMove(dir)
	}
	if err := validate(inv); err != nil {
		return nil, fmt.Errorf("inventory %s: %w", path, err)
	}
	return inv, nil
}

// plainVersions drops the "v" that may be written before a version.
func (inv *Inventory) plainVersions() {
	plain := func(text *string) {
		if _, err := parse.Version(*text); err == nil {
			*text = strings.TrimLeft(strings.TrimSpace(*text), "vV")
		}
	}
	plain(&inv.Target.Version)
	for i := range inv.Hops {
		plain(&inv.Hops[i].Version)
	}
	for i := range inv.Kubernetes.APIServers {
		plain(&inv.Kubernetes.APIServers[i])
	}
}

// Resolve makes every relative path absolute.
func (inv *Inventory) Resolve(dir string) {
	abs := func(p *string) {
		if *p != "" && !filepath.IsAbs(*p) {
			*p = filepath.Join(dir, *p)
		}
	}
	for _, p := range []*string{&inv.TLS.CACert, &inv.TLS.Cert, &inv.TLS.Key, &inv.Auth.PasswordFile, &inv.V2.Auth.PasswordFile} {
		abs(p)
	}
	abs(&inv.Encryption.Identity)
	abs(&inv.PKI)
	if inv.BackupService != nil {
		abs(&inv.BackupService.SSHKey)
		abs(&inv.BackupService.EnvFile)
	}
	if rest, ok := strings.CutPrefix(inv.Backup.Archive, "dir:"); ok && rest != "" {
		abs(&rest)
		inv.Backup.Archive = "dir:" + rest
	}
	remote := false
	for i := range inv.Members {
		h := &inv.Members[i].Host
		abs(&h.SSHKey)
		if h.SSH != "" {
			remote = true
			continue
		}
		for _, p := range []*string{&h.Dir, &h.PIDFile, &h.Log, &h.Manifest} {
			abs(p)
		}
		if len(h.Command) > 0 && strings.Contains(h.Command[0], "/") {
			abs(&h.Command[0])
		}
	}
	if !remote { // a path on another machine cannot be relative to a file on this one
		abs(&inv.Target.Binary)
		for i := range inv.Hops {
			abs(&inv.Hops[i].Binary)
		}
	}
	inv.State = cmp.Or(inv.State, "upgrade-"+inv.Cluster)
	abs(&inv.State)
}

var clusterName = lazy.Regexp(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// ValidName reports whether name may be the name of a cluster. That of a member may be any text.
func ValidName(name string) bool { return clusterName().MatchString(name) }

// Validate names the first field that is wrong, and what to write there.
func (inv *Inventory) Validate() error {
	if err := inv.validateCluster(); err != nil {
		return err
	}
	for i, m := range inv.Members {
		if m.Host.Kind == "" { // the member can be inspected over the network, but not restarted
			continue
		}
		if err := m.Host.Validate(); err != nil {
			return fmt.Errorf("members[%d].%w", i, err)
		}
	}
	return inv.validateUpgrade()
}

func (inv *Inventory) validateCluster() error {
	if !ValidName(inv.Cluster) {
		return fmt.Errorf("cluster: %q: use a name made of letters, digits, dots and dashes", inv.Cluster)
	}
	if len(inv.Members) == 0 {
		return errors.New("members: empty: list every member with its name, endpoint and host")
	}
	names, endpoints := map[string]bool{}, map[string]string{}
	for i, m := range inv.Members {
		if err := validateMember(i, m, names, endpoints); err != nil {
			return err
		}
		names[m.Name], endpoints[memberurl.Key(m.Endpoint)] = true, m.Name
	}
	if (inv.TLS.Cert == "") != (inv.TLS.Key == "") {
		return errors.New("tls: set both cert and key, or neither")
	}
	if (inv.Auth.User == "") != (inv.Auth.PasswordFile == "" && inv.password == "") {
		return errors.New("auth: set both user and passwordFile, or neither")
	}
	if (inv.V2.Auth.User == "") != (inv.V2.Auth.PasswordFile == "") {
		return errors.New("v2.auth: set both user and passwordFile, or neither")
	}
	return cmp.Or(inv.validateForwards(), inv.validateArchive())
}

func (inv *Inventory) validateUpgrade() error {
	if err := inv.Target.check("target", false); err != nil {
		return err
	}
	for i, h := range inv.Hops {
		if err := h.check(fmt.Sprintf("hops[%d]", i), true); err != nil {
			return err
		}
	}
	if _, err := inv.ParseLimits(); err != nil {
		return err
	}
	for i, a := range inv.Kubernetes.APIServers {
		u, err := url.Parse(a)
		if _, bad := parse.Version(a); bad != nil && (err != nil || u.Host == "") {
			return fmt.Errorf("kubernetes.apiservers[%d]: %q: use a version such as 1.29.3 or a URL such as https://10.0.0.1:6443", i, a)
		}
	}
	return nil
}

// validateMember checks one line of members against the names of those before it, and their endpoints.
func validateMember(i int, m Member, names map[string]bool, endpoints map[string]string) error {
	at := fmt.Sprintf("members[%d]", i)
	if m.Name == "" || strings.Contains(m.Name, "\x00") { // etcd accepts any other
		return fmt.Errorf("%s.name: %q: use the member's name in the cluster", at, m.Name)
	}
	u, err := url.Parse(m.Endpoint)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Port() == "" || strings.Trim(u.Path, "/") != "" {
		return fmt.Errorf("%s.endpoint: %q: use the member's own client URL, such as https://10.0.0.1:2379", at, m.Endpoint)
	}
	if names[m.Name] {
		return fmt.Errorf("%s.name: %q is listed twice: list each member once", at, m.Name)
	}
	if other, taken := endpoints[memberurl.Key(m.Endpoint)]; taken {
		return fmt.Errorf("%s.endpoint: %q is also the endpoint of %s: each member needs its own", at, m.Endpoint, other)
	}
	return nil
}

var packageVersion = lazy.Regexp(`^[A-Za-z0-9][\w.+-]*=[\w.+:~^-]+$`)

func (p Program) check(at string, must bool) error {
	switch {
	case p.Host() == executor.Program{} && (must || p.Version != ""):
		return fmt.Errorf("%s: set binary, image or package", at)
	case p.Binary != "" && !filepath.IsAbs(p.Binary):
		return fmt.Errorf("%s.binary: %q: use the absolute path on the members' hosts", at, p.Binary)
	}
	if p.Package != "" && !filepath.IsAbs(p.Package) && !packageVersion().MatchString(p.Package) {
		return fmt.Errorf("%s.package: %q: use NAME=VERSION, or the absolute path of a .deb or .rpm on the members' hosts", at, p.Package)
	}
	if _, err := parse.Version(p.Version); p.Version != "" && err != nil {
		return fmt.Errorf("%s.version: %q: use major.minor.patch, such as 3.6.16", at, p.Version)
	}
	return nil
}

// For is the program as a member can run it that runs now.
func (p Program) For(now executor.Program) Program {
	t := facts.Artifact(p.Host()).For(now.Image != "", now.Package != "")
	p.Binary, p.Image, p.Package = t.Binary, t.Image, t.Package
	return p
}

// Host is the program as executors name it.
func (p Program) Host() executor.Program {
	return executor.Program{Binary: p.Binary, Image: p.Image, Package: p.Package}
}

// ParseLimits returns the operator's limits with the defaults filled in.
func (inv *Inventory) ParseLimits() (facts.Limits, error) {
	l := DefaultLimits
	for _, f := range []struct {
		name, text string
		to         *time.Duration
	}{{"stall", inv.Limits.Stall, &l.Stall}, {"catchup", inv.Limits.Catchup, &l.Catchup}, {"stop", inv.Limits.Stop, &l.Stop}} {
		if f.text == "" {
			continue
		}
		d, err := parse.Duration(f.text)
		if err == nil && d <= 0 {
			err = errors.New("use a positive duration such as 2s or 10m")
		}
		if err != nil {
			return l, fmt.Errorf("limits.%s: %q: %w", f.name, f.text, err)
		}
		*f.to = d
	}
	return l, nil
}

// Member returns the member with this name.
func (inv *Inventory) Member(name string) (Member, bool) {
	return lists.Find(inv.Members, func(m Member) bool { return m.Name == name })
}

// Endpoints are those of all members.
func (inv *Inventory) Endpoints() []string {
	return lists.Map(inv.Members, func(m Member) string { return m.Endpoint })
}

// Hosts makes the executor of every member, by name. The caller closes each.
func (inv *Inventory) Hosts() (map[string]executor.Executor, error) {
	hosts := map[string]executor.Executor{}
	var packages []string
	for _, p := range append([]Program{inv.Target}, inv.Hops...) {
		if p.Package != "" {
			packages = append(packages, p.Package)
		}
	}
	for i, m := range inv.Members {
		var err error
		if m.Host.Kind == "" {
			err = errors.New("is missing: use " + host.Kinds)
		} else {
			hosts[m.Name], err = inv.Host(m.Host)
		}
		if err == nil && inv.world == nil { // a simulated host has no package manager
			hosts[m.Name] = host.WithPackages(hosts[m.Name], m.Host, packages)
		} else if err != nil {
			delete(hosts, m.Name)
			CloseHosts(hosts)
			return nil, fmt.Errorf("members[%d].host (%s): %w", i, m.Name, err)
		}
	}
	return hosts, nil
}

// CloseHosts closes the executors that [Inventory.Hosts] returned.
func CloseHosts(hosts map[string]executor.Executor) {
	for _, name := range slices.Sorted(maps.Keys(hosts)) { // in one order, so that a simulated run replays
		_ = hosts[name].Close() // the member is left as it is
	}
}

// Names returns the names of the members, in the order of the inventory.
func Names(inv *Inventory) []string {
	return lists.Map(inv.Members, func(m Member) string { return m.Name })
}

// Only returns a copy of inv whose only member is m, which inv need not list.
func Only(inv *Inventory, m Member) *Inventory {
	one := *inv
	one.Members = []Member{m}
	return &one
}
