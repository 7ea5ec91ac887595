package kube

import (
	"context"
	"net"
	"net/http"

	"theseus/internal/ops/host/executor"
)

// Server replaces kubectl and the API server behind it. Only the simulator in test/sim/opsim supplies one.
type Server interface {
	http.RoundTripper
	// Forward opens the port forward at a path of the API.
	Forward(ctx context.Context, path string) (net.Conn, error)
}

// OnServer is [NewStatefulSet] and [NewLockSlot] on s. Closing either result closes both.
func OnServer(s Server, spec executor.Spec) (executor.Executor, LockSlot, error) {
	x, err := newStatefulSet(spec)
	if err != nil {
		return nil, LockSlot{}, err
	}
	x.simulated = s
	return x, LockSlot{x}, nil
}
