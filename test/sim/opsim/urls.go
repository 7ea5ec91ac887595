package opsim

import (
	"context"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/ops/run/peercheck"
)

// This file models members whose URLs change, for a World with URLsVary. A member listens at the URLs
// that it was started with, and dials those in its member list.

// listens reports whether a flag of s has a URL. The URL may lack its scheme.
func (s *Server) listens(flag, at string) bool {
	return slices.ContainsFunc(strings.Split(flagIn(s.Args, flag), ","), func(u string) bool {
		return strings.HasSuffix(u, at)
	})
}

// dialsAt reports whether the flags and files of s and to let s connect to one peer URL of to.
func (s *Server) dialsAt(to *Server, at string) bool {
	const ca, cert = "peer-trusted-ca-file", "peer-cert-file"
	if !to.listens("listen-peer-urls", at) {
		return false
	}
	return strings.HasPrefix(at, "http:") ||
		(!s.Host.BehindNAT && s.Trusts(ca, to.Presents(cert)) && to.Trusts(ca, s.Presents(cert)))
}

// dials reports whether one of the URLs that s knows for to works.
func (s *Server) dials(to *Server) bool {
	m, _ := s.State().Member(to.Data.MemberID)
	return m.PeerURL != "" &&
		slices.ContainsFunc(strings.Split(m.PeerURL, ","), func(at string) bool { return s.dialsAt(to, at) })
}

// meet reports whether the settings of two members let them connect. Raft needs only one direction.
func (w *World) meet(a, b *Server) bool {
	if w.URLsVary {
		return a.dials(b) || b.dials(a)
	}
	return a.admits(b.Host) && b.admits(a.Host)
}

// admitsProbe reports whether s accepts a probe from a host, which uses the files of its definition.
func (s *Server) admitsProbe(from *Host, at *url.URL) bool {
	if !s.Host.w.URLsVary {
		return s.admits(from)
	}
	probe := &Server{Host: from, Args: from.Args, filesAtStart: from.TLSFiles}
	return probe.dialsAt(s, at.String())
}

// closedAt reports whether the member of h runs, and does not listen at a client URL.
func (h *Host) closedAt(at string) bool {
	return h.w.URLsVary && h.Server != nil && !h.Server.listens("listen-client-urls", at)
}

// dropsAt reports whether a firewall drops the packets to a client URL that is not the first one.
func (h *Host) dropsAt(at string) bool { return h.NewPortBlocked && !strings.HasSuffix(at, ":2379") }

// advertised returns the client URLs that s puts into the member list.
func (s *Server) advertised() string {
	if s.Host.w.URLsVary || s.Host.w.Bare != nil {
		return flagIn(s.Args, "advertise-client-urls")
	}
	return s.Host.ClientURL()
}

func (s *Server) updateMember(q *pb.MemberUpdateRequest) error {
	w := s.Host.w
	m, ok := s.State().Member(q.ID)
	if !ok {
		return rpctypes.ErrGRPCMemberNotFound
	}
	if m.Learner && slices.ContainsFunc(w.Hosts, func(h *Host) bool { return h.Program.Theseus == "" }) {
		w.Failf(WrongResult, "the learner %s is updated, which the modelled etcd releases turn into a voter", m.Name)
	}
	m.PeerURL = strings.Join(q.PeerURLs, ",")
	return s.propose(func(state *State) { state.setMember(m) })
}

// Connections implements [peercheck.Network].
func (x *Executor) Connections(ctx context.Context, ports []uint16) (all []peercheck.Connection, err error) {
	if slices.Contains(ports, peerPort) {
		sockets, err := x.peerSockets(ctx)
		for _, s := range sockets {
			all = append(all, peercheck.Connection{Socket: s})
		}
		return all, err
	}
	add := func(port uint16, remote netip.AddrPort) {
		if slices.Contains(ports, port) {
			local := netip.AddrPortFrom(x.h.address(), port)
			all = append(all, peercheck.Connection{Socket: peercheck.Socket{Local: local, Remote: remote}})
		}
	}
	err = x.read(ctx, "connections", func() error {
		for _, port := range ports {
			s := x.h.Server
			if s != nil && s.Data != nil && s.listens("listen-client-urls", ":"+strconv.Itoa(int(port))) {
				add(port, netip.AddrPort{})
			}
		}
		if x.h.PlainClient && len(all) > 0 {
			add(2379, netip.MustParseAddrPort("198.51.100.7:40000"))
		}
		return nil
	})
	return all, err
}
