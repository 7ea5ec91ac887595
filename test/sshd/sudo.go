package sshd

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"theseus/test/cluster"
)

const (
	// SudoPassword is the password of the user admin.
	SudoPassword = `sesame '$x" \n%s`
	// SudoWithPassword is the usual rule for an administrator.
	SudoWithPassword = "admin ALL=(ALL) ALL"

	sudoHash = "$5$test$IAzQgAidQmuynM7znHxbj8eJyfwvVEzNnbdKy4gWoEA"
)

// asAdmin runs the client's command as admin, with the server's directory etc in the place of /etc.
const asAdmin = `mkdir -p etc/alternatives && mount --bind /etc/alternatives etc/alternatives
mount --rbind etc /etc && mount -t tmpfs run /run && cd / &&
exec setpriv --reuid 4321 --regid 4321 --clear-groups sh -c "$SSH_ORIGINAL_COMMAND"
`

// StartWithSudo starts a server whose sessions run as the user admin, to whom the real sudo applies rules. The user
// and the rules exist only in the sessions' mount namespaces. sudo logs to Dir/sudo.log.
func StartWithSudo(t *testing.T, rules string) *Server {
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
			"login":      asAdmin,
			"etc/hosts":  "127.0.0.1 localhost " + name + "\n",
			"etc/passwd": "root:*:0:0::/:/bin/sh\nadmin:" + sudoHash + ":4321:4321::/:/bin/sh\n",
			"etc/group":  "root:*:0:\nadmin:*:4321:\n",
			"etc/pam.d/sudo": "auth required pam_unix.so nodelay\n" +
				"account required pam_permit.so\nsession required pam_permit.so\n",
			"etc/nsswitch.conf": "hosts: files\n",
		} {
			must(t, os.WriteFile(filepath.Join(s.Dir, file), []byte(text), 0o644))
		}
		s.SetSudoers(t, rules)
		return "ForceCommand cd " + s.Dir + " && exec unshare -m sh login\n"
	})
}

// SetSudoers replaces the rules of [StartWithSudo].
func (s *Server) SetSudoers(t *testing.T, rules string) {
	t.Helper()
	defaults := "Defaults !lecture, !syslog, !mail_no_user, loglinelen=0, logfile=" + s.Dir + "/sudo.log\n"
	writeTest(t, filepath.Join(s.Dir, "etc", "sudoers"), defaults+rules+"\n")
}
