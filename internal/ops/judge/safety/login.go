package safety

import (
	"slices"

	"golang.org/x/crypto/bcrypt"

	"theseus/internal/base/advice"
	"theseus/internal/ops/observe/survey"
)

// LoginAdvice is the next step when the cluster wants a login, or another one.
var LoginAdvice = advice.Action("give the login of a user with the root role with --user and --password-file, " +
	"or set auth.user and auth.passwordFile in the inventory")

// Access is what a command needs of the members' client API.
type Access int

// The kinds of access.
const (
	AsRoot       Access = iota // it reads or changes data, members or users
	ToStatus                   // it must see that the members serve
	RepairsTLS                 // likewise, but it may be run to get a client certificate
	IfAvailable                // it can do without, or has its own rules
	WithoutLogin               // it is for an operator who has none
)

// Client is what a command can show to a member.
type Client struct {
	User, Password string
	HasCertificate bool
	CommonName     string
}

// Lack is what keeps a client out of a member.
type Lack int

// The results of [Client.Lacks].
const (
	LacksNothing Lack = iota
	LacksCertificate
	LacksLogin
	LoginRefused // the database has no such user, another password, or not the role that is needed
)

// Lacks returns what is known to keep a command from the access that it needs.
func (c Client) Lacks(g survey.Gate, need Access) Lack {
	guarded := g.GuardsStatus || (g.GuardsData && (need == AsRoot || need == IfAvailable))
	permitted := func(name string) bool {
		user := g.Users[name]
		return user != nil && (need != AsRoot || slices.Contains(user.Roles, "root"))
	}
	switch {
	case need == WithoutLogin:
	case g.WantsCertificate && !c.HasCertificate && need != RepairsTLS:
		return LacksCertificate
	case !guarded:
	case c.User != "":
		if g.Users != nil && (!permitted(c.User) || bcrypt.CompareHashAndPassword(g.Users[c.User].Password, []byte(c.Password)) != nil) {
			return LoginRefused
		}
	case !g.CertificateLogsIn || (c.HasCertificate && g.Users != nil && !permitted(c.CommonName)):
		return LacksLogin
	}
	return LacksNothing
}
