package connflag

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"theseus/internal/etcd/facts"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/hostfacts"
	"theseus/internal/ops/observe/probe"
)

const (
	waitForHosts = "wait-for-hosts"
	// diagnosisPatience is how long hosts get by default when they may show why a member is unhealthy.
	diagnosisPatience = 30 * time.Second
)

// addHosts lets r read the hosts of the inventory, if there is one.
func (s *Status) addHosts(r *inventory.Reach) {
	inv := s.Cluster.Inventory
	if inv == nil {
		return
	}
	chosen := s.cmd.Flags().Changed(waitForHosts)
	patience, _ := s.cmd.Flags().GetDuration(waitForHosts) // the console has no such flag, and need not wait
	r.Hosts = inventory.Hosts{Patience: patience, PatienceInTrouble: patience}
	r.Hosts.HasLogin = inv.Connection().Login.User != ""
	r.Hosts.LacksCA = s.lacksCA()
	if !chosen {
		r.Hosts.PatienceInTrouble = max(patience, diagnosisPatience)
	}
	if found := s.Cluster.Found; found != nil && !chosen { // an overloaded host is slow, but has shown that it responds
		r.Hosts.PatienceInTrouble = max(r.Hosts.PatienceInTrouble, 2*found.took)
	}
	if r.SSH != "" && !chosen { // only the hosts can show that members which all serve have the wrong data
		r.Hosts.Patience = max(r.Hosts.PatienceInTrouble, probe.HostTimeout)
	}
	r.Hosts.Wanted = chosen || (r.SSH != "" && !s.unasked)
	_, noState := os.Stat(inv.State)
	mayLogIn := chosen || r.SSH != "" || noState == nil
	longest := r.Hosts.PatienceInTrouble
	for _, m := range inv.Members {
		entry := inventory.Entry{Name: m.Name, Endpoint: m.Endpoint, OnlyInTrouble: m.Host.SSH != "" && !mayLogIn}
		barred := s.unasked && !chosen && m.Host.SSH != "" // nobody has asked for a login
		if r.Hosts.PatienceInTrouble > 0 && !barred && m.Host.Traits().Shell && inventory.WorldFor(inv) == nil {
			entry.Read = func(ctx context.Context) facts.OnHost {
				h, _ := hostfacts.TryWithin(ctx, inv, m, longest) // it has a host
				return h
			}
		}
		r.Hosts.Entries = append(r.Hosts.Entries, entry)
	}
}

// lacksCA reports whether the directory in which commands keep the cluster's CAs is known not to exist.
func (s *Status) lacksCA() bool {
	inv := s.Cluster.Inventory
	home := filepath.Dir(s.Cluster.File)
	if s.Cluster.Found != nil { // its inventory is a temporary one
		home = filepath.Dir(inv.State)
	}
	_, err := inv.FS().Stat(cmp.Or(inv.PKI, filepath.Join(home, pki.DefaultDir(inv.Cluster))))
	return errors.Is(err, fs.ErrNotExist)
}
