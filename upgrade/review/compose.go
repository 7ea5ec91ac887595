package review

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/finding"
	"theseus/internal/lazy"
)

// composeOld says that a document is a compose file of the first form, without "services".
func composeOld(top node) bool {
	for _, v := range top.pairs() {
		if v.at("image").text() == "" || !v.is("command") && !v.is("ports") && !v.is("volumes") {
			return false
		}
	}
	return top.shape() == yaml.MappingNode && len(top.Content) > 0
}

// substitution is what compose fills in: $NAME, ${NAME}, ${NAME:-default}, and $$ for one.
var substitution = lazy.Regexp(`\$\$|\$\{(\w+)(:?[-?+])?([^}]*)\}|\$(\w+)`)

// interpolate fills in every text of a tree from an environment; the rest becomes holes.
func (s *sheet) interpolate(n *yaml.Node, env map[string]string) {
	if n.Kind == yaml.ScalarNode && strings.Contains(n.Value, "$") {
		n.Value = substitution().ReplaceAllStringFunc(n.Value, func(m string) string {
			parts := substitution().FindStringSubmatch(m)
			v, ok := env[parts[1]+parts[4]]
			switch {
			case m == "$$":
				return "$"
			case ok && v != "":
				return v
			case strings.HasSuffix(parts[2], "-"):
				return parts[3]
			}
			return s.hole(m)
		})
	}
	for _, c := range n.Content {
		s.interpolate(c, env)
	}
}

// compose reviews the services of a compose file or a swarm's stack.
func (s *sheet) compose(top node) {
	env := map[string]string{}
	for _, p := range s.find(".env") {
		p.read = true
		for _, a := range s.assignments(p) {
			env[a.name] = a.value
		}
	}
	s.interpolate(top.Node, env)
	services := top.at("services")
	if services.Node == nil {
		services = top
	}
	for key, c := range services.pairs() {
		if c.shape() == yaml.MappingNode {
			s.composed(key.Line, c, top.at("volumes"))
		}
	}
}

func (s *sheet) composed(line int, c, named node) {
	l := &launch{line: line, image: c.at("image").text(), imageLine: c.at("image").line(), container: true, home: c.at("working_dir").text()}
	ws := append(s.commandWords(c.at("entrypoint")), s.commandWords(c.at("command"))...)
	if !s.concerns(l.image, ws) && !setsEtcdVariables(c.at("environment")) {
		return
	}
	for _, v := range c.at("volumes").list() {
		if v.shape() == yaml.MappingNode {
			l.mounts = append(l.mounts, mount{host: v.at("source").text(), inside: v.at("target").text(), line: v.line(), ephemeral: v.at("type").text() == "tmpfs"})
		} else {
			l.mounts = append(l.mounts, volume(v.text(), v.line()))
		}
	}
	for i, m := range l.mounts {
		l.mounts[i].ephemeral = m.ephemeral || named.at(m.host, "driver_opts", "type").text() == "tmpfs"
	}
	for _, w := range c.at("tmpfs").words() {
		l.mounts = append(l.mounts, tmpfs(w.text, w.line))
	}
	if other := c.any("volumes_from", "extends"); other.Node != nil {
		l.mounts = append(l.mounts, mount{inside: s.hole("the volumes of another service"), line: other.line()})
	}
	if r := c.any("restart"); r.text() == "always" || r.text() == "unless-stopped" {
		l.restart = r.line()
	}
	if k := c.at("stop_signal"); strings.Contains(k.text(), "KILL") {
		s.add(finding.KillHard, k.line(), "", "")
	}
	vars := map[string]string{}
	for _, f := range c.at("env_file").words() {
		for _, a := range s.envFrom(l, f.text, f.line) {
			vars[a.name] = a.value
		}
	}
	set := func(name, value string, line int) {
		vars[name] = value
		l.env(name, value, line)
	}
	for _, e := range c.at("environment").list() {
		k, v, _ := strings.Cut(e.text(), "=")
		set(k, v, e.line())
	}
	for key, value := range c.at("environment").pairs() {
		set(key.Value, value.text(), key.Line)
	}
	started := s.start(l, ws, vars)
	if update := c.at("deploy", "update_config"); started != nil && update.Node != nil {
		if o := update.at("order"); o.text() == "start-first" {
			s.add(finding.Parallel, o.line(), "the new container starts before the old one stops, so two members use one data directory", "set order: stop-first")
		}
		if p := update.at("parallelism"); p.Node != nil && p.text() != "1" && p.word().known() {
			s.add(finding.Parallel, p.line(), "", "set parallelism: 1")
		}
	}
}

// setsEtcdVariables reports whether an environment has a variable that only an etcd server reads.
func setsEtcdVariables(env node) bool {
	l := &launch{}
	for _, e := range env.list() {
		name, value, _ := strings.Cut(e.text(), "=")
		l.env(name, value, 0)
	}
	for name, value := range env.pairs() {
		l.env(name.Value, value.text(), 0)
	}
	return l.own()
}

// commandWords are those of a command that is a list, or one line for a shell to split.
func (s *sheet) commandWords(c node) []word {
	if c.text() == "" {
		return c.words()
	}
	sh, err := s.parse(strings.ReplaceAll(c.text(), "$", `\$`), c.word().line-1, nil)
	if err != nil || len(sh.commands) == 0 {
		s.add(finding.NotUnderstood, c.line(), "this command could not be parsed", "")
		return nil
	}
	return slices.Clone(sh.commands[0].words)
}
