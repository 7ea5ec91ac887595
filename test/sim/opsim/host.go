package opsim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostdata"
)

// If a command bypasses the model, it must find nothing: no name in domain resolves, and nothing can
// be created under root.
const (
	domain = ".opsim.invalid"
	root   = "/dev/null/"
)

// The size of every member's database, and the free space of a disk that is not full.
const (
	dbBytes   = 1 << 20
	freeBytes = 50 << 30
)

// Program is a release of etcd or Theseus.
type Program struct {
	Image   string
	Version version.Version // of etcd
	Theseus string          // its own version; empty for etcd
}

// The programs that hosts have.
var (
	Etcd34   = Program{Image: "etcd:v3.4.37", Version: version.V(3, 4, 37)}
	Etcd35   = Program{Image: "etcd:v3.5.21", Version: version.V(3, 5, 21)}
	Etcd36   = Program{Image: "etcd:v3.6.5", Version: version.V(3, 6, 5)}
	Theseus  = Program{Image: "theseus:0.4.0", Version: version.V(3, 7, 3), Theseus: "0.4.0"}
	etcd33   = Program{Version: version.V(3, 3, 27)} // too old for every modelled cluster
	programs = append([]Program{Etcd35, Etcd36, Theseus}, latest...)
)

// Flags that faults add to a definition.
const (
	UnknownFlag  = "--no-such-flag=1"
	TheseusFlag  = "--birth-record=auto" // etcd rejects it
	HarmlessFlag = "--log-level=info"
	ForceFlag    = "--force-new-cluster=true"
)

// Host is a machine with the definition of one member.
type Host struct {
	Name     string
	Unlisted bool // the inventory lacks it
	Standby  bool // the inventory marks it as one

	Down                                   bool
	ClientBlocked, PeerBlocked, SSHBlocked bool
	// NewPeersBlocked drops new connections to the peer port, and keeps the existing ones.
	NewPeersBlocked bool
	// refusesProbes is a firewall that resets new peer connections. Only the commands' probes meet it.
	refusesProbes bool
	// These three need World.URLsVary. Behind NAT, peers reject the member's certificate when it dials.
	NewPortBlocked, BehindNAT, PlainClient bool
	// PeersReject makes other members reject new connections from and to this one, as for an expired
	// certificate.
	PeersReject bool
	// Rejects, if set, tells whether this host's member rejects a new connection while it runs a program.
	Rejects func(Program) bool
	// TLSFiles are certificates and keys by path. The map is never changed; PutTLSFile replaces it.
	TLSFiles      map[string]TLSFile
	firstTLSFiles map[string]TLSFile // before any command

	Program    Program  // of the definition
	Args       []string // each in the form --name=value; replace the slice to change it
	Kept       *Program // by Swap, until Finish
	Images     map[string]bool
	Supervised bool // a member that exits is started again
	Enabled    bool // a boot starts the member, even after a Stop

	Dirs      map[string]*Data // by path
	SharesWAL *Host            // the member whose WAL directory this one is defined with
	Born      bool             // Theseus has left a birth record
	Free      int64
	// SeparateWAL is the size of a WAL on another file system, or 0.
	SeparateWAL int64
	// Opaque hides the program's version, as a launcher script does.
	Opaque bool
	// LacksTool makes the scripts that copy data fail.
	LacksTool bool
	// DataDenied keeps the login from reading the data directory.
	DataDenied bool
	// V2Key makes the member report a key in its v2 store.
	V2Key bool
	// BareProcess gives the host the kind "process" in the inventory.
	BareProcess bool

	overwritten map[string]Program // the names that do not mean what they say
	copies      []executor.Program // that were kept for a rollback
	records     map[string]string  // of upgrades, by name

	// startOwed is set if one fault may have spoiled the start that ends another. The general repair tries again.
	startOwed bool

	// cameUpLate means that the member was down when the step that last stopped it began.
	cameUpLate bool
	downAt     time.Time // its last exit
	// hiddenFork is data that a fault has made a cluster of its own. Only a member that answers as the
	// leader of that cluster shows it.
	hiddenFork *Data

	Pods []*Pod // of a Kubernetes control plane

	Server      *Server   // nil unless the member runs
	DisturbedAt time.Time // the last fault or repair here

	w          *World
	wanted     bool // started, and not stopped through an executor since
	revived    bool // it was down before a command started it, so abandon may put it back that way
	starts     int
	faults     int  // that are not repaired yet
	misstarted bool // a fault has made its member start on other data than the cluster's
	lastExit   string
	exits      exitCounts
	installed  string                       // the directory into which a command has last put new data
	unnamed    bool                         // its peer certificate lacks the address from which it connects
	lock       string                       // the slot of the cluster's lock, which a reboot frees
	progress   map[string]hostdata.Progress // by the path to which data is moved aside
	stopped    *blame                       // the step that took the member down, until it listens again
}

// AddHost adds a host with a stopped member that has no data. Its flags describe a cluster of its own.
func (w *World) AddHost(name string, p Program) *Host {
	h := &Host{
		Name: name, Program: p, Images: map[string]bool{}, Dirs: map[string]*Data{}, Free: freeBytes, w: w,
		progress: map[string]hostdata.Progress{}, Supervised: w.Chance(0.5), Enabled: w.Chance(0.5),
		overwritten: map[string]Program{}, records: map[string]string{},
	}
	for _, p := range programs {
		h.Images[p.Image] = true
	}
	h.Args = []string{
		"--name=" + name, "--data-dir=" + root + name, "--initial-cluster=" + name + "=" + h.PeerURL(),
		"--listen-client-urls=" + h.ClientURL(), "--advertise-client-urls=" + h.ClientURL(),
		"--listen-peer-urls=" + h.PeerURL(), "--initial-advertise-peer-urls=" + h.PeerURL(),
	}
	h.Args = append(h.Args, h.peerTLSFlags()...)
	w.Hosts = append(w.Hosts, h)
	return h
}

// ClientURL returns the member's client URL.
func (h *Host) ClientURL() string { return "http://" + h.Name + domain + ":2379" }

// PeerURL returns the member's peer URL.
func (h *Host) PeerURL() string {
	if h.w.URLsVary && h.Args != nil {
		return h.Flag("initial-advertise-peer-urls")
	}
	return h.w.peerScheme() + "://" + h.Name + domain + ":2380"
}

// Flag returns the value of a flag in the definition, or "".
func (h *Host) Flag(name string) string { return flagIn(h.Args, name) }

func flagIn(args []string, name string) string {
	for _, arg := range args {
		if flag, value, _ := strings.Cut(arg[len("--"):], "="); flag == name {
			return value
		}
	}
	return ""
}

// SetFlag changes a flag in the definition. An empty value removes it.
func (h *Host) SetFlag(name, value string) {
	h.Args = without(h.Args, func(arg string) bool { return strings.HasPrefix(arg, "--"+name+"=") })
	if value != "" {
		h.Args = append(h.Args, "--"+name+"="+value)
	}
}

// Data returns what is in the data directory of the definition, or nil.
func (h *Host) Data() *Data { return h.Dirs[h.Flag("data-dir")] }

// Active reports whether the member runs, or its supervisor is about to start it.
func (h *Host) Active() bool { return h.Server != nil || (h.wanted && h.Supervised) }

// upSince reports whether the member has listened without a break since t.
func (h *Host) upSince(t time.Time) bool {
	return h.Server != nil && h.Server.Data != nil && h.Server.listeningAt.Before(t)
}

// Kill ends the member's process. A supervisor starts it again after a while.
func (h *Host) Kill() { h.exit("killed") }

// Stop stops the member as an operator would. A leader first hands over.
func (h *Host) Stop() {
	h.wanted = false
	if s := h.Server; s != nil && s.leads() {
		for _, heir := range h.w.servers() {
			if heir != s && heir.follows(s) && s.State().votes(heir.Data.MemberID) && h.w.electable(heir, s) {
				h.w.crown(heir)
				break
			}
		}
	}
	h.exit("stopped")
}

// Wipe kills the member and deletes its data directory.
func (h *Host) Wipe() {
	h.Kill()
	if d := h.Data(); d != nil {
		h.w.destroyed = append(h.w.destroyed, d.Last)
	}
	delete(h.Dirs, h.Flag("data-dir"))
}

// PowerOff takes the host down.
func (h *Host) PowerOff() {
	h.Down, h.lock = true, ""
	h.exits.boots++
	h.exit("lost power")
}

// PowerOn brings the host back.
func (h *Host) PowerOn() {
	if h.Down = false; h.wanted || h.Enabled {
		h.startOrOwe()
	}
}

// startOrOwe starts the member at the end of a fault. Another fault may prevent that, or make it exit.
func (h *Host) startOrOwe() {
	_ = h.Start() // the general repair tries again
	h.startOwed = true
}

// Start starts the member, unless it runs. It listens a little later, or exits if its data forbids that.
func (h *Host) Start() error {
	if h.wanted = true; h.Server != nil || h.Down {
		return nil
	}
	if err := h.checkStart(h.Program); err != nil {
		h.lastExit = err.Error()
		return err
	}
	h.starts++
	h.startOwed = false
	s := &Server{Host: h, Program: h.Program, Args: h.Args}
	h.Server = s
	h.w.After(h.w.Between(20*time.Millisecond, 400*time.Millisecond), func() {
		if h.Server == s {
			s.boot()
		}
	})
	return nil
}

// checkStart returns why p would not start with the definition, or nil.
func (h *Host) checkStart(p Program) error {
	if !h.Images[p.Image] {
		return &executor.StartError{Cause: executor.ProgramMissing, Why: p.Image + " is not on the host", Next: "pull it"}
	}
	if h.lacksCertificates() {
		why := h.Flag("cert-file") + " does not exist"
		return &executor.StartError{Cause: executor.FileUnusable, Why: why, Next: "put it back"}
	}
	for _, flag := range h.Args {
		if flag == UnknownFlag || (flag == TheseusFlag && p.Theseus == "") || p.lacks(flag) {
			return &executor.StartError{
				Cause: executor.SettingRejected, Why: p.Image + " rejects " + flag, Next: "remove it from the definition",
			}
		}
	}
	return nil
}

// maxStarts ends a crash loop, so that a run does not have to simulate it for ever.
const maxStarts = 12

func (h *Host) exit(why string) {
	if h.Server == nil {
		return
	}
	h.w.Logf("%s exits: %s", h.Name, why)
	h.Server, h.lastExit, h.downAt = nil, why, time.Now()
	if h.Active() && h.starts < maxStarts {
		h.w.After(h.w.Between(time.Second, 5*time.Second), h.supervise)
	}
}

func (h *Host) supervise() {
	if h.Active() {
		if h.Server == nil {
			h.exits.restarts++
		}
		_ = h.Start() // a repair tries again
	}
}

// bootstrap returns the data with which a member begins if it has none, or why it exits.
func (h *Host) bootstrap(p Program) (*Data, error) {
	if p.Theseus != "" && h.Born {
		return nil, fmt.Errorf("the data of %s is lost", h.Name)
	}
	if d := h.found(); d != nil {
		return d, nil
	}
	initial := h.Flag("initial-cluster")
	for _, s := range h.w.servers() {
		known := slices.ContainsFunc(s.State().Members, func(m Member) bool { return strings.Contains(m.PeerURL, h.PeerURL()) })
		if known && strings.Contains(initial, s.Host.PeerURL()) && !s.Host.PeerBlocked && !h.PeerBlocked {
			return nil, fmt.Errorf("member %s has already been bootstrapped", h.Name)
		}
	}
	if h.Flag("initial-cluster-state") == "existing" {
		return nil, fmt.Errorf("cannot fetch the cluster of %s from its peers", h.Name)
	}
	d := &Data{ClusterID: hashText(0, initial), MemberID: hashText(0, h.PeerURL()), Term: 1}
	for _, other := range h.w.Hosts { // members that bootstrap with the same flags form one cluster
		if o := other.Data(); o != nil && o.ClusterID == d.ClusterID && o.Last != nil && o.Last.State.Stray {
			d.Last = o.Last
			for d.Last.Prev != nil {
				d.Last = d.Last.Prev
			}
			return d, nil
		}
	}
	d.Last = h.w.firstEntry(initial)
	d.Last.State.Stray = true
	return d, nil
}
