package backupservice

import (
	"net"

	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/commands/cluster/known"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/inventory"
)

// entryFor returns a member's entry for a service, which has no SSH and connects from its own host.
func entryFor(m inventory.Member, host hostshell.Login) inventory.Member {
	entry := inventory.Member{Name: m.Name, Endpoint: m.Endpoint, Standby: m.Standby, HTTPPort: m.HTTPPort}
	if m.ForwardTo != "" && canDial(m, host) {
		entry.Forward = true
		entry.ForwardTo = m.ForwardTo
	}
	return entry
}

// canDial reports whether a member's forwardTo means the same address on the service's host as on its own.
func canDial(m inventory.Member, host hostshell.Login) bool {
	name, _, _ := net.SplitHostPort(m.ForwardTo) // the inventory has validated it
	if name == inventory.OwnContainer {
		return false
	}
	return !memberurl.Local(name) || known.SameHost(inventory.LoginOf(m), host)
}

// routeWarnings names the members that a service on host may not reach.
func routeWarnings(inv *inventory.Inventory, host hostshell.Login) (warnings []string) {
	for _, m := range inv.Members {
		if m.ForwardTo != "" && !canDial(m, host) {
			warnings = append(warnings, "the service cannot use the forwardTo of "+m.Name+
				", and reads from it only if it reaches "+m.Endpoint)
		}
	}
	return warnings
}
