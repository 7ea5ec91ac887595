package connflag

// This file gets the login that a cluster wants, before a command changes anything.

import (
	"context"
	"errors"
	"fmt"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/host/pki"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
	"theseus/internal/ops/observe/survey"
)

const (
	rootUser      = "root"
	passwordTries = 3
)

// RequireLogin asks at a terminal for root's password if the cluster wants one and the command has none. It returns a
// [*verdict.Unmet] if the command is known to lack what [Flags.Access] needs. live says that a running member has shown that.
func (f *Flags) RequireLogin(ctx context.Context, hosts survey.Hosts) (live bool, err error) {
	inv := hosts.Inventory
	if f.Access == safety.WithoutLogin {
		return false, nil
	}
	client, err := clientOf(inv)
	if err != nil && f.Access != safety.IfAvailable {
		return false, advice.Wrap(err, advice.Action("give the password with --password-file"))
	} else if err != nil { // with it, every member would seem to be down
		f.cmd.PrintErrf("note: going on without a login: %v\n", err)
		inv.SetLogin(connect.Login{})
		client.User = ""
	}
	gate := f.decidingGate(ctx, hosts, client)
	lack := client.Lacks(gate, f.Access)
	question := "Authentication is enabled. Password of etcd's user root: "
	for try := 0; try < passwordTries && ctx.Err() == nil && (lack == safety.LacksLogin || (try > 0 && lack == safety.LoginRefused)); try++ {
		password := ReadSecret(question)
		if password == "" {
			break
		}
		f.typed = connect.Login{User: rootUser, Password: password}
		inv.SetLogin(f.typed)
		client.User, client.Password = rootUser, password
		lack = client.Lacks(gate, f.Access)
		question = "The members' data has another password. Try again: "
	}
	unmet := refusal(lack, client)
	switch {
	case ctx.Err() != nil || unmet == nil:
		return gate.Live, context.Cause(ctx)
	case f.Access == safety.IfAvailable:
		f.cmd.PrintErrf("note: %s, so the members cannot be checked: %s\n", unmet.Why, unmet.Next)
		return gate.Live, nil
	}
	return gate.Live, unmet
}

// decidingGate returns the response of a running member, or else what the hosts show. One database suffices to ask for
// a login. To refuse one takes a quorum, because a member that has long been down may have an earlier password.
func (f *Flags) decidingGate(ctx context.Context, hosts survey.Hosts, client safety.Client) survey.Gate {
	if gate, found := survey.LiveGate(ctx, hosts.Inventory); found {
		return gate
	}
	refusing := 0
	for _, m := range hosts.Inventory.Members {
		gate, found := hosts.StoredGate(ctx, m)
		if !found {
			continue
		}
		if refusing++; client.Lacks(gate, f.Access) != safety.LoginRefused || refusing >= facts.Quorum(len(hosts.Inventory.Members)) {
			return gate
		}
	}
	return survey.Gate{}
}

func clientOf(inv *inventory.Inventory) (c safety.Client, err error) {
	login := inv.Connection().Login
	c = safety.Client{User: login.User, HasCertificate: inv.TLS.Cert != ""}
	if text, err := pki.ReadFile(inv.FS(), inv.TLS.Cert); err == nil { // a connection reports the error
		if chain := pki.ParseCertificates(text); len(chain) > 0 {
			c.CommonName = chain[0].Subject.CommonName
		}
	}
	c.Password, err = login.ReadPassword()
	return c, err
}

func refusal(lack safety.Lack, client safety.Client) *verdict.Unmet {
	switch lack {
	case safety.LacksCertificate:
		return verdict.Refuse(advice.Action(certificateFlags), "the members require a client certificate")
	case safety.LacksLogin:
		return verdict.Refuse(safety.LoginAdvice, "authentication is enabled, and the command has no login")
	case safety.LoginRefused:
		return verdict.Refuse(advice.Cases(safety.LoginAdvice,
			advice.Whenf("if root's password is lost, %s sets a new one", advice.Command("cluster", "reset-password"))),
			"the members' data does not accept the login of %s: the password is wrong, or the user lacks the root role",
			connect.DisplayName(client.User))
	}
	return nil
}

const certificateFlags = "give one with --cert and --key"

// errPasswordRemoved is no mistake in the flags.
var errPasswordRemoved = errors.New("is kept only during an upgrade")

// orAsk asks at a terminal for a password that was saved only until the end of an upgrade.
func (f *Flags) orAsk(l connect.Login) (connect.Login, error) {
	switch {
	case !inventory.PasswordRemoved(l.PasswordFile):
		return l, nil
	case f.Access == safety.WithoutLogin:
		return connect.Login{}, nil
	}
	if password := ReadSecret("Password of " + l.User + ": "); password != "" {
		return connect.Login{User: l.User, Password: password}, nil
	}
	if f.Access == safety.IfAvailable {
		return connect.Login{}, nil
	}
	return l, fmt.Errorf("the password of %s %w: add --password-file FILE, or set auth.passwordFile in the inventory",
		l.User, errPasswordRemoved)
}
