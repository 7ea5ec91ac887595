package review

import (
	"strings"

	"go.yaml.in/yaml/v3"

	"theseus/internal/finding"
)

// mostNodes bounds what is looked at of one tree: aliases may make it endless.
const mostNodes = 100_000

// anyTree reads a document of a form that is not known: tasks of a cluster or a pipeline, a
// template of a cloud. The containers, commands and files in it are the same everywhere.
func (s *sheet) anyTree(top node) {
	t := &tree{program: &program{script: s.script(&launch{script: true}, nil), seen: map[int]bool{}}, left: mostNodes}
	t.walk(top, 0)
	t.judgeAll()
	s.add(finding.NotUnderstood, top.line(), "unknown document type: only its containers, commands and files were analyzed", "")
	for line, end := top.line(), top.end(); line <= end; line++ {
		if !t.seen[line] {
			s.skipped(line, line+1)
		}
	}
}

type tree struct {
	*program
	left int
}

func (t *tree) walk(n node, depth int) {
	if t.left--; n.Node == nil || t.left < 0 || depth > 4*deepest {
		return
	}
	if t.container(n) {
		t.saw(n)
		return
	}
	if ws := n.words(); n.Kind == yaml.SequenceNode && len(ws) > 1 && isCommand(texts(ws)) {
		t.takeWords(command{line: ws[0].line, around: t.around}, ws, 0)
		t.saw(n)
		return
	}
	for _, item := range n.list() {
		t.walk(item, depth+1)
	}
	for _, v := range n.pairs() {
		t.walk(v, depth+1)
	}
	if text := n.text(); text != "" && t.quote(text, n.word()) {
		t.saw(n)
	}
}

func texts(ws []word) string {
	all := make([]string, len(ws))
	for i, w := range ws {
		all[i] = w.text
	}
	return strings.Join(all, " ")
}

func (t *tree) saw(n node) {
	for line, end := n.line(), min(n.end(), len(t.sheet.lines)); line <= end; line++ {
		t.seen[line] = true
	}
}

// container reads a mapping that says what a container runs, whatever engine it is for.
func (t *tree) container(n node) bool {
	image := n.any("image", "Image")
	if image.text() == "" {
		return false
	}
	var ws []word
	for _, key := range []string{"entryPoint", "entrypoint", "command", "cmd", "args"} {
		ws = append(ws, t.commandWords(n.at(key))...)
	}
	l := &launch{line: n.line(), image: image.text(), imageLine: image.line(), container: true}
	for _, key := range []string{"mountPoints", "volumeMounts", "volumes", "mounts"} {
		for _, m := range n.at(key).list() {
			if inside := m.any("containerPath", "mountPath", "target", "destination"); inside.text() != "" {
				l.mounts = append(l.mounts, mount{inside: inside.text(), line: m.line()})
			} else if m.text() != "" {
				l.mounts = append(l.mounts, volume(m.text(), m.line()))
			}
		}
	}
	for _, key := range []string{"environment", "env"} {
		for _, e := range n.at(key).list() {
			name, value, _ := strings.Cut(e.text(), "=")
			if e.shape() == yaml.MappingNode {
				name, value = e.at("name").text(), e.at("value").text()
			}
			l.env(name, value, e.line())
		}
		for k, v := range n.at(key).pairs() {
			l.env(k.Value, v.text(), k.Line)
		}
	}
	return t.start(l, ws, nil) != nil
}
