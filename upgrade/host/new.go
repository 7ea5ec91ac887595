package host

import (
	"fmt"
	"slices"
	"strings"
)

// kinds are the ways to run a member; each file that builds one is named after it.
var kinds = map[string]func(Spec) (Executor, error){
	"process":     newProcess,
	"docker":      newDocker,
	"nerdctl":     newNerdctl,
	"systemd":     newSystemd,
	"openrc":      newOpenRC,
	"runit":       newRunit,
	"s6":          newS6,
	"staticpod":   newStaticPod,
	"statefulset": newStatefulSet,
}

// Kinds names them for people.
const Kinds = "process, systemd, openrc, runit, s6, docker, nerdctl, staticpod or statefulset"

// ofImages are the kinds whose members run images: no package of a host is theirs.
const ofImages = "docker nerdctl staticpod statefulset"

// New returns the executor for spec. It connects to nothing yet: a host that cannot be
// reached is an error of the first method that needs it.
func New(spec Spec) (Executor, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	return kinds[spec.Kind](spec)
}

// field is one field of Spec by its name in the inventory, and the kinds that have it.
type field struct {
	name  string
	set   bool
	kinds string
	needs string // the kinds that cannot do without
}

// Validate names the first field that the kind lacks, or has no use for: a field that
// would be passed over in silence is a member that is not run as it was written.
func (s *Spec) Validate() error {
	if kinds[s.Kind] == nil {
		return fmt.Errorf("host.kind: %q: use "+Kinds, s.Kind)
	}
	const (
		services = "openrc runit s6"
		remote   = "systemd " + services + " docker nerdctl staticpod"
	)
	fields := []field{
		{"ssh", s.SSH != "", remote, ""},
		{"sshKey", s.SSHKey != "", remote, ""},
		{"unit", s.Unit != "", "systemd", "systemd"},
		{"service", s.Service != "", services, services},
		{"container", s.Container != "", "docker nerdctl", "docker nerdctl"},
		{"socket", s.Socket != "", "docker nerdctl", ""},
		{"manifest", s.Manifest != "", "staticpod", "staticpod"},
		{"pidFile", s.PIDFile != "", "process", "process"},
		{"command", len(s.Command) > 0, "process", "process"},
		{"env", len(s.Env) > 0, "process", ""},
		{"dir", s.Dir != "", "process", ""},
		{"log", s.Log != "", "process " + services, ""},
		{"sudo", s.Sudo, remote, ""},
		{"crictl", len(s.Crictl) > 0, "staticpod", ""},
		{"tryImage", len(s.TryImage) > 0, "staticpod", ""},
		{"namespace", s.Namespace != "", "statefulset nerdctl", "statefulset"},
		{"pod", s.Pod != "", "statefulset", "statefulset"},
		{"kubectl", len(s.Kubectl) > 0, "statefulset", ""},
		{"paused", s.Paused, "statefulset", ""},
	}
	for _, f := range fields {
		if !f.set && slices.Contains(strings.Fields(f.needs), s.Kind) {
			return fmt.Errorf("host.%s: is missing: kind %s requires it", f.name, s.Kind)
		}
	}
	for _, f := range fields {
		if f.set && !slices.Contains(strings.Fields(f.kinds), s.Kind) {
			return fmt.Errorf("host.%s: does not apply to kind %s: remove it, or change the kind to %s", f.name, s.Kind, oneOf(f.kinds))
		}
	}
	if s.SSHKey != "" && s.SSH == "" {
		return fmt.Errorf("host.sshKey: requires host.ssh: set host.ssh to the host to log in to")
	}
	return nil
}

// oneOf lists words for people: a, b or c.
func oneOf(words string) string {
	all := strings.Fields(words)
	last := len(all) - 1
	return strings.Join(append(all[:max(0, last-1):max(0, last-1)], strings.Join(all[max(0, last-1):], " or ")), ", ")
}
