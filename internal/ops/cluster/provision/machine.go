package provision

import (
	"context"
	_ "embed" // for host.sh
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"theseus/internal/ops/executor"
	"theseus/internal/ops/health"
	"theseus/internal/ops/hostshell"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/pki"
)

// ErrClaimed is the error of [Machine.Install] for a host that another run or member has claimed.
var ErrClaimed = errors.New("it was set up for another member")

// Machine is the host of one member.
type Machine interface {
	Survey(ctx context.Context) (Survey, error)
	// Install claims the host, and installs the program, the certificates and the definition.
	Install(ctx context.Context, certs pki.Member) error
	// Remove undoes Install for a stopped member. It does nothing unless the claim is this member's, and
	// fails if the member has data.
	Remove(ctx context.Context) error
	Close() error
}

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
	opChecksum        operation = "checksum"
	opReceive         operation = "receive"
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
		string(op), string(m.Kind), ServiceName(m.Cluster), m.Home,
		m.claimFile(), m.Claim, binary, m.Image,
	}, args)
}

func (h *machine) run(ctx context.Context, op operation, args ...string) (string, error) {
	return h.Script(ctx, script, h.argv(op, args...)...)
}

func (h *machine) Survey(ctx context.Context) (Survey, error) {
	arch, err := h.sourceArch(ctx)
	if err != nil {
		return Survey{}, err
	}
	var ports []string
	for i := range Ports {
		ports = append(ports, strconv.Itoa(h.m.Port+i))
	}
	from := time.Now()
	text, err := h.run(ctx, opSurvey, ports...)
	if err != nil {
		return Survey{}, err
	}
	s, err := parseSurvey(text, arch, from, time.Now())
	if err != nil || h.m.Kind != executor.KindDocker || !h.m.Login.Sudo {
		return s, err
	}
	// The executor reaches the engine's socket without sudo.
	plain := hostshell.New(Login{SSH: h.m.Login.SSH, SSHKey: h.m.Login.SSHKey})
	defer func() { _ = plain.Close() }()
	_, err = plain.Run(ctx, "docker", "version")
	if _, s.EngineDenied = errors.AsType[*hostshell.ExitError](err); s.EngineDenied {
		err = nil
	}
	return s, err
}

// sourceArch returns the field e_machine of the program's ELF header.
func (h *machine) sourceArch(ctx context.Context) (string, error) {
	if h.m.Source.File == "" {
		return "", nil
	}
	source := hostshell.New(h.m.Source.Login)
	defer func() { _ = source.Close() }()
	out, err := source.Script(ctx, `exec od -An -j18 -N2 -tu2 "$1"`, h.m.Source.File)
	if err != nil {
		return "", fmt.Errorf("read the program %s: %w", h.m.Source.File, err)
	}
	return strings.TrimSpace(out), nil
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
	if err := files.Install(ctx, h.m.Owner(), certs.Files(pki.PathsIn(h.m.CertDir()))); err != nil {
		return err
	}
	if h.uploads() {
		if err := h.upload(ctx); err != nil {
			return fmt.Errorf("install the program: %w", err)
		}
	}
	if err := h.define(ctx); err != nil {
		return fmt.Errorf("define the member: %w", err)
	}
	return nil
}

func (h *machine) upload(ctx context.Context) error {
	source := hostshell.New(h.m.Source.Login)
	defer func() { _ = source.Close() }()
	want, err := source.Script(ctx, `exec sha256sum <"$1"`, h.m.Source.File)
	if err != nil {
		return err
	}
	if have, err := h.run(ctx, opChecksum); err != nil || have == want {
		return err
	}
	from, to := io.Pipe()
	var readErr error
	health.Each(2, func(side int) {
		if side == 0 {
			readErr = source.Stream(ctx, nil, to, "cat", "--", h.m.Source.File)
			_ = to.Close() // after an error, the checksum differs
		} else {
			err = h.StreamScript(ctx, from, io.Discard, script, h.argv(opReceive, strings.TrimSpace(want))...)
			_ = from.Close() // ends the other side, if the host has stopped listening
		}
	})
	if err != nil && readErr != nil {
		return fmt.Errorf("%w (%w)", err, readErr)
	}
	return err
}

// define keeps a definition that exists, because the operator may have edited it. That of a local
// member is its entry in the inventory.
func (h *machine) define(ctx context.Context) (err error) {
	m := h.m
	if m.Kind == executor.KindDocker {
		_, err = h.run(ctx, opDefineContainer, append([]string{m.CertDir()}, m.Args()...)...)
	}
	if m.Kind != executor.KindSystemd {
		return err
	}
	defined, err := h.Exists(ctx, m.unitFile())
	if err == nil && !defined {
		if err = h.WriteFile(ctx, m.envFile(), []byte(m.envText())); err == nil {
			err = h.WriteFile(ctx, m.unitFile(), []byte(m.unitText()))
		}
	}
	if err == nil {
		_, err = h.run(ctx, opEnable)
	}
	return err
}

func (h *machine) Remove(ctx context.Context) error {
	m := h.m
	files := []string{m.CertDir()}
	if m.Kind == executor.KindSystemd {
		files = append(files, m.unitFile(), m.envFile())
	}
	if h.uploads() {
		files = append(files, BinaryPath(m.Cluster), BinaryPath(m.Cluster)+".new")
	}
	_, err := h.run(ctx, opRemove, files...)
	return err
}
