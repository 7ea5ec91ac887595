package host

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/executor"
	"theseus/internal/hostshell"
)

// need is a program or file that a member uses inside its container, and that no mount provides.
// The new image must contain it, or the member fails only after the swap.
type need struct {
	path    string
	by      string // what uses it, such as "its livenessProbe"
	instead string // what to write in its place
}

// What to write in place of something that needs a shell or another missing program.
const (
	insteadOfCommand     = "start etcd directly, as in command: [etcd, --name=NAME, ...], and take varying values from ETCD_* variables"
	insteadOfProbe       = "use httpGet with path /health on a port of --listen-metrics-urls, or exec: {command: [etcdctl, endpoint, health]}"
	insteadOfHook        = "remove the hook, or let it run etcdctl directly"
	insteadOfHealthCheck = `use the exec form, as in test: ["CMD", "etcdctl", "endpoint", "health"], or remove the health check`
)

// trial returns a harmless command that the runtime refuses as not found if the image lacks n.
// For a file that is there but is no program, it refuses with another error.
func (n need) trial() []string {
	if executor.IsShell(n.path) {
		return []string{n.path, "-c", "exit 0"}
	}
	return []string{n.path, "--version"}
}

// missingBy reports whether the message of a failed trial says that n is not in the image.
func (n need) missingBy(message string) bool {
	lower := strings.ToLower(message)
	return strings.Contains(message, n.path) && (strings.Contains(lower, "not found") || strings.Contains(lower, "no such file"))
}

// refusal is the error for an image that lacks n.
func (n need) refusal(image string) error {
	what := n.path
	if executor.IsShell(n.path) {
		what = "shell (" + n.path + ")"
	}
	return fmt.Errorf("%s has no %s, which %s needs: %s; or build an image that has it", image, what, n.by, n.instead)
}

// needs collects what one container needs.
type needs struct {
	mounted     func(file string) bool
	interpreter func(file string) string // of a mounted script, or "" if unknown; may be nil
	all         []need
}

func (s *needs) add(n need) {
	if !slices.ContainsFunc(s.all, func(have need) bool { return have.path == n.path }) {
		s.all = append(s.all, n)
	}
}

// command adds the program of argv, or its interpreter if it is a mounted script.
func (s *needs) command(argv []string, by, instead string) {
	if len(argv) == 0 {
		return
	}
	program := argv[0]
	if s.mounted(program) {
		if program = ""; s.interpreter != nil {
			program = s.interpreter(argv[0])
		}
		if program == "" && strings.HasSuffix(argv[0], ".sh") {
			program = "/bin/sh"
		}
	}
	if program != "" {
		s.add(need{program, by, instead})
	}
	s.script(argv, by)
}

// script adds the file of a command such as "sh /start.sh".
func (s *needs) script(argv []string, by string) {
	if i := executor.ShellAt(argv); i >= 0 && i+1 < len(argv) {
		s.file(argv[i+1], by)
	}
}

func (s *needs) file(name, by string) {
	const ofKubelet = "/var/run/secrets/"
	if path.IsAbs(name) && !strings.Contains(name, "$(") && !strings.HasPrefix(name, ofKubelet) && !s.mounted(name) {
		s.add(need{name, by, "copy the file out of the container, and mount it"})
	}
}

// settings adds the files that the member reads at its start, such as a certificate that was
// built into the old image or copied into the container.
func (s *needs) settings(st State) {
	if name := executor.ConfigFile(st.Args, st.Env); name != "" {
		s.file(name, "--config-file")
		type files struct {
			Cert string `yaml:"cert-file"`
			Key  string `yaml:"key-file"`
			CA   string `yaml:"trusted-ca-file"`
		}
		var c struct {
			Client files `yaml:"client-transport-security"`
			Peer   files `yaml:"peer-transport-security"`
		}
		_ = yaml.Unmarshal([]byte(st.File), &c) // the member's settings are reviewed elsewhere
		for _, f := range []string{c.Client.Cert, c.Client.Key, c.Client.CA, c.Peer.Cert, c.Peer.Key, c.Peer.CA} {
			s.file(f, name)
		}
		return
	}
	for _, flag := range strings.Fields(`cert-file key-file trusted-ca-file client-cert-file client-key-file client-crl-file
		peer-cert-file peer-key-file peer-trusted-ca-file peer-client-cert-file peer-client-key-file peer-crl-file`) {
		s.file(executor.Setting(st.Args, st.Env, flag, "ETCD_"+strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))), "--"+flag)
	}
}

// interpreter returns the program in the "#!" line of a file on the host, or "" if it has none.
func (s *shell) interpreter(ctx context.Context, file string) string {
	out, err := s.Script(ctx, `[ -f "$1" ] && head -c 256 "$1"`, file)
	line, _, _ := strings.Cut(out, "\n")
	if rest, ok := strings.CutPrefix(line, "#!"); ok && err == nil {
		program, _, _ := strings.Cut(strings.TrimSpace(rest), " ")
		return program
	}
	return ""
}

// versionCommand returns a command that prints the version of the member that argv starts, and
// starts it in the same way. Of a shell's script it runs only the member's program.
func versionCommand(argv []string) []string {
	i := executor.ShellAt(argv)
	if i < 0 {
		return append(slices.Clone(programWords(argv)), "--version")
	}
	program := "etcd"
	for _, script := range argv[i+1:] {
		file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
		if err != nil {
			continue
		}
		syntax.Walk(file, func(n syntax.Node) bool {
			if call, ok := n.(*syntax.CallExpr); ok && len(call.Args) > 0 {
				name := executor.Constant(call.Args[0])
				if name == "exec" && len(call.Args) > 1 {
					name = executor.Constant(call.Args[1])
				}
				if executor.MemberName().MatchString(path.Base(name)) && path.Ext(name) != ".sh" {
					program = name
				}
			}
			return true
		})
	}
	return slices.Concat(argv[:i+1], []string{"-c", hostshell.Quote(program) + " --version"})
}

// noShell returns the refusal of an image if message, from a failed versionCommand of argv, says
// that the image lacks the shell. Otherwise it returns nil.
func noShell(argv []string, image, message string) error {
	i := executor.ShellAt(argv)
	if i < 0 {
		return nil
	}
	// A shell that is there reports a missing program as "sh: 1: etcd: not found", without quotes.
	quoted := strings.Contains(message, argv[i]+`"`) || strings.Contains(message, argv[i]+`\"`) || strings.Contains(message, argv[i]+"`")
	if n := (need{argv[i], "the member's command", insteadOfCommand}); quoted && n.missingBy(message) {
		return n.refusal(image)
	}
	return nil
}
