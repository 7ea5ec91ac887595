package survey

import (
	"context"
	"errors"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/facts"
	"theseus/internal/ops/health"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/remote"
	"theseus/version"
)

// Auth says whether authentication is enabled. The zero value means that this is not known.
type Auth string

// The values are stored in plans.
const (
	AuthOn  Auth = "on"
	AuthOff Auth = "off"
)

// ReadAuth asks a healthy voter whether authentication is enabled, without a login.
func ReadAuth(ctx context.Context, inv *inventory.Inventory, c Cluster) (Auth, error) {
	i := slices.IndexFunc(c.Views, func(v facts.Member) bool { return facts.Fine(v) && !v.Learner })
	if i < 0 || c.Version.V2Only() {
		return "", errors.New("no voter serves the v3 API")
	}
	client, err := inv.ClientAs("", "", []string{c.Views[i].Endpoint})
	if err != nil {
		return "", err
	}
	defer func() { _ = client.Close() }()
	ctx, cancel := context.WithTimeout(ctx, health.AskTimeout)
	defer cancel()
	_, err = client.Get(ctx, "health", clientv3.WithSerializable(), clientv3.WithCountOnly())
	enabled := false
	if err == nil && inv.TLS.Cert != "" { // the certificate may be a login
		if c.Version.Less(version.V3_5) {
			return "", errors.New("the cluster version has no request for it")
		}
		var status *clientv3.AuthStatusResponse
		if status, err = client.AuthStatus(ctx); err == nil {
			enabled = status.Enabled
		}
	}
	switch {
	case enabled, remote.Denied(err):
		return AuthOn, nil
	case err != nil:
		return "", err
	}
	return AuthOff, nil
}
