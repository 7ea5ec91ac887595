// Package dialerror finds out why a client cannot connect to a member.
//
// etcd's client retries a failed connection until the call times out, and then reports only
// the timeout. This package repeats the steps of a connection one at a time (address, proxy, TCP,
// TLS, HTTP/2) and names the first that fails. Those steps send the member no request and no password.
//
// [Certificates] and [Peer] probe a client port and a peer port for status displays.
package dialerror

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"theseus/internal/etcd/facts"
)

// Limit bounds one diagnosis.
const Limit = 2 * time.Second

// Failure says why an endpoint cannot be used.
type Failure struct {
	Endpoint string
	Kind     facts.Cause
	Cause    string
	Next     string // what to try
	// ExpiredAt is the end of the certificate that Kind says has expired.
	ExpiredAt time.Time
	// Silent means that the only evidence is a missing response, which a slow network or a
	// busy member can also cause.
	Silent bool
	// NoGRPC means that the server speaks only HTTP/1, as etcd 2.3 does.
	NoGRPC bool
	// Login means that the connection was made, and the login did not complete.
	Login bool
	// NoClientCertificate means that the server requires one, and the client has none.
	NoClientCertificate bool

	refused bool
}

func (f *Failure) Error() string {
	if f.Login {
		return "cannot log in: " + f.Cause + "; " + f.Next
	}
	return "cannot connect to " + f.Detail()
}

// Definite reports whether a call is sure to fail. It is false for nil, for an endpoint that may only be
// slow, and for one that can be asked over HTTP.
func (f *Failure) Definite() bool { return f != nil && !f.Silent && !f.NoGRPC }

// Down reports whether the failure is what a stopped or frozen member causes.
func (f *Failure) Down() bool { return f.refused || f.Kind == facts.NoResponse }

// Detail is the endpoint, the cause and the next step on one line.
func (f *Failure) Detail() string { return f.Endpoint + ": " + f.Cause + "; " + f.Next }

// Endpoint returns why a client with the TLS settings conf cannot connect, or nil if it can.
// The endpoint has any form that etcd's client accepts, and conf may be nil.
func Endpoint(ctx context.Context, endpoint string, conf *tls.Config) *Failure {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	t, f := parse(endpoint, conf)
	if f == nil {
		f = t.probeThrough(ctx, proxyFor(ctx, t))
	}
	if f != nil {
		f.Endpoint, f.Kind = endpoint, cmp.Or(f.Kind, facts.Unreachable)
	}
	return f
}

// Each diagnoses the endpoints at the same time and returns the failures, in their order.
func Each(ctx context.Context, endpoints []string, conf *tls.Config) []*Failure {
	found := make([]*Failure, len(endpoints))
	var wg sync.WaitGroup
	for i, e := range endpoints {
		wg.Go(func() { found[i] = Endpoint(ctx, e, conf) })
	}
	wg.Wait()
	return slices.DeleteFunc(found, func(f *Failure) bool { return f == nil })
}

// Check returns an error if every endpoint fails for a definite reason. It suits a check
// before the first call: an endpoint that is only slow passes, and so does one that has no gRPC.
func Check(ctx context.Context, endpoints []string, conf *tls.Config) error {
	failures := slices.DeleteFunc(Each(ctx, endpoints, conf), func(f *Failure) bool { return !f.Definite() })
	return IfAll(failures, endpoints)
}

// IfAll joins the failures if there is one for every endpoint, and returns nil otherwise.
func IfAll(failures []*Failure, endpoints []string) error {
	var errs []error
	for _, f := range failures {
		errs = append(errs, f)
	}
	if len(errs) < len(endpoints) {
		return nil
	}
	return errors.Join(errs...)
}

// Await connects conn and waits until it is ready, or returns the error of ctx.
func Await(ctx context.Context, conn *grpc.ClientConn) error {
	for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
		conn.Connect()
		if !conn.WaitForStateChange(ctx, state) {
			return ctx.Err()
		}
	}
	return nil
}

// Client is the part of etcd's client that Monitor uses.
type Client interface {
	ActiveConnection() *grpc.ClientConn
	Endpoints() []string
}

// Monitor reports the causes once for each outage in which c reaches no endpoint. It returns
// when ctx ends.
func Monitor(ctx context.Context, c Client, conf *tls.Config, report func(*Failure)) {
	conn, reported := c.ActiveConnection(), false
	conn.Connect()
	for {
		state := conn.GetState()
		switch {
		case state == connectivity.Ready:
			reported = false
		case state == connectivity.TransientFailure && !reported:
			for _, f := range Each(ctx, c.Endpoints(), conf) {
				if reported = true; ctx.Err() == nil {
					report(f)
				}
			}
		}
		if !conn.WaitForStateChange(ctx, state) {
			return
		}
	}
}
