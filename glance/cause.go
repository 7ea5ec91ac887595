package glance

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/diagnose"
	"theseus/internal/facts"
)

// A member's Err has the form "PREFIX cause; next step" with one of these prefixes.
const (
	cannotConnect = "cannot connect: "
	cannotLogIn   = "cannot log in: "
)

// Unconnectable returns, as a member's Err, the definite reason why no connection to the
// endpoint can be made with the TLS settings of c, or "". A member without gRPC passes.
func Unconnectable(ctx context.Context, c *http.Client, endpoint string) string {
	var conf *tls.Config
	if t, ok := c.Transport.(*http.Transport); ok {
		conf = t.TLSClientConfig
	}
	f := diagnose.Endpoint(ctx, endpoint, conf)
	if f == nil || f.Silent || f.NoGRPC {
		return ""
	}
	return cannotConnect + f.Cause + "; " + f.Next
}

// blameLogin names a refused login as the cause at the members that asked for one.
func blameLogin(views []facts.Member, login error) {
	for i := range views {
		if v := &views[i]; errors.Is(login, rpctypes.ErrAuthFailed) && Denied(errors.New(v.Err)) {
			v.Err = cannotLogIn + OneLine(login) + "; check the user name and the password"
		}
	}
}

// causeOf splits an Err of Unconnectable or blameLogin.
func causeOf(err string) (why, next string, ok bool) {
	at := strings.LastIndex(err, "; ")
	if at < 0 || !strings.HasPrefix(err, cannotConnect) && !strings.HasPrefix(err, cannotLogIn) {
		return "", "", false
	}
	return err[:at], err[at+2:], true
}
