package kube

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	shipped "theseus/internal/cli/image"
	"theseus/internal/ops/executor"
	"theseus/internal/textfile"
)

// podManifest is what is read of a static pod's manifest.
type podManifest struct {
	pod       string // metadata.name
	namespace string
	container string
	image     string
	setsUser  bool   // it has a runAsUser
	user      *int64 // that runAsUser
	workDir   string // empty if the image decides
	command   []string
	args      []string
	env       map[string]string // without the variables that have a valueFrom
	mounts    []podMount
	at        *yaml.Node // the image's scalar
}

// podMount is a folder of the host in the container.
type podMount struct{ host, container string }

// errManifest is a manifest that is none.
var errManifest = errors.New("it is not a manifest of a single pod that runs a member")

// podDocument is the part of a manifest's YAML that is decoded.
type podDocument struct {
	Kind     string
	Metadata struct{ Name, Namespace string }
	Spec     struct {
		Security   securityDocument `yaml:"securityContext"`
		Containers []containerDocument
		Volumes    []struct {
			Name     string
			HostPath struct{ Path string } `yaml:"hostPath"`
		}
	}
}

type containerDocument struct {
	Security      securityDocument `yaml:"securityContext"`
	Name, Image   string
	WorkingDir    string `yaml:"workingDir"`
	Command, Args []string
	Env           []struct {
		Name, Value string
		ValueFrom   *struct{} `yaml:"valueFrom"`
	}
	VolumeMounts []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
		SubPath   string `yaml:"subPath"`
	} `yaml:"volumeMounts"`
}

type securityDocument struct {
	User *int64 `yaml:"runAsUser"`
}

// parseManifest reads a pod with a member: the container that is called etcd, or the
// only one there is.
func parseManifest(text []byte) (*podManifest, error) {
	var pod podDocument
	var tree yaml.Node
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	if err := decoder.Decode(&tree); err != nil {
		return nil, fmt.Errorf("%w: %w", errManifest, err)
	}
	if err := textfile.KnownFields(&tree, &pod); err != nil {
		return nil, fmt.Errorf("%w: %w", errManifest, textfile.YAMLError(text, err))
	}
	at := 0
	if len(pod.Spec.Containers) != 1 {
		names := make([]string, len(pod.Spec.Containers))
		for i, c := range pod.Spec.Containers {
			names[i] = c.Name
		}
		at = slices.Index(names, "etcd")
	}
	if pod.Kind != "Pod" || pod.Metadata.Name == "" || at < 0 || len(pod.Spec.Containers) == 0 {
		return nil, errManifest
	}
	c := pod.Spec.Containers[at]
	m := &podManifest{pod: pod.Metadata.Name, namespace: pod.Metadata.Namespace, container: c.Name, image: c.Image, workDir: c.WorkingDir, command: c.Command, args: c.Args, env: map[string]string{}}
	m.setsUser = c.Security.User != nil || pod.Spec.Security.User != nil
	m.user = cmp.Or(c.Security.User, pod.Spec.Security.User)
	for _, e := range c.Env {
		if e.ValueFrom != nil {
			delete(m.env, e.Name)
			continue
		}
		m.env[e.Name] = filled(e.Value, m.env)
	}
	hostPaths := map[string]string{}
	for _, v := range pod.Spec.Volumes {
		hostPaths[v.Name] = v.HostPath.Path
	}
	for _, v := range c.VolumeMounts {
		if hostPath := hostPaths[v.Name]; hostPath != "" {
			m.mounts = append(m.mounts, podMount{path.Join(hostPath, v.SubPath), v.MountPath})
		}
	}
	if containers := child(child(tree.Content[0], "spec"), "containers"); containers != nil && containers.Kind == yaml.SequenceNode {
		m.at = child(containers.Content[at], "image")
	}
	if m.at == nil || m.at.Kind != yaml.ScalarNode || m.at.Anchor != "" || m.image == "" {
		return nil, fmt.Errorf("the image of container %s is not a plain YAML value: write the image name literally", c.Name)
	}
	return m, nil
}

// child returns the value of key in a mapping.
func child(n *yaml.Node, key string) *yaml.Node {
	if n == nil || n.Kind != yaml.MappingNode {
		return nil
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}

// withImage returns text with the member's image changed and every other byte as it
// was: the scalar is found where the parser saw it, and the result is read once more.
func withImage(text []byte, image string) ([]byte, error) {
	m, err := parseManifest(text)
	if err != nil {
		return nil, err
	}
	if image == "" || strings.ContainsAny(image, " \t\r\n'\"#{}[],&*!|>%`") {
		return nil, fmt.Errorf("image %q: use a name that the kubelet can pull", image)
	}
	written := m.at.Value
	switch m.at.Style &^ yaml.TaggedStyle {
	case yaml.DoubleQuotedStyle:
		written = `"` + written + `"`
	case yaml.SingleQuotedStyle:
		written = "'" + written + "'"
	}
	from := offset(text, m.at.Line, m.at.Column)
	if from < 0 || !bytes.HasPrefix(text[from:], []byte(written)) {
		return nil, fmt.Errorf("the image of container %s is not a plain YAML value: write the image name literally, on one line", m.container)
	}
	quote := written[:(len(written)-len(m.at.Value))/2]
	out := slices.Concat(text[:from], []byte(quote+image+quote), text[from+len(written):])
	again, err := parseManifest(out)
	if err != nil || again.image != image || again.pod != m.pod || !slices.Equal(again.command, m.command) || !slices.Equal(again.args, m.args) {
		return nil, fmt.Errorf("image %q cannot be written into the manifest: edit the manifest manually", image)
	}
	return out, nil
}

// offset returns where line and column, both from 1, are in text. The parser counts
// columns in characters.
func offset(text []byte, line, column int) int {
	at := 0
	for ; line > 1; line-- {
		next := bytes.IndexByte(text[at:], '\n')
		if next < 0 {
			return -1
		}
		at += next + 1
	}
	for ; column > 1; column-- {
		if at >= len(text) {
			return -1
		}
		_, size := utf8.DecodeRune(text[at:])
		at += size
	}
	return at
}

// memberArgs returns the arguments behind the member's program, and none where a shell makes them.
func (m *podManifest) memberArgs() []string {
	return kubeContainer{Command: m.command, Args: m.args}.flags(m.env)
}

// startsWithProgram reports whether args begin with the member's program. A flag's value may end in its name too.
func startsWithProgram(args []string) bool {
	return len(args) > 0 && !strings.HasPrefix(args[0], "-") && executor.MemberName().MatchString(path.Base(args[0]))
}

// resolve returns the host path of the first path, for each working directory that the
// container may have, that lies on a mount.
func (m *podManifest) resolve(in func(workDir string) string) string {
	for _, dir := range workDirs(m.workDir) {
		if p := m.hostPath(in(dir)); p != "" {
			return p
		}
	}
	return ""
}

// workDirs returns the possible working directories of a pod's container. Unless the pod sets
// one the image decides, and etcd's images use either of two.
func workDirs(set string) []string {
	if set != "" {
		return []string{set}
	}
	return []string{"/", shipped.WorkDir}
}

// hostPath returns where dir of the container is on the host, "" if it is in no mount.
func (m *podManifest) hostPath(dir string) string {
	best := podMount{}
	for _, v := range m.mounts {
		inside := dir == v.container || strings.HasPrefix(dir, strings.TrimSuffix(v.container, "/")+"/")
		if inside && len(v.container) > len(best.container) {
			best = v
		}
	}
	if best.host == "" {
		return ""
	}
	return best.host + strings.TrimPrefix(dir, strings.TrimSuffix(best.container, "/"))
}

// ManifestRuns reports whether text is the manifest of a pod that starts a member with args.
func ManifestRuns(text []byte, args []string) bool {
	m, err := parseManifest(text)
	return err == nil && slices.EqualFunc(m.memberArgs(), args, mayExpandTo)
}
