package opsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/ops/commands/cluster/provision"
	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/pki"
	"theseus/internal/storage/vfs"
)

// createFaults leave out those that only apply to a member that is defined already.
var createFaults = []Fault{
	KillCommand, KillCommand, KillCommand, KillCommand, CtrlC, Rival, Rival, FillJournal,
	BlockClient, BlockPeer, BlockSSH, KillMember, PowerOff, FillDisk, AddBadFlag,
}

// createCluster creates a cluster on empty hosts, and sometimes adds a member. In some runs a host
// has the data of an old member.
func createCluster(w *World) Script {
	w.PeerTLS, w.Bare = true, &Bare{claims: map[*Host]string{}, founded: map[string]*Entry{}}
	var addresses []string
	size := Pick(w, 3, 3, 3, 5, 1)
	for i := range size + 1 {
		h := w.AddHost(fmt.Sprintf("m%d", i+1), Theseus)
		h.Enabled, h.Supervised = false, true
		addresses = append(addresses, h.Name+domain)
	}
	line := "cluster create test --hosts=" + strings.Join(addresses[:size], ",") + " --ssh=root@ --docker"
	script := Script{Commands: []string{line}, Rival: line, Instead: []string{"cluster abandon"}, Faults: createFaults}
	script.Check = func(last *Process) { w.checkCreated(last, size) }
	script.MayRefuse = w.createdByRival
	script.Follow = func(p *Process, _ string, lines [][]string) [][]string {
		if strings.Contains(p.Output(), "has changed nothing: run it again") {
			return [][]string{complete(strings.Fields(line))}
		}
		return lines
	}
	if w.Chance(0.3) {
		script.Commands = append(script.Commands, "cluster add "+w.Hosts[size].Name+" --host="+addresses[size])
	}
	if w.Chance(0.1) {
		const dir = "/var/lib/theseus-test/data"
		h, old := w.Hosts[w.rand.IntN(size)], &Data{ClusterID: 1, MemberID: 1, Last: w.firstEntry("old=old")}
		h.Dirs[dir], script.MayRefuse = old, always
		script.Check = func(*Process) {
			if h.Dirs[dir] != old || old.opened > 0 || len(w.Bare.claims) > 0 {
				w.Failf(WrongResult, "a host was set up, although %s has data", h.Name)
			}
		}
	}
	return script
}

// createdByRival reports whether the goal is to create a cluster on hosts where the other operator has founded one.
func (w *World) createdByRival(goal []string) bool {
	started := func(p *Process) bool { return p.Operator != w.operators[0] && p.began("start") }
	return goal[1] == "create" && len(w.Bare.founded) > 0 && slices.ContainsFunc(w.processes(), started)
}

// checkCreated checks that at most one cluster was founded, and that a success leaves it whole and secure.
func (w *World) checkCreated(last *Process, size int) {
	if len(w.Bare.founded) > 1 {
		w.Failf(TwoQuorums, "%d clusters were founded", len(w.Bare.founded))
	}
	if last.Code != 0 || last.Args[1] == "abandon" {
		return
	}
	text, _ := vfs.ReadFile(last.Operator.disk, root+"root-test.password") // without it, the comparison fails
	password, leader := strings.TrimSpace(string(text)), w.Leader()
	if leader != nil {
		size = w.votersAfter(last, leader.State(), size)
	}
	switch {
	case leader == nil || leader.State().Voters() != size:
		w.Failf(WrongResult, "%s has succeeded, but no cluster of %d voters serves", last, size)
	case !leader.State().Auth || leader.State().Password != password:
		w.Failf(WrongResult, "%s has succeeded, but the password file is not root's login", last)
	case strings.Contains(w.transcript.String(), password):
		w.Failf(WrongResult, "a command line or an output has the password")
	case fileWith(last.Operator.disk, stateDir+"/", password) != "":
		w.Failf(WrongResult, "the state directory has the password")
	}
}

// votersAfter returns how many voters a cluster that was founded with size should have after a success.
// An add that is refused may advise another command, with which the operator then ends.
func (w *World) votersAfter(last *Process, state *State, size int) int {
	n, verb := size, last.Args[1]
	if verb == "add" || (verb != "create" && votes(state, w.Hosts[size])) {
		n++
	}
	removed := func(h *Host) bool { return !votes(state, h) && w.askedToRemove(h) }
	if slices.ContainsFunc(w.Hosts[:size], removed) {
		n--
	}
	return n
}

func (w *World) askedToRemove(h *Host) bool {
	asks := func(p *Process) bool { return p.pursues([]string{"cluster", "remove", h.Name}) }
	return slices.ContainsFunc(w.processes(), asks)
}

// Bare is the state of a World whose hosts begin without members, and whose operators begin without
// an inventory. Their clients log in with root's certificate.
type Bare struct {
	claims  map[*Host]string
	defined []*Host
	founded map[string]*Entry // the first entry, by cluster token
}

// hostOf returns the host that an entry of an inventory names, or nil.
func (w *World) hostOf(spec host.Spec) *Host {
	if _, address, ok := strings.Cut(spec.SSH, "@"); ok {
		return w.hostAt(address)
	}
	return w.Host(cmp.Or(spec.Container, spec.Pod, strings.TrimPrefix(spec.PIDFile, root)))
}

// found returns the first data of a member that a command has defined for a new cluster, or nil.
func (h *Host) found() *Data {
	token, initial := h.Flag("initial-cluster-token"), h.Flag("initial-cluster")
	if h.w.Bare == nil || token == "" || h.Flag("initial-cluster-state") == "existing" {
		return nil
	}
	if h.w.Bare.founded[token] == nil {
		h.w.Bare.founded[token] = h.w.firstEntry(initial)
	}
	first := h.w.Bare.founded[token]
	return &Data{ClusterID: uint64(first.State.Lineage), MemberID: hashText(0, h.PeerURL()), Term: 1, Last: first}
}

// machine is the [provision.Machine] of a host.
type machine struct {
	*Executor
	m provision.Member
}

// Machine implements [provision.World].
func (p *Process) Machine(m provision.Member) provision.Machine {
	return machine{&Executor{p: p, h: p.w.hostAt(m.Address)}, m}
}

func (x machine) Survey(ctx context.Context) (s provision.Survey, err error) {
	err = x.read(ctx, "survey", func() error {
		h, bare := x.h, x.h.w.Bare
		s = provision.Survey{Claim: bare.claims[h], Free: h.Free, Addresses: []string{h.address().String()}}
		if slices.Contains(bare.defined, h) {
			s.Defined = "the container"
		}
		if h.Dirs[x.m.DataDir()] != nil {
			s.Data, s.Started = []string{x.m.DataDir()}, true
		}
		return nil
	})
	return s, err
}

func (x machine) Install(ctx context.Context, certs pki.Member) error {
	h, bare := x.h, x.h.w.Bare
	write := func(method string, f func() error) error {
		return x.act(ctx, method, func() error {
			if h.Free == 0 {
				return syscall.ENOSPC
			}
			return f()
		})
	}
	err := write("claim", func() error {
		if claim := bare.claims[h]; claim != "" && claim != x.m.Claim {
			return provision.ErrClaimed
		}
		bare.claims[h] = x.m.Claim
		return nil
	})
	if err == nil {
		err = x.OpenTLS().Install(ctx, provision.User, certs.Files(pki.PathsIn(x.m.CertDir())))
	}
	if err != nil {
		return err
	}
	return write("define", func() error {
		if !slices.Contains(bare.defined, h) {
			h.Args, bare.defined = x.m.Args(), append(bare.defined, h)
			if h.Images[x.m.Image] {
				h.Program = h.program(executor.Program{Image: x.m.Image})
			}
		}
		return nil
	})
}

func (x machine) Remove(ctx context.Context, fate provision.DataFate, label string) error {
	return x.act(ctx, "undefine", func() error {
		h, bare := x.h, x.h.w.Bare
		switch {
		case bare.claims[h] != x.m.Claim:
			return nil
		case h.Dirs[x.m.DataDir()] != nil && fate == provision.ExpectNoData:
			return errors.New("the member has data")
		case h.Active():
			h.w.Failf(WrongResult, "%s is removed while it runs", h.Name)
		}
		if d := h.Dirs[x.m.DataDir()]; d != nil && fate == provision.KeepData {
			h.Dirs[path.Join(x.m.Home, label, "data")] = d
		}
		delete(h.Dirs, x.m.DataDir())
		delete(bare.claims, h)
		h.TLSFiles, bare.defined = nil, without(bare.defined, func(other *Host) bool { return other == h })
		return nil
	})
}

func (x machine) Knock(ctx context.Context, address string, _ int) (blocked string, err error) {
	err = x.read(ctx, "knock "+address, func() error {
		if to := x.h.w.hostAt(address); to.Down || to.PeerBlocked {
			blocked = "no response"
		}
		return nil
	})
	return blocked, err
}

// Reach always succeeds, because the model has no forwards.
func (machine) Reach(context.Context, bool) error { return nil }

// serveAuth answers the requests that set up authentication.
func (c *connection) serveAuth(s *Server, request, response any) error {
	state := s.State()
	switch q := request.(type) {
	case *pb.AuthStatusRequest:
		response.(*pb.AuthStatusResponse).Enabled = state.Auth
		return nil
	case *pb.AuthRoleListRequest:
		return nil
	case *pb.AuthUserGetRequest:
		if state.passwordOf(q.Name) == "" {
			return rpctypes.ErrGRPCUserNotFound
		}
		return nil
	case *pb.AuthUserAddRequest:
		if state.passwordOf(q.Name) != "" {
			return rpctypes.ErrGRPCUserAlreadyExist
		}
		if q.Name != "root" {
			return s.propose(func(state *State) { state.AppPassword = q.Password })
		}
		return s.propose(func(state *State) { state.Password = q.Password })
	case *pb.AuthRoleAddRequest, *pb.AuthRoleGrantPermissionRequest, *pb.AuthUserGrantRoleRequest:
		return s.propose(nil)
	case *pb.AuthEnableRequest:
		if state.Password == "" {
			return rpctypes.ErrGRPCRootUserNotExist
		}
		return s.propose(func(state *State) { state.Auth = true })
	}
	return c.p.unmodelled(fmt.Sprintf("%T", request))
}

func (s *State) passwordOf(user string) string {
	if user == "app" {
		return s.AppPassword
	}
	return s.Password
}
