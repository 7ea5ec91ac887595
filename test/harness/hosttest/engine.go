package hosttest

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/network"
	"github.com/moby/moby/client"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// engine is the real engine of this machine, with the images, networks and containers
// of one test, all under one name that nothing else has.
type engine struct {
	t    *testing.T
	API  *client.Client
	Name string

	Images []string // by ID, because a name may move on
}

func NewEngine(t *testing.T) *engine {
	t.Helper()
	short.SkipExternal(t)
	api, err := client.New(client.FromEnv)
	must(t, err)
	if _, err := api.Ping(t.Context(), client.PingOptions{NegotiateAPIVersion: true}); err != nil {
		cluster.Missing(t, "no container engine runs on this machine: %v", err)
	}
	e := &engine{t: t, API: api, Name: fmt.Sprintf("theseus-test-%d-%d", os.Getpid(), time.Now().UnixNano())}
	t.Cleanup(e.close)
	return e
}

// close removes what has the test's name, and lets nothing of it stay behind.
func (e *engine) close() {
	ctx := context.Background()
	all, err := e.API.ContainerList(ctx, client.ContainerListOptions{All: true})
	must(e.t, err)
	for _, c := range all.Items {
		if strings.HasPrefix(strings.Join(c.Names, ""), "/"+e.Name) {
			if e.t.Failed() {
				out, _ := exec.Command("docker", "logs", "--tail", "20", c.ID).CombinedOutput()
				e.t.Logf("%v %s %s\n%s", c.Names, c.State, c.Status, out)
			}
			_, err := e.API.ContainerRemove(ctx, c.ID, client.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
			must(e.t, err)
		}
	}
	for _, id := range e.Images {
		if _, err := e.API.ImageRemove(ctx, id, client.ImageRemoveOptions{Force: true}); err != nil && !errdefs.IsNotFound(err) {
			e.t.Error(err)
		}
	}
	networks, err := e.API.NetworkList(ctx, client.NetworkListOptions{})
	must(e.t, err)
	for _, n := range networks.Items {
		if strings.HasPrefix(n.Name, e.Name) {
			_, err := e.API.NetworkRemove(ctx, n.ID, client.NetworkRemoveOptions{})
			must(e.t, err)
		}
	}
	must(e.t, e.API.Close())
}

// Image makes an image from scratch of one program at a path.
func (e *engine) Image(tag, program, at string, changes ...string) string {
	e.t.Helper()
	raw, err := os.ReadFile(program)
	must(e.t, err)
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	must(e.t, w.WriteHeader(&tar.Header{Name: "tmp/", Typeflag: tar.TypeDir, Mode: 0o777}))
	must(e.t, w.WriteHeader(&tar.Header{Name: strings.TrimPrefix(at, "/"), Mode: 0o755, Size: int64(len(raw))}))
	_, err = w.Write(raw)
	must(e.t, err)
	must(e.t, w.Close())
	return e.imported(tag, &b, changes...)
}

// WithShell makes an image of this machine's shell, and of a program at /bin/etcd.
func (e *engine) WithShell(tag, program string) string {
	e.t.Helper()
	const pack = `tar -ch --transform 's,^etcd$,bin/&,' /bin/sh $(ldd /bin/sh | grep -o '/[^ ]*') -C "$1" etcd`
	archive, err := exec.CommandContext(e.t.Context(), "sh", "-c", pack, "sh", filepath.Dir(program)).Output()
	must(e.t, err)
	return e.imported(tag, bytes.NewReader(archive), `CMD ["etcd"]`)
}

// imported makes an image of a file system.
func (e *engine) imported(tag string, from io.Reader, changes ...string) string {
	e.t.Helper()
	ref := e.Name + ":" + tag
	r, err := e.API.ImageImport(e.t.Context(), client.ImageImportSource{Source: from, SourceName: "-"}, ref, client.ImageImportOptions{Changes: changes})
	must(e.t, err)
	_, err = io.Copy(io.Discard, r)
	must(e.t, err)
	must(e.t, r.Close())
	made, err := e.API.ImageInspect(e.t.Context(), ref)
	must(e.t, err)
	e.Images = append(e.Images, made.ID)
	return ref
}

// Create makes a container of the test; name is a suffix.
func (e *engine) Create(name string, c container.Config, h container.HostConfig, n *network.NetworkingConfig) string {
	e.t.Helper()
	_, err := e.API.ContainerCreate(e.t.Context(), client.ContainerCreateOptions{Name: e.Name + name, Config: &c, HostConfig: &h, NetworkingConfig: n})
	must(e.t, err)
	return e.Name + name
}

// Names returns the containers of a member, without its own name in front.
func (e *engine) Names(member string) map[string]container.InspectResponse {
	e.t.Helper()
	all, err := e.API.ContainerList(e.t.Context(), client.ContainerListOptions{All: true})
	must(e.t, err)
	out := map[string]container.InspectResponse{}
	for _, c := range all.Items {
		if rest, ok := strings.CutPrefix(c.Names[0], "/"+member); ok {
			got, err := e.API.ContainerInspect(e.t.Context(), c.ID, client.ContainerInspectOptions{})
			must(e.t, err)
			out[rest] = got.Container
		}
	}
	return out
}
