package inventory

import (
	"cmp"
	"fmt"
	"net/url"

	"theseus/internal/ops/connect"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/executor/kube"
)

// forwarder returns the way to the members that have forward set, or nil if there is none.
func (inv *Inventory) forwarder() connect.Forwarder {
	pods := map[string]executor.Spec{}
	for _, m := range inv.Members {
		if m.Forward {
			pods[address(m.Endpoint)] = executor.Spec(m.Host)
		}
	}
	if len(pods) == 0 || inv.world != nil {
		return nil
	}
	return &kube.Forwarder{Pods: pods, Proxies: cmp.Or(inv.proxies, new(kube.Proxies))}
}

// validateForwards checks the hosts of forwarded members, which every command needs. The endpoints are valid.
func (inv *Inventory) validateForwards() error {
	for i, m := range inv.Members {
		if !m.Forward {
			continue
		}
		if executor.Kind(m.Host.Kind) != executor.KindStatefulSet {
			return fmt.Errorf("members[%d].forward: requires host.kind statefulset: set that, or remove forward", i)
		}
		if err := cmp.Or(m.Host.Validate(), kube.CheckPod(executor.Spec(m.Host))); err != nil {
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
