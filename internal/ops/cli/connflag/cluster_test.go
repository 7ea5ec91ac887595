package connflag

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"theseus/internal/ops/cli/help"
	"theseus/internal/ops/client/connect"
	"theseus/internal/ops/inventory"
)

// prod has a host and a target that an upgrade would refuse.
const prod = `cluster: prod
members:
- {name: a, endpoint: "https://a:1", host: {kind: systemd}}
- {name: b, endpoint: "https://b:1/", host: {kind: unheard-of}}
tls: {cacert: /prod-ca, cert: /prod-cert, key: /prod-key}
auth: {user: root, passwordFile: /prod-password}
target: {version: 3.6.0}
`

const other = `{cluster: other, members: [{name: c, endpoint: "http://c:1"}]}`

const lax = `{cluster: lax, members: [{name: c, endpoint: "https://c:1"}], tls: {insecureSkipVerify: true}}`

// upgraded names the secrets that the end of an upgrade has removed.
const upgraded = `cluster: c
members: [{name: c, endpoint: "https://c:1", host: {kind: systemd, unit: etcd, ssh: root@c, sshKey: /old}}]
tls: {cert: /secrets-c/client.crt, key: /secrets-c/upgrade-client.key}
auth: {user: root, passwordFile: /secrets-c/upgrade-password}
`

// parseLine parses a line of variables and flags, in a directory with the inventories above.
func parseLine(t *testing.T, line string, add func(*cobra.Command) *Flags) (*Flags, *cobra.Command) {
	t.Helper()
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{"prod": prod, "other": other, "lax": lax, "upgraded": upgraded} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range append([]string{Endpoints}, Credentials...) {
		t.Setenv(Variable(name), "")
	}
	t.Setenv(InventoryVariable, "")
	words := strings.Fields(strings.NewReplacer("$", "ETCDCTL_", "INV=", InventoryVariable+"=").Replace(line))
	for ; len(words) > 0 && words[0][0] != '-'; words = words[1:] {
		name, value, _ := strings.Cut(words[0], "=")
		t.Setenv(name, value)
	}
	cmd := &cobra.Command{Use: "test", Run: func(*cobra.Command, []string) {}}
	new(cobra.Command).AddCommand(cmd)
	f := add(cmd)
	if err := cmd.ParseFlags(words); err != nil {
		t.Fatal(err)
	}
	return f, cmd
}

// describe lists the settings that are not empty, or the error.
func describe(o connect.Options, err error) string {
	if err != nil {
		return "error: " + err.Error()
	}
	words := []string{strings.Join(o.Endpoints, ","), o.TLS.TrustedCAFile, o.TLS.CertFile, o.TLS.KeyFile}
	if o.TLS.InsecureSkipVerify {
		words = append(words, "unverified")
	}
	if l := o.Login; l != (connect.Login{}) {
		words = append(words, fmt.Sprintf("%s(%s%s)", l.User, l.Password, l.PasswordFile))
	}
	return strings.Join(strings.Fields(strings.Join(words, " ")), " ")
}

// check compares a whole description, or the start of an error.
func check(t *testing.T, got, want string) {
	t.Helper()
	if got != want && (!strings.HasPrefix(want, "error: ") || !strings.HasPrefix(got, want)) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func checkResolve(t *testing.T, configure func(*Flags), cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		t.Run(c[0], func(t *testing.T) {
			f, _ := parseLine(t, c[0], Add)
			configure(f)
			got, err := f.Resolve()
			check(t, describe(got.Options, err), c[1])
		})
	}
}

const (
	local    = connect.DefaultEndpoint
	prodTLS  = " /prod-ca /prod-cert /prod-key"
	prodURLs = "https://a:1,https://b:1"
	prodAll  = prodURLs + prodTLS + " root(/prod-password)"
	// foreign are the credentials of another cluster.
	foreign = "$USER=u:p $CACERT=ca $CERT=cert $KEY=key $INSECURE_SKIP_TLS_VERIFY=true "
)

func TestResolve_cluster(t *testing.T) {
	checkResolve(t, func(*Flags) {}, [][2]string{
		{"", local},
		{"--endpoints x:1 --endpoints y:1,z:1/", "http://y:1,http://z:1"},
		{"--endpoints x:1 --cacert ca", "https://x:1 ca"},
		{"--endpoints x:1,y:1,", "http://x:1,http://y:1"},
		{"$ENDPOINTS=,x:1,,y:1", "http://x:1,http://y:1"},
		{"--endpoints ,", `error: --endpoints "": use client URLs`},
		{"--endpoints=", `error: --endpoints "": use client URLs`},
		{"$ENDPOINTS=x", `error: ETCDCTL_ENDPOINTS "x": use client URLs`},
		{foreign + "$ENDPOINTS=x:1", "https://x:1 ca cert key unverified u(p)"},
		{foreign + "--endpoints x:1 --cacert= --insecure-skip-tls-verify=false", "https://x:1 cert key u(p)"},
		{"--cert cert", "error: --cert and --key must be used together"},

		{"-f prod", prodAll},
		{"INV=prod", prodAll},
		{"INV=other -f prod", prodAll},
		{foreign + "$ENDPOINTS=x:1 -f other", "http://c:1"},
		{foreign + "INV=other", "http://c:1"},
		{"-f prod --cacert mine", prodURLs + " mine /prod-cert /prod-key root(/prod-password)"},
		{"-f lax", "https://c:1 unverified"},
		{"-f lax --cacert mine", "https://c:1 mine"},
		{"-f prod --endpoints b:1", "https://b:1" + prodTLS + " root(/prod-password)"},
		{"INV=prod $ENDPOINTS=https://a:1", "https://a:1" + prodTLS + " root(/prod-password)"},
		{"INV=prod --endpoints x:1", "http://x:1"},
		{"INV=absent --endpoints x:1", "http://x:1"},
		{"-f prod --endpoints a:1,x:1", `error: --endpoints has "x:1", which is not a member`},
		{"-f prod --endpoints http://a:1", `error: --endpoints has "http://a:1", which is not a member`},
		{"INV=prod $ENDPOINTS=x:1", `error: ETCDCTL_ENDPOINTS has "x:1", which is not a member`},
		{"INV=absent", "error: THESEUS_INVENTORY: read the inventory"},
		{"INV=prod --inventory=", "error: -f is empty"},
	})
}

func TestResolve_login(t *testing.T) {
	checkResolve(t, func(*Flags) {}, [][2]string{
		{"--user u:p:q", local + " u(p:q)"},
		{"--user u --password p", local + " u(p)"},
		{"--user u:v --password-file file", local + " u:v(file)"},
		{"$PASSWORD=p --user u", local + " u(p)"},
		{"$PASSWORD=other --user u:p", local + " u(p)"},
		{"$USER=u:v $PASSWORD=p", local + " u:v(p)"},
		{"$USER=u $PASSWORD_FILE=file", local + " u(file)"},
		{"$USER=u:old --password p", local + " u(p)"},
		{"$USER=u", local},
		{"$USER=u:p --user=", local},
		{"--user u", "error: --user u has no password"},
		{"--user :p", "error: --user has no name"},
		{"--password p", "error: a password needs a user"},
		{"--user u --password p --password-file file", "error: --password and --password-file cannot"},

		{"-f prod --user root", prodAll},
		{"-f prod --password p", prodURLs + prodTLS + " root(p)"},
		{"-f prod --user u:p", prodURLs + prodTLS + " u(p)"},
		{"-f upgraded --cert cert --key key --password-file file", "https://c:1 cert key root(file)"},
		{"-f upgraded --cert cert --key key", "error: the password of root is kept only during an upgrade: add --password-file"},
		{"$PASSWORD=p -f prod --user u", "error: --user u has no password"},
	})
}

func TestFlagsOverrideTheInventoryItself(t *testing.T) {
	f, _ := parseLine(t, "-f upgraded --cacert ca --cert cert --key key --user u:p --ssh-key /new", func(cmd *cobra.Command) *Flags {
		f := Add(cmd)
		f.DeclareSSH()
		return f
	})
	c, err := f.Resolve()
	if err == nil {
		c, err = f.Reload(c)
	}
	if err != nil {
		t.Fatal(err)
	}
	check(t, describe(c.Inventory.Connection(), nil)+" "+c.Inventory.Members[0].Host.SSHKey, "https://c:1 ca cert key u(p) /new")
}

func TestResolve_anonymous(t *testing.T) {
	checkResolve(t, func(f *Flags) { f.Anonymous = true }, [][2]string{
		{"-f prod", prodURLs + prodTLS},
		{"$USER=u:p", local},
		{"--user u:p", local + " u(p)"},
	})
}

func TestResolve_noDefault(t *testing.T) {
	checkResolve(t, func(f *Flags) { f.NoDefault = true }, [][2]string{
		{"", "error: --endpoints is required"},
		{"$ENDPOINTS=x:1 --endpoints=", "error: --endpoints is required"},
		{"--endpoints unix://x,y:1 --cacert ca", "unix://x,y:1 ca"},
		{foreign + "$ENDPOINTS=x:1", "https://x:1 ca cert key unverified u(p)"},
		{foreign + "--endpoints https://x:1", "https://x:1 ca cert key unverified u(p)"},
		{foreign + "$ENDPOINTS=y:1 --endpoints https://x:1", "https://x:1"},
		{foreign + "--endpoints https://x:1 --cacert mine", "https://x:1 mine"},
		{"$CERT=cert --endpoints https://x:1", "https://x:1"},
		{"$PASSWORD=p --endpoints https://x:1 --cacert mine --user u", "https://x:1 mine u(p)"},
	})
}

func TestSuggestNearby(t *testing.T) {
	for _, line := range []string{"", "-f other", "INV=other", "--endpoints x:1", "$ENDPOINTS=x:1"} {
		f, _ := parseLine(t, line, Add)
		if err := os.Symlink("other", DefaultInventory); err != nil {
			t.Fatal(err)
		}
		f.NoDefault = true
		_, err := f.Resolve()
		if err == nil {
			err = f.SuggestNearby(os.ErrDeadlineExceeded)
		}
		if strings.HasSuffix(err.Error(), "pass -f upgrade.yaml") != (line == "") {
			t.Errorf("%q: %v", line, err)
		}
	}
}

func TestLoadInventory(t *testing.T) {
	for _, c := range []struct {
		line, want string
		hasDefault bool // the directory has upgrade.yaml
	}{
		{"", "http://c:1", true},
		{foreign + "$ENDPOINTS=x:1 INV=other", "http://c:1", false},
		{"INV=prod -f other --user u:p --cacert ca", "http://c:1 ca u(p)", true},
		{"INV=other", "http://c:1", true},
		{"INV=prod", "error: THESEUS_INVENTORY is prod, but this directory has its own upgrade.yaml", true},
		{"-f prod", "error: inventory prod: members[0].host", false},
	} {
		t.Run(c.line, func(t *testing.T) {
			f, _ := parseLine(t, c.line, AddWithoutEndpoints)
			if c.hasDefault {
				if err := os.Symlink("other", DefaultInventory); err != nil {
					t.Fatal(err)
				}
			}
			var o connect.Options
			inv, _, err := f.LoadInventory()
			if err == nil {
				o, err = inv.Connection(), inv.Validate()
			}
			check(t, describe(o, err), c.want)
		})
	}
}

// TestResolve_passwordPipe checks that a password from a pipe serves more than one client.
func TestResolve_passwordPipe(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()
	_, _ = w.WriteString("p\n")
	_ = w.Close()
	f, _ := parseLine(t, "--user u --password-file "+filepath.Join("/dev/fd", fmt.Sprint(r.Fd())), Add)
	c, err := f.Resolve()
	check(t, describe(c.Options, err), local+" u(p)")
}

func TestHelpShowsNoPassword(t *testing.T) {
	_, cmd := parseLine(t, "$USER=u:hunter2 $PASSWORD=hunter2 --user u:hunter2 --password hunter2", Add)
	if page := help.Text(cmd); strings.Contains(page, "hunter2") || !strings.Contains(page, "--password-file") {
		t.Errorf("the help page is\n%s", page)
	}
}

func TestMissingInventoryNamesTheCreatedOne(t *testing.T) {
	t.Chdir(t.TempDir())
	_, missing := inventory.Load(DefaultInventory)
	if err := suggestCreated(DefaultInventory, missing); !strings.Contains(err.Error(), "upgrade init") {
		t.Errorf("without a cluster: %v", err)
	}
	if err := errors.Join(os.Mkdir("local", 0o700), os.WriteFile("local/cluster.yaml", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := suggestCreated(DefaultInventory, missing); !strings.Contains(err.Error(), "pass -f local/cluster.yaml") {
		t.Errorf("beside a cluster: %v", err)
	}
}

func TestStatusKeepsTheInventoryForAdvice(t *testing.T) {
	f, _ := parseLine(t, "-f other", Add)
	if r, err := (&Status{Flags: f}).Reach(); err != nil || r.Inventory != "other" {
		t.Errorf("%q, %v", r.Inventory, err)
	}
}
