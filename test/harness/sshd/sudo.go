package sshd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

const (
	// SudoPassword is the password of the user admin.
	SudoPassword = `sesame '$x" \n%s`
	// SudoWithPassword is the usual rule for an administrator.
	SudoWithPassword = "admin ALL=(ALL) ALL"

	sudoHash = "$5$test$IAzQgAidQmuynM7znHxbj8eJyfwvVEzNnbdKy4gWoEA"
)

// Codes are admin's one-time codes, in order. They are the test values of RFC 4226.
var Codes = []string{"755224", "287082", "359152"}

const (
	codeSecret = "3132333435363738393031323334353637383930"
	pamRules   = "auth required pam_unix.so nodelay\naccount required pam_permit.so\nsession required pam_permit.so\n"
)

// ownEtc puts the server's directory etc in the place of /etc. A command follows it.
const ownEtc = `mkdir -p etc/alternatives && mount --bind /etc/alternatives etc/alternatives
mount --rbind etc /etc && mount -t tmpfs run /run && cd / && `

// asAdmin runs the client's command as admin.
const asAdmin = ownEtc + `
exec setpriv --reuid 4321 --regid 4321 --clear-groups sh -c "$SSH_ORIGINAL_COMMAND"
`

// StartWithSudo starts a server whose sessions run as the user admin, to whom the real sudo applies rules. The user
// and the rules exist only in the sessions' mount namespaces. sudo logs to Dir/sudo.log.
func StartWithSudo(t *testing.T, rules string) *Server {
	t.Helper()
	return startWithAdmin(t, rules, func(s *Server) string {
		return "ForceCommand cd " + s.Dir + " && exec unshare -m sh login\n"
	})
}

// StartWithPassword is [StartWithSudo] for a server at which admin logs in through PAM, with [SudoPassword] and no
// key. config has further lines for sshd.
func StartWithPassword(t *testing.T, rules, config string) *Server {
	t.Helper()
	return startWithAdmin(t, rules, func(s *Server) string {
		s.Target = "admin" + s.Target[strings.Index(s.Target, "@"):]
		script := `cd "$0" || exit; ` + ownEtc + `mkdir -m 755 /run/sshd && exec "$@"`
		s.launcher = []string{"unshare", "-m", "sh", "-c", script, s.Dir}
		return config + "\nUsePAM yes\nPubkeyAuthentication no\n"
	})
}

// RequireCode makes sudo or sshd ask for the next of [Codes] after the password.
func (s *Server) RequireCode(t *testing.T, service string) {
	t.Helper()
	if found, _ := filepath.Glob("/lib/*/security/pam_oath.so"); len(found) == 0 {
		cluster.Missing(t, "no pam_oath: apt-get install libpam-oath")
	}
	writeTest(t, filepath.Join(s.Dir, "etc", "codes"), "HOTP admin - "+codeSecret+"\n")
	rules := pamRules + "auth required pam_oath.so usersfile=/etc/codes window=5\n"
	writeTest(t, filepath.Join(s.Dir, "etc", "pam.d", service), rules)
}

func startWithAdmin(t *testing.T, rules string, config func(*Server) string) *Server {
	t.Helper()
	if _, err := exec.LookPath("sudo"); err != nil {
		cluster.Missing(t, "no sudo: apt-get install sudo")
	}
	if exec.Command("unshare", "-m", "true").Run() != nil {
		cluster.Missing(t, "a mount namespace needs root")
	}
	name, err := os.Hostname()
	must(t, err)
	return Start(t, func(s *Server) string {
		must(t, os.MkdirAll(filepath.Join(s.Dir, "etc", "pam.d"), 0o755))
		for file, text := range map[string]string{
			"login":     asAdmin,
			"etc/hosts": "127.0.0.1 localhost " + name + "\n",
			"etc/passwd": "root:*:0:0::/:/bin/sh\nsshd:*:22:22::/:\n" +
				"admin:" + sudoHash + ":4321:4321::/:/bin/sh\n",
			"etc/group":         "root:*:0:\nadmin:*:4321:\n",
			"etc/pam.d/sudo":    pamRules,
			"etc/pam.d/sshd":    pamRules,
			"etc/nsswitch.conf": "hosts: files\n",
		} {
			must(t, os.WriteFile(filepath.Join(s.Dir, file), []byte(text), 0o644))
		}
		s.SetSudoers(t, rules)
		return config(s)
	})
}

// SetSudoers replaces the rules of [StartWithSudo].
func (s *Server) SetSudoers(t *testing.T, rules string) {
	t.Helper()
	defaults := "Defaults !lecture, !syslog, !mail_no_user, loglinelen=0, logfile=" + s.Dir + "/sudo.log\n"
	writeTest(t, filepath.Join(s.Dir, "etc", "sudoers"), defaults+rules+"\n")
}
