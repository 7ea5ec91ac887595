package survey

// This file finds out which credentials the members want, also if they are down.

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"sync"

	"go.etcd.io/etcd/api/v3/authpb"

	"theseus/internal/etcd/version"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/observe/dbpeek"
	"theseus/internal/ops/observe/probe"
)

// Gate is what one member demands of a client.
type Gate struct {
	Live bool // the member has said so itself, to a client with the inventory's certificate; otherwise its host has

	WantsCertificate bool
	GuardsData       bool // authentication is enabled
	GuardsStatus     bool // even its status needs a login

	// Only a host shows these.
	CertificateLogsIn bool                    // the common name counts as a user
	Users             map[string]*authpb.User // nil if unknown
}

// LiveGate asks the members without a password, and returns the first definite response. If the inventory has a user,
// it only connects.
func LiveGate(ctx context.Context, inv *inventory.Inventory) (first Gate, found bool) {
	web, err := inv.HTTP()
	if err != nil {
		return Gate{Live: true}, true // the command's own client reports it
	}
	defer web.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(ctx, probe.AskTimeout)
	defer cancel()
	var once sync.Once
	var all sync.WaitGroup
	for _, endpoint := range inv.Connection().Endpoints {
		all.Go(func() {
			g := Gate{Live: true}
			switch f := remote.Connect(ctx, web, endpoint); {
			case f != nil && (f.NoClientCertificate || f.NoGRPC):
				g.WantsCertificate = f.NoClientCertificate
			case f != nil, inv.Auth.User == "" && !askGate(ctx, inv, endpoint, &g):
				return
			}
			once.Do(func() { first, found = g, true })
			cancel()
		})
	}
	all.Wait()
	return first, found
}

// askGate reports whether the member has responded.
func askGate(ctx context.Context, inv *inventory.Inventory, endpoint string, g *Gate) bool {
	c, err := inv.ClientAs("", "", []string{endpoint})
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(ctx, probe.LookTimeout)
	defer cancel()
	err = ReadProbeKey(ctx, c)
	if g.GuardsData = remote.Denied(err); !g.GuardsData {
		return err == nil
	}
	_, err = c.Status(ctx, endpoint)
	g.GuardsStatus = remote.Denied(err)
	return true
}

// StoredGate reads a member's settings and database. It reports false if its host shows neither.
func (s Hosts) StoredGate(ctx context.Context, m inventory.Member) (g Gate, found bool) {
	if m.Host.Kind == "" || !s.Inventory.HasShell(m.Host) {
		return g, false
	}
	h := s.One(ctx, Flags, m.Name)
	if h.DefinitionErr != nil {
		return g, false
	}
	secure := connect.Secure(m.Endpoint)
	value := cmp.Or(h.Flags.Value("client-cert-auth"), "false")
	on, unknown := strconv.ParseBool(value)
	g.WantsCertificate = secure && on
	g.CertificateLogsIn = secure && (on || unknown != nil)
	ctx, cancel := context.WithTimeout(ctx, probe.HostTimeout)
	defer cancel()
	err := s.WithData(ctx, m.Name, func(d hostdata.Dir) error {
		db, err := hostdata.FindDatabase(ctx, d)
		if err != nil || db.File == "" {
			return errors.Join(err, dbpeek.ErrEmpty)
		}
		stored, err := dbpeek.Read(db.File, db.Run)
		g.GuardsData, g.Users = stored.Auth, stored.Users
		g.GuardsStatus = stored.Auth && stored.Version.AtLeast(version.V3_5)
		if secure && h.Flags.Value("trusted-ca-file") != "" && stored.Version.AtLeast(version.V3_4) {
			g.WantsCertificate = true
		}
		return err
	})
	return g, err == nil || (g.WantsCertificate && s.Inventory.TLS.Cert == "")
}
