package safety

import (
	"testing"

	"go.etcd.io/etcd/api/v3/authpb"
	"golang.org/x/crypto/bcrypt"

	"theseus/internal/ops/observe/survey"
)

func TestClientLacks(t *testing.T) {
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	users := map[string]*authpb.User{"root": {Password: hash, Roles: []string{"root"}}, "app": {Password: hash}}
	passwords := survey.Gate{GuardsData: true, GuardsStatus: true, Users: users}
	old := survey.Gate{GuardsData: true, Users: users}
	onlyCA, both := passwords, passwords
	onlyCA.WantsCertificate = true
	both.WantsCertificate, both.CertificateLogsIn = true, true
	named := func(name string) Client { return Client{HasCertificate: true, CommonName: name} }
	for name, c := range map[string]struct {
		gate   survey.Gate
		client Client
		need   Access
		want   Lack
	}{
		"an open cluster":             {want: LacksNothing},
		"no login":                    {gate: passwords, want: LacksLogin},
		"the password":                {gate: passwords, client: Client{User: "root", Password: "secret"}},
		"another password":            {gate: passwords, client: Client{User: "root", Password: "typo"}, want: LoginRefused},
		"another user":                {gate: passwords, client: Client{User: "nobody"}, want: LoginRefused},
		"no root role":                {gate: passwords, client: Client{User: "app", Password: "secret"}, want: LoginRefused},
		"no root role for the status": {gate: passwords, client: Client{User: "app", Password: "secret"}, need: ToStatus},
		"unknown users":               {gate: survey.Gate{GuardsData: true}, client: Client{User: "root"}},
		"an open status":              {gate: old, need: ToStatus},
		"a guarded status":            {gate: passwords, need: ToStatus, want: LacksLogin},
		"a lost password":             {gate: both, need: WithoutLogin},
		"no certificate":              {gate: survey.Gate{WantsCertificate: true}, want: LacksCertificate},
		"a lost certificate":          {gate: both, need: RepairsTLS},
		"root's certificate":          {gate: both, client: named("root")},
		"a member's certificate":      {gate: both, client: named("m1"), want: LacksLogin},
		"a name that is not read":     {gate: onlyCA, client: named("root"), want: LacksLogin},
	} {
		if got := c.client.Lacks(c.gate, c.need); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
