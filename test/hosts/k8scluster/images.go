package k8scluster

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// PauseImage is on every node. Its program does nothing until it is stopped.
const PauseImage = "registry.example/pause:3.10.1"

// archive is an image file in the cluster's directory. A new node imports all of them.
type archive struct {
	file  string
	names []string
}

// manifest is the entry of an image in an archive's manifest.json.
type manifest struct {
	Config           string
	RepoTags, Layers []string
}

// Image imports the image that the project ships, and returns its name. It is the one in THESEUS_DIST if that is
// set; otherwise packaging/image builds it from this tree.
func (c *Cluster) Image(t testing.TB) string {
	t.Helper()
	return c.load(t, c.packTheseus(t))[0]
}

// ImageAsEtcd is Image, but returns the name that reads as etcd's.
func (c *Cluster) ImageAsEtcd(t testing.TB) string {
	t.Helper()
	return c.load(t, c.packTheseus(t))[1]
}

// EtcdImage imports an image with a real etcd, such as "3.5", and returns its name.
func (c *Cluster) EtcdImage(t testing.TB, minor string) string {
	t.Helper()
	return c.load(t, c.packEtcd(t, minor))[0]
}

// ImportFiles imports an image with the given name, and returns that name. files maps its paths to files of this
// machine.
func (c *Cluster) ImportFiles(t testing.TB, name string, files map[string]string, entrypoint ...string) string {
	t.Helper()
	return c.load(t, c.pack(t, name, files, entrypoint...))[0]
}

// load imports an archive on every node, and returns the image's names.
func (c *Cluster) load(t testing.TB, a archive) []string {
	t.Helper()
	for _, n := range c.Nodes {
		n.Run(t, fmt.Sprintf("[ -e /run/%[1]s ] || { ctr -n k8s.io images import /shared/%[1]s; touch /run/%[1]s; }", a.file))
	}
	return a.names
}

// packControlPlane packs what kubeadm init needs, and returns the name of etcd's image.
func (c *Cluster) packControlPlane(t testing.TB, etcd string) string {
	t.Helper()
	for program, tag := range map[string]string{"pause": "3.10.1", "coredns": "v1.12.4"} {
		files := map[string]string{"/" + program: filepath.Join(c.bin(Version), program)}
		c.pack(t, "registry.example/"+program+":"+tag, files, "/"+program)
	}
	c.packKubernetes(t, Version)
	if etcd == "" {
		return c.packTheseus(t).names[1]
	}
	return c.packEtcd(t, etcd).names[0]
}

func (c *Cluster) packKubernetes(t testing.TB, version string) (all []archive) {
	t.Helper()
	for _, program := range []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
		files := map[string]string{"/usr/local/bin/" + program: filepath.Join(c.bin(version), program)}
		all = append(all, c.pack(t, "registry.example/"+program+":"+version, files))
	}
	return all
}

func (c *Cluster) packEtcd(t testing.TB, minor string) archive {
	t.Helper()
	files := map[string]string{}
	for _, program := range []string{"etcd", "etcdctl", "etcdutl"} {
		files["/usr/local/bin/"+program] = cluster.Peer(t, minor, program)
	}
	return c.pack(t, "registry.example/etcd:"+versionOf(t, "etcd", files["/usr/local/bin/etcd"], "--version")+"-0", files)
}

// versionOf returns what follows "PRODUCT Version: " in a program's output.
func versionOf(t testing.TB, product, program, arg string) string {
	t.Helper()
	out, err := output(exec.CommandContext(t.Context(), program, arg))
	must(t, err)
	match := regexp.MustCompile(product + ` Version: (\S+)`).FindStringSubmatch(out)
	if match == nil {
		t.Fatalf("%s %s names no version of %s:\n%s", program, arg, product, out)
	}
	return match[1]
}

func (c *Cluster) packTheseus(t testing.TB) archive {
	t.Helper()
	binary := cluster.Theseus(t).Path
	version := versionOf(t, "theseus", binary, "version")
	source := binary
	dist := os.Getenv("THESEUS_DIST")
	if dist != "" {
		source = filepath.Join(dist, "theseus_"+version+"_linux_amd64.image.tar")
	}
	content, err := os.ReadFile(source)
	must(t, err)
	id := fmt.Sprintf("%.6x", sha256.Sum256(content))
	if dist == "" {
		version += "-" + id // a running cluster may have the images of other builds
	}
	asEtcd := "theseus/etcd:" + versionOf(t, "etcd", binary, "version") + "-theseus." + version
	a := archive{file: id + ".tar", names: []string{"theseus:" + version, asEtcd}}
	if _, err := os.Stat(filepath.Join(c.Dir, a.file)); err == nil {
		return a
	}
	if dist == "" {
		file := filepath.Join(t.TempDir(), a.file)
		cluster.PackImage(t, cluster.Root(), binary, file, a.names...)
		content, err = os.ReadFile(file)
		must(t, err)
	}
	c.store(t, a, content)
	return a
}

// pack writes the archive of an image with one layer.
func (c *Cluster) pack(t testing.TB, name string, files map[string]string, entrypoint ...string) archive {
	t.Helper()
	contents := map[string][]byte{}
	for path, source := range files {
		content, err := os.ReadFile(source)
		must(t, err)
		contents[strings.TrimPrefix(path, "/")] = content
	}
	layer := tarOf(t, contents)
	start, err := json.Marshal(entrypoint)
	must(t, err)
	config := fmt.Appendf(nil, `{"architecture": "amd64", "os": "linux",
		"config": {"Env": ["PATH=/usr/local/bin:/usr/bin:/bin"], "Entrypoint": %s},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, start, sha256.Sum256(layer))
	list, err := json.Marshal([]manifest{{Config: "config.json", RepoTags: []string{name}, Layers: []string{"layer.tar"}}})
	must(t, err)
	a := archive{file: fmt.Sprintf("%.6x.tar", sha256.Sum256(slices.Concat(config, list))), names: []string{name}}
	c.store(t, a, tarOf(t, map[string][]byte{"manifest.json": list, "config.json": config, "layer.tar": layer}))
	return a
}

// store writes an archive in one step, because other tests may be importing it.
func (c *Cluster) store(t testing.TB, a archive, content []byte) {
	t.Helper()
	temporary := c.write(t, fmt.Sprint(a.file, ".", os.Getpid()), string(content))
	must(t, os.Rename(temporary, filepath.Join(c.Dir, a.file)))
}

func tarOf(t testing.TB, files map[string][]byte) []byte {
	t.Helper()
	var all bytes.Buffer
	w := tar.NewWriter(&all)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		must(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(files[name]))}))
		_, err := w.Write(files[name])
		must(t, err)
	}
	must(t, w.Close())
	return all.Bytes()
}
