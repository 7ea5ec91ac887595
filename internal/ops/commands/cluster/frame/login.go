package frame

import (
	"context"
	"errors"

	"theseus/internal/base/advice"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/inventory"
	"theseus/internal/ops/judge/safety"
	"theseus/internal/ops/judge/verdict"
)

// access has the commands that can do without a login as root.
var access = map[string]safety.Access{
	"start": safety.ToStatus, "restart": safety.ToStatus,
	"tls renew": safety.RepairsTLS, "tls rotate-ca": safety.RepairsTLS,
	"stop": safety.IfAvailable, "restore": safety.IfAvailable, "retire": safety.IfAvailable, "destroy": safety.IfAvailable,
	"recover": safety.IfAvailable, // after the loss of the password too, it must come before reset-password
	"create":  safety.WithoutLogin, "reset-password": safety.WithoutLogin,
}

// requireLogin gets the login that the cluster wants. It refuses no unfinished run, which may have members to start again.
func (c *call) requireLogin() error {
	if c.part == secondPlan || inventory.WorldFor(c.env.Inventory) != nil {
		return nil
	}
	return c.look(func(ctx context.Context) error {
		_, err := c.conn.RequireLogin(ctx, c.env.Hosts())
		if errors.As(err, new(*Refusal)) && c.session.Unfinished() {
			return nil
		}
		return err
	})
}

// RefuseLogin returns a *Refusal if a member demands a login that the command lacks, which no wait can change. A
// member that only rejects a token does not count, because the client logs in again.
func (e *Env) RefuseLogin(views []facts.Member) error {
	for _, v := range views {
		switch {
		case v.Cause == facts.LoginRejected:
			return verdict.Refuse(safety.LoginAdvice, "%s is running, but rejects the login: %s", v.Name, v.Err)
		case v.Cause == facts.LoginRequired && e.Inventory.Connection().Login.User == "":
			return verdict.Refuse(safety.LoginAdvice, "%s is running, but its health cannot be checked without a login",
				v.Name)
		}
	}
	return nil
}

// loginFlags replaces [safety.LoginAdvice] for a cluster that has no inventory of the operator's.
var loginFlags = advice.Action("run the command again with --user and a user who has the root role; " +
	"without a terminal, add --password-file")
