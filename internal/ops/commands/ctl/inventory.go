package ctl

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/textfile"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/client/dialerror"
	"theseus/internal/ops/inventory"
)

const (
	flagOutput    = "output"
	flagDiscovery = "discovery-srv"
)

// endpointFlags are --endpoints and its names in API v2.
var endpointFlags = []string{connflag.Endpoints, "endpoint", "peers"}

// clusterFlags belong to one cluster, so their variables do not apply to that of an inventory.
var clusterFlags = slices.Concat(endpointFlags, connflag.Credentials, []string{
	"ca-file", "cert-file", "key-file", "username", "auth-jwt-token", "insecure-transport", flagDiscovery,
})

// defineShared adds the flags that the other commands of theseus have, and etcdctl does not.
func (g *globals) defineShared(root *cobra.Command) {
	f := root.PersistentFlags()
	f.StringP(connflag.Inventory, "f", "", "take the endpoints, TLS files and login from the inventory in `FILE`")
	f.StringVar(&g.passwordFile, connflag.PasswordFile, "", "read the user's password from `FILE`")
	connflag.DefineSSH(f)
	command.Alias(f, "write-out", flagOutput, "o")
	f.VisitAll(func(fl *pflag.Flag) { fl.Hidden = true })
}

// readInventory fills in the settings that the flags leave open from the inventory, if one applies.
func (a *app) readInventory(cmd *cobra.Command) error {
	flags := cmd.InheritedFlags()
	file := flags.Lookup(connflag.Inventory)
	if file == nil || (flags.Changed(flagDiscovery) && !file.Changed && !flags.Changed(connflag.SSH)) {
		return nil
	}
	var endpoints []string
	if slices.ContainsFunc(endpointFlags, flags.Changed) {
		endpoints = append([]string{}, a.g.endpoints...)
	}
	var c connflag.Cluster
	var err error
	if flags.Changed(connflag.SSH) {
		c, err = connflag.OverSSH(cmd)
	} else {
		c, err = connflag.Select(file, endpoints)
	}
	if exit, _ := errors.AsType[command.Exit](err); exit.Code == command.CodeFailure {
		return fail(exitError, err)
	}
	if err != nil || c.Inventory == nil {
		return fail(exitBadArgs, err)
	}
	if flags.Changed(flagDiscovery) || (!file.Changed && os.Getenv(connflag.Variable(flagDiscovery)) != "") {
		return badArgs("both --discovery-srv, or its variable, and the inventory %s name a cluster: use only one", c.File)
	}
	if !slices.ContainsFunc([]string{connflag.Key, "key-file"}, flags.Changed) {
		c.ReplaceRemovedKey(cmd)
	}
	g := &a.g
	g.fromInventory, g.endpoints, g.forwarder = true, c.Endpoints, c.Forwarder
	fill := func(to *string, value string, names ...string) {
		if !slices.ContainsFunc(names, flags.Changed) {
			*to = value
		}
	}
	if slices.ContainsFunc(c.Inventory.Endpoints(), connect.Secure) {
		fill(&g.cacert, c.TLS.TrustedCAFile, connflag.CACert, "ca-file")
		fill(&g.cert, c.TLS.CertFile, connflag.Cert, "cert-file")
		fill(&g.key, c.TLS.KeyFile, connflag.Key, "key-file")
	}
	if !slices.ContainsFunc([]string{connflag.SkipVerify, connflag.CACert, "ca-file"}, flags.Changed) {
		g.insecureSkipVerify = c.TLS.InsecureSkipVerify
	}
	fill(&g.user, c.Login.User, connflag.User, "username")
	if g.user == c.Login.User && !inventory.PasswordRemoved(c.Login.PasswordFile) { // otherwise it asks
		fill(&g.passwordFile, c.Login.PasswordFile, connflag.Password, connflag.PasswordFile)
	}
	return nil
}

// fileLogin returns the login with the password in --password-file.
func (a *app) fileLogin() (*clientv3.AuthConfig, error) {
	switch {
	case a.g.password != "":
		return nil, fail(exitBadArgs, connflag.ErrTwoPasswords)
	case a.g.user == "":
		return nil, badArgs("a password needs a user: add --user NAME")
	}
	password, err := textfile.Password(a.g.passwordFile)
	return &clientv3.AuthConfig{Username: a.g.user, Password: password}, fail(exitBadArgs, err)
}

// transport returns an HTTP transport to the members of cfg.
func (g *globals) transport(cfg clientv3.Config) *http.Transport {
	return &http.Transport{TLSClientConfig: cfg.TLS, DialContext: connect.DialOf(g.forwarder)}
}

// probing returns a context in which package dialerror uses the inventory's port forwards.
func (g *globals) probing(ctx context.Context) context.Context {
	return dialerror.Through(ctx, connect.DialOf(g.forwarder))
}

// firstReachable returns the first endpoint that accepts a connection, or else the first of all.
func firstReachable(ctx context.Context, cfg clientv3.Config) string {
	for _, endpoint := range cfg.Endpoints {
		if dialerror.Endpoint(ctx, endpoint, cfg.TLS) == nil {
			return endpoint
		}
	}
	return cfg.Endpoints[0]
}

// v2InventoryError returns the error for a v2 command without endpoints, which would otherwise
// act on another cluster than that of THESEUS_INVENTORY.
func (a *app) v2InventoryError() error {
	if a.exact || os.Getenv(connflag.InventoryVariable) == "" {
		return nil
	}
	return errors.New("the v2 commands do not read inventories: give --endpoints, or unset " + connflag.InventoryVariable)
}
