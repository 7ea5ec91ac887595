package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"

	"theseus/internal/ops/connect"
	"theseus/internal/ops/diagnose"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/executor/kube"
	"theseus/internal/ops/hostshell"
)

// forwarder returns the way to the members that have forward set, or nil if there is none.
func (inv *Inventory) forwarder() connect.Forwarder {
	pods, hosts := map[string]executor.Spec{}, map[string]hostshell.Login{}
	for _, m := range inv.Members {
		if m.Forward && m.Host.SSH != "" {
			hosts[address(m.Endpoint)] = LoginOf(m)
		} else if m.Forward {
			pods[address(m.Endpoint)] = executor.Spec(m.Host)
		}
	}
	if len(pods)+len(hosts) == 0 || inv.world != nil {
		return nil
	}
	return &forwarder{hosts, &kube.Forwarder{Pods: pods, Proxies: cmp.Or(inv.proxies, new(kube.Proxies))}}
}

// LoginOf returns how the host of a member is reached.
func LoginOf(m Member) hostshell.Login {
	return hostshell.Login{SSH: m.Host.SSH, SSHKey: m.Host.SSHKey, Sudo: m.Host.Sudo}
}

// forwarder reaches some addresses through SSH, and leaves the rest to the forwarder of pods.
type forwarder struct {
	hosts map[string]hostshell.Login // by HOST:PORT
	pods  *kube.Forwarder
}

// Start implements connect.Forwarder.
func (f *forwarder) Start() error {
	hostshell.PrepareForwards(maps.Values(f.hosts))
	return f.pods.Start()
}

// Dial implements connect.Forwarder.
func (f *forwarder) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	login, ok := f.hosts[address]
	if !ok {
		return f.pods.Dial(ctx, network, address)
	}
	conn, err := hostshell.ForwardVia(login).Dial(ctx, address)
	if errors.Is(err, hostshell.ErrForwardFailed) {
		next := "check that you can log in to " + login.SSH + ", and that its sshd allows TCP forwarding"
		return nil, &diagnose.ForwardError{Err: err, Next: next}
	}
	return conn, err
}

// validateForwards checks the hosts of forwarded members, which every command needs. The endpoints are valid.
func (inv *Inventory) validateForwards() error {
	for i, m := range inv.Members {
		if !m.Forward {
			continue
		}
		err := m.Host.Validate()
		if executor.Kind(m.Host.Kind) == executor.KindStatefulSet {
			err = cmp.Or(err, kube.CheckPod(executor.Spec(m.Host)))
		} else if m.Host.SSH == "" {
			return fmt.Errorf("members[%d].forward: requires host.kind statefulset or host.ssh: set one, or remove forward", i)
		}
		if err != nil {
			return fmt.Errorf("members[%d].%w", i, err)
		}
		for j, other := range inv.Members {
			if j != i && address(other.Endpoint) == address(m.Endpoint) {
				return fmt.Errorf("members[%d].endpoint: %q is also the address of %s: each member needs its own",
					i, m.Endpoint, other.Name)
			}
		}
	}
	return nil
}

func address(endpoint string) string {
	u, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	return u.Host
}
