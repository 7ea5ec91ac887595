package opsim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"syscall"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/dialerror"
)

var errRefused = &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}

// dial runs f with the member at a client URL, once that responds.
func (p *Process) dial(ctx context.Context, url, method string, f func(*Server) error) error {
	return p.do(ctx, call{target: url, method: method}, func() error {
		switch h := p.w.hostAt(url); {
		case h != nil && h.dropsAt(url):
			return errWait
		case h == nil || h.refuses() || h.closedAt(url):
			return errRefused
		case !h.responds():
			trace := httptrace.ContextClientTrace(ctx)
			if trace != nil && trace.ConnectDone != nil && !h.Down && !h.ClientBlocked {
				trace.ConnectDone("tcp", url, nil)
			}
			return errWait
		default:
			return f(h.Server)
		}
	})
}

// Connect implements remote.Connector.
func (p *Process) Connect(ctx context.Context, endpoint string) *dialerror.Failure {
	ctx, cancel := context.WithTimeout(ctx, dialerror.Limit)
	defer cancel()
	f := &dialerror.Failure{Endpoint: endpoint, Kind: facts.Unreachable, Next: "check the member and its address"}
	switch err := p.dial(ctx, endpoint, "connect", func(*Server) error { return nil }); {
	case err == nil:
		return nil
	case errors.Is(err, errRefused):
		f.Cause = "connection refused"
	default:
		f.Kind, f.Cause, f.Silent = facts.NoResponse, "no response", true
	}
	return f
}

// DialContext implements remote.Connector. The model has no sockets, so the probes of peer ports and
// certificates end as they do behind a firewall.
func (*Process) DialContext(_ context.Context, network, _ string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ETIMEDOUT}
}

// RoundTrip implements [inventory.World].
func (p *Process) RoundTrip(q *http.Request) (r *http.Response, err error) {
	err = p.dial(q.Context(), q.URL.Host, q.URL.Path, func(s *Server) error {
		code, body := s.page(q.URL.Path)
		r = &http.Response{
			StatusCode: code, Request: q, Body: io.NopCloser(strings.NewReader(body)),
			Header: http.Header{"Date": {time.Now().UTC().Format(http.TimeFormat)}},
		}
		return nil
	})
	return r, err
}

func (s *Server) page(path string) (code int, body string) {
	state := s.State()
	if s.Host.V2Key && strings.HasPrefix(path, "/v2/keys") {
		return http.StatusOK, `{"action":"get","node":{"dir":true,"nodes":[{"key":"/k","value":"v"}]}}`
	}
	switch path {
	case "/version":
		cluster := "not_decided"
		if !state.Version.IsZero() {
			cluster = state.Version.String()
		}
		body = `{"etcdserver":"` + s.Program.Version.String() + `","etcdcluster":"` + cluster
		if s.Program.Theseus != "" {
			body += `","theseus":"` + s.Program.Theseus
		}
		return http.StatusOK, body + `"}`
	case "/health":
		reason := ""
		switch {
		case len(state.Alarms) > 0:
			reason = "ALARM " + state.Alarms[0].Type.String()
		case s.Leader == nil:
			reason = "RAFT NO LEADER"
		case !s.follows(s.Leader):
			reason = "RANGE ERROR:etcdserver: request timed out"
		default:
			return http.StatusOK, `{"health":"true","reason":""}`
		}
		return http.StatusServiceUnavailable, fmt.Sprintf(`{"health":"false","reason":%q}`, reason)
	case "/metrics":
		return http.StatusOK, s.metrics()
	}
	return http.StatusNotFound, "404 page not found\n"
}

func (s *Server) metrics() string {
	var page strings.Builder
	page.WriteString("etcd_server_quota_backend_bytes 2147483648\n")
	fmt.Fprintf(&page, "etcd_server_id{server_id=\"%x\"} 1\n", s.Data.MemberID)
	for _, peer := range s.Host.w.peers(s) {
		if peer != s {
			fmt.Fprintf(&page, "etcd_network_active_peers{Remote=\"%x\"} 1\n", peer.Data.MemberID)
		}
	}
	if s.Program.Theseus != "" {
		s.writeExpiries(&page, "client", "")
		s.writeExpiries(&page, "peer", "peer-")
	}
	return page.String()
}

func (s *Server) writeExpiries(page io.Writer, port, flagPrefix string) {
	write := func(use, flag string) {
		if cert := s.Presents(flagPrefix + flag); cert != nil {
			fmt.Fprintf(page, "theseus_certificate_expiry_timestamp_seconds{port=%q,use=%q} %d\n", port, use, cert.NotAfter.Unix())
		}
	}
	write("server", "cert-file")
	write("ca", "trusted-ca-file")
}
