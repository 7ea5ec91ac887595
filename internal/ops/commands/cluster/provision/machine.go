package provision

import (
	"context"
	_ "embed" // for host.sh
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
)

// ErrClaimed is the error of [Machine.Install] for a host that another run or member has claimed.
var ErrClaimed = errors.New("it was set up for another member")

// Machine is the host of one member.
type Machine interface {
	Survey(ctx context.Context) (Survey, error)
	// Install claims the host, and installs the program, the certificates and the definition.
	Install(ctx context.Context, certs pki.Member) error
	// Remove undoes Install for a stopped member. It does nothing unless the claim is this member's. label names
	// the directory in its home that takes data which is kept.
	Remove(ctx context.Context, fate DataFate, label string) error
	// Knock connects from the host to a port at which nothing need listen. It says what blocks that, or returns "".
	Knock(ctx context.Context, address string, port int) (blocked string, err error)
	// Reach is like Knock, from this machine to the member's client port, directly or through SSH.
	Reach(ctx context.Context, forward bool) error
	Close() error
}

// DataFate says what [Machine.Remove] does with a member's data.
type DataFate string

// The fates.
const (
	ExpectNoData DataFate = "none" // fail if there is any
	KeepData     DataFate = "keep" // move it aside, so that the host can take a new member
	DeleteData   DataFate = "delete"
)

// World is an [inventory.World] that models the hosts.
type World interface{ Machine(Member) Machine }

// Open returns the host of m. It connects at the first call. w may be nil.
func Open(w inventory.World, m Member) Machine {
	if model, ok := w.(World); ok {
		return model.Machine(m)
	}
	return &machine{Shell: hostshell.New(m.Login), m: m}
}

//go:embed host.sh
var script string

// operation is the first argument of host.sh.
type operation string

const (
	opSurvey          operation = "survey"
	opTake            operation = "take"
	opKnock           operation = "knock"
	opEnable          operation = "enable"
	opDefineContainer operation = "define-container"
	opRemove          operation = "remove"
)

// codeClaimed is an exit code of host.sh.
const codeClaimed = 50

type machine struct {
	*hostshell.Shell
	m Member
}

// uploads reports whether the program has to be copied to the host.
func (h *machine) uploads() bool { return !h.m.local() && h.m.Source.File != "" }

func (h *machine) argv(op operation, args ...string) []string {
	m, binary := h.m, ""
	if h.uploads() {
		binary = BinaryPath(m.Cluster)
	}
	return slices.Concat([]string{
		string(op), string(m.Kind), inventory.ServiceName(m.Cluster), m.Home,
		m.claimFile(), m.Claim, binary, m.Image, m.WALDir,
	}, args)
}

func (h *machine) run(ctx context.Context, op operation, args ...string) (string, error) {
	return h.Script(ctx, executor.TrialFunctions+script, h.argv(op, args...)...)
}

func (h *machine) Survey(ctx context.Context) (Survey, error) {
	var arch string
	if h.uploads() {
		var err error
		if arch, err = h.m.Source.arch(ctx); err != nil {
			return Survey{}, err
		}
	}
	var ports []string
	for i := range Ports {
		ports = append(ports, strconv.Itoa(h.m.Port+i))
	}
	if h.m.Site != nil {
		ports = []string{strconv.Itoa(h.m.Port), strconv.Itoa(h.m.PeerPort())}
	}
	from := time.Now()
	text, err := h.run(ctx, opSurvey, ports...)
	if err != nil {
		return Survey{}, err
	}
	return parseSurvey(text, arch, from, time.Now())
}

func (h *machine) Knock(ctx context.Context, address string, port int) (blocked string, err error) {
	out, err := h.run(ctx, opKnock, address, strconv.Itoa(port))
	return strings.TrimSpace(out), err
}

// knockTimeout outlasts two lost packets.
const knockTimeout = 4 * time.Second

func (h *machine) Reach(ctx context.Context, forward bool) error {
	address := h.m.hostPort(h.m.Address, 0)
	var conn net.Conn
	var err error
	if forward {
		conn, err = hostshell.ForwardVia(h.m.Login).Dial(ctx, address)
	} else {
		conn, err = (&net.Dialer{Timeout: knockTimeout}).DialContext(ctx, "tcp", address)
	}
	if err == nil {
		_ = conn.Close() // only a trial
	} else if !errors.Is(err, syscall.ECONNREFUSED) {
		return err
	}
	return nil
}

func (h *machine) Install(ctx context.Context, certs pki.Member) error {
	_, err := h.run(ctx, opTake)
	if exit, ok := errors.AsType[*hostshell.ExitError](err); ok && exit.Code == codeClaimed {
		return ErrClaimed
	}
	if err != nil {
		return fmt.Errorf("create the user and the directories: %w", err)
	}
	files := pki.Open(h.m.Spec(), nil)
	defer func() { _ = files.Close() }()
	if h.m.Site == nil && !h.m.Repair {
		err = files.Install(ctx, h.m.Owner(), certs.Files(pki.PathsIn(h.m.CertDir())))
	} else { // the caller adds the files
		_, err = h.Script(ctx, `make_dirs "$1"`, h.m.CertDir())
	}
	if err != nil {
		return err
	}
	if h.uploads() {
		if err := h.m.Source.Upload(ctx, h.Shell, BinaryPath(h.m.Cluster)); err != nil {
			return fmt.Errorf("install the program: %w", err)
		}
	}
	if err := h.define(ctx); err != nil {
		return fmt.Errorf("define the member: %w", err)
	}
	return nil
}

// define keeps a definition that exists, because the operator may have edited it. That of a local
// member is its entry in the inventory.
func (h *machine) define(ctx context.Context) (err error) {
	m := h.m
	if m.Kind == executor.KindDocker && h.uploads() {
		err = BuildImage(ctx, h.Shell, BinaryPath(m.Cluster), m.Image)
	}
	if m.Kind == executor.KindDocker && err == nil {
		_, err = h.run(ctx, opDefineContainer, append([]string{m.CertDir()}, m.Args()...)...)
	}
	if m.Kind != executor.KindSystemd {
		return err
	}
	if err := h.writeUnit(ctx); err != nil {
		return err
	}
	_, err = h.run(ctx, opEnable)
	return err
}

// writeUnit writes the settings and the unit, unless they exist. Only a repair trusts settings without a unit.
func (h *machine) writeUnit(ctx context.Context) error {
	m := h.m
	hasUnit, err := h.Exists(ctx, m.unitFile())
	hasSettings := hasUnit
	if err == nil && m.Repair {
		hasSettings, err = h.Exists(ctx, m.envFile())
	}
	if err == nil && !hasSettings {
		err = h.WriteFile(ctx, m.envFile(), []byte(m.envText()))
	}
	if err == nil && !hasUnit {
		err = h.WriteFile(ctx, m.unitFile(), []byte(m.unitText()))
	}
	return err
}

func (h *machine) Remove(ctx context.Context, fate DataFate, label string) error {
	m := h.m
	files := []string{m.CertDir()}
	if m.Kind == executor.KindSystemd {
		files = append(files, m.unitFile(), m.envFile())
	}
	_, err := h.run(ctx, opRemove, append([]string{string(fate), label, m.Cluster}, files...)...)
	return err
}
