package kube

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/hostshell"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// kubelet is a stand-in: it watches a folder of manifests, runs the command of the
// member's container as a process, with the program from the folder that stands for
// the image, and writes what crictl would answer. As a real kubelet does, it keeps exited containers,
// and backs off while there is one of the same manifest. Here that back-off never ends.
type kubelet struct {
	manifests string
	state     string            // containers.json, pods.json, inspect/ID, logs/ID
	images    map[string]string // image to the program that it is
	slow      time.Duration     // how late it sees a change

	text    string
	cmd     *exec.Cmd
	ended   chan struct{}
	starts  int
	records []criObject
	madeBy  map[string]string // container ID to the text of its manifest
	stopped atomic.Bool       // the kubelet does nothing, and its container goes on
}

const (
	runningState = "CONTAINER_RUNNING"
	endedState   = "CONTAINER_EXITED"

	ignoredManifest = "kube-apiserver.yaml" // the stand-in runs only one pod
)

// run is the kubelet's loop.
func (k *kubelet) run(ctx context.Context) {
	defer k.end()
	tick := time.NewTicker(30 * time.Millisecond)
	defer tick.Stop()
	var seen string
	var since time.Time
	for {
		text := k.read()
		if text != seen {
			seen, since = text, time.Now()
		}
		if k.stopped.Load() {
			text = k.text
		}
		k.forgetRemoved()
		if text != k.text && time.Since(since) >= k.slow {
			k.end()
			k.text = text
			k.write()
		}
		backsOff := slices.ContainsFunc(k.records, func(c criObject) bool { return k.madeBy[c.ID] == k.text })
		if k.text != "" && k.cmd == nil && !backsOff {
			k.start()
		}
		if k.cmd != nil {
			select {
			case <-k.ended:
				k.end()
			default:
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// forgetRemoved drops the containers that crictl rm has removed.
func (k *kubelet) forgetRemoved() {
	before := len(k.records)
	k.records = slices.DeleteFunc(k.records, func(c criObject) bool {
		_, err := os.Stat(filepath.Join(k.state, "logs", c.ID))
		return c.State == endedState && err != nil
	})
	if len(k.records) != before {
		k.write()
	}
}

// read reads the folder as the kubelet does: names with a dot in front are passed over.
func (k *kubelet) read() string {
	entries, err := os.ReadDir(k.manifests)
	if err != nil {
		return ""
	}
	var all strings.Builder
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") || e.IsDir() || e.Name() == ignoredManifest {
			continue
		}
		raw, err := os.ReadFile(filepath.Join(k.manifests, e.Name()))
		if err != nil {
			return ""
		}
		all.Write(raw)
	}
	return all.String()
}

func (k *kubelet) start() {
	m, err := parseManifest([]byte(k.text))
	if err != nil {
		return
	}
	program, ok := k.images[m.image]
	if !ok {
		k.write() // it cannot pull the image: a pod and no container
		return
	}
	k.starts++
	id := fmt.Sprintf("%064d", k.starts)
	log, err := os.Create(filepath.Join(k.state, "logs", id))
	if err != nil {
		return
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(program, m.memberArgs()...)
	cmd.Args[0] = m.member.Command[0]
	cmd.Stdout, cmd.Stderr = log, log
	if cmd.Start() != nil {
		return
	}
	ended := make(chan struct{})
	go func() { _ = cmd.Wait(); close(ended) }()
	k.cmd, k.ended, k.madeBy[id] = cmd, ended, k.text
	k.records = append(k.records, criObject{ID: id, State: runningState, CreatedAt: strconv.FormatInt(time.Now().UnixNano(), 10), Labels: labels(m)})
	// Like containerd, it reports the first of an image's names, which is not the manifest's.
	_ = os.WriteFile(filepath.Join(k.state, "inspect", id), []byte(`{"status":{"image":{"image":"first/name:1"},"imageRef":"sha256:`+imageFile(m.image)+`"}}`), 0o600)
	k.write()
}

// imageFile names an image's file in the stand-in's folder. It is also the image's id.
func imageFile(image string) string { return strings.NewReplacer("/", "_", ":", "_").Replace(image) }

func labels(m *podManifest) map[string]string {
	return map[string]string{"io.kubernetes.pod.name": m.pod + "-node1", "io.kubernetes.pod.namespace": m.namespace, "io.kubernetes.container.name": m.member.Name}
}

// end ends the container by SIGTERM and never otherwise.
func (k *kubelet) end() {
	if k.cmd != nil {
		_ = k.cmd.Process.Signal(unix.SIGTERM)
		<-k.ended
		k.cmd = nil
		k.records[len(k.records)-1].State = endedState
	}
	k.write()
}

// write writes what the fake crictl prints.
func (k *kubelet) write() {
	pods := []criObject{}
	// The pod is there until the kubelet has seen that its manifest is not, and until then
	// a container that crashes is started again.
	if m, err := parseManifest([]byte(k.text)); err == nil {
		pods = append(pods, criObject{ID: "pod", State: "SANDBOX_READY", Labels: labels(m)})
	}
	for name, v := range map[string]any{"containers.json": map[string]any{"containers": k.records}, "pods.json": map[string]any{"items": pods}} {
		raw, err := json.Marshal(v)
		if err == nil {
			_ = vfs.WriteFileAtomic(vfs.OS, filepath.Join(k.state, name), raw, 0o644)
		}
	}
}

// fakeCrictl answers from the stand-in's files; $S is its folder.
const fakeCrictl = `#!/bin/sh
echo "$1" >>"$S/calls"
case $1 in
rm) rm "$S/logs/$2" ;;
ps) cat "$S/containers.json" ;;
images) cat "$S/images.json" ;;
pods) cat "$S/pods.json" ;;
inspect) cat "$S/inspect/$4" ;;
logs) tail -n "$3" "$S/logs/$4" ;;
inspecti) i=$(echo "$2" | tr /: __); [ -e "$S/images/$i" ] || { echo "no such image" >&2; exit 1; }; echo '{"status": {"id": "sha256:'"$i"'"}}' ;;
pull) echo "pull $2: not found" >&2; exit 1 ;;
try) p=$(cat "$S/images/$(echo "$2" | tr /: __)"); shift 3; exec "$p" "$@" ;;
*) exit 9 ;;
esac
`

// podText is a manifest as kubeadm writes it, with what an edit could spoil.
const podText = `# kept as it is
apiVersion: v1
kind: Pod
metadata:
  annotations: {kubeadm.kubernetes.io/etcd.advertise-client-urls: "CLIENT"}
  name: etcd
  namespace: kube-system
spec:
  containers:
  - name: etcd
    command:
    - etcd
    - --name=one
    - --data-dir=DATA
    - --listen-client-urls=CLIENT
    - --advertise-client-urls=CLIENT
    - --listen-peer-urls=PEER
    - --initial-advertise-peer-urls=PEER
    - --initial-cluster=one=PEER
    image:   "registry.example/etcd:3.4"   # image: registry.example/etcd:3.4
    env: [{name: GREETING, value: hello}]
    volumeMounts:
    - {mountPath: DATA, name: data}
  volumes:
  - {hostPath: {path: DATA, type: DirectoryOrCreate}, name: data}
`

func TestStaticPod(t *testing.T) {
	t.Run("here", func(t *testing.T) { tryStaticPod(t, executor.Spec{}) })
	t.Run("ssh", func(t *testing.T) {
		tier.Need(t, tier.Long)
		s := sshd.Start(t)
		tryStaticPod(t, executor.Spec{SSH: s.Target, SSHKey: filepath.Join(s.Dir, "id")})
	})
}

func TestStaticPodStopKeepsData(t *testing.T) {
	manifest := filepath.Join(t.TempDir(), "manifests", "etcd.yaml")
	text := strings.NewReplacer("hostPath: {path: DATA, type: DirectoryOrCreate}", "emptyDir: {}", "DATA", "/data").Replace(podText)
	must(t, os.MkdirAll(filepath.Dir(manifest), 0o755))
	must(t, os.WriteFile(manifest, []byte(text), 0o600))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := open(t, executor.Spec{Kind: "staticpod", Manifest: manifest, Crictl: []string{"false"}}).Stop(ctx); !errors.Is(err, errDataInPod) {
		t.Errorf("Stop of a pod with an emptyDir: %v", err)
	}
	if _, err := os.Stat(manifest); err != nil {
		t.Errorf("the manifest was moved: %v", err)
	}
}

func tryStaticPod(t *testing.T, spec executor.Spec) {
	t.Helper()
	dir := t.TempDir()
	// In its image Theseus goes by the name that the manifest's command has.
	etcd, ours := cluster.Peer(t, "3.4", "etcd"), filepath.Join(dir, "etcd")
	must(t, os.Symlink(cluster.Theseus(t).Path, ours))
	must(t, os.WriteFile(filepath.Join(dir, "crash"), []byte(hosttest.Crashing), 0o755))
	client := hosttest.FreeURL(t)
	text := strings.NewReplacer("CLIENT", client, "PEER", hosttest.FreeURL(t), "DATA", filepath.Join(dir, "data")).Replace(podText)
	k, x := startKubelet(t, dir, spec, text, map[string]string{
		"registry.example/etcd:3.4": etcd, "registry.example/theseus:1": ours, "crash:1": filepath.Join(dir, "crash"),
	})
	movePod(t, x, client, text, x.manifest)
	editPod(t, x, filepath.Join(k.state, "images"))
}

// startKubelet runs the stand-in below dir with the manifest text, and returns the pod's executor.
func startKubelet(
	t *testing.T, dir string, spec executor.Spec, text string, images map[string]string,
) (*kubelet, *staticPod) {
	t.Helper()
	k := &kubelet{
		manifests: filepath.Join(dir, "manifests"), state: filepath.Join(dir, "state"),
		slow: 200 * time.Millisecond, images: images, madeBy: map[string]string{},
	}
	for _, d := range []string{"manifests", "state/logs", "state/inspect", "state/images"} {
		must(t, os.MkdirAll(filepath.Join(dir, d), 0o755))
	}
	var listed []string
	for image, program := range k.images {
		listed = append(listed, `{"repoTags": ["`+image+`"]}`)
		must(t, os.WriteFile(filepath.Join(k.state, "images", imageFile(image)), []byte(program), 0o600))
	}
	hosttest.WriteFile(t, filepath.Join(k.state, "images.json"), `{"images": [`+strings.Join(listed, ",")+"]}")
	crictl := filepath.Join(dir, "crictl")
	must(t, os.WriteFile(crictl, []byte(fakeCrictl), 0o755))
	manifest := filepath.Join(k.manifests, "etcd.yaml")
	must(t, os.WriteFile(manifest, []byte(text), 0o600))

	k.write()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); k.run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })

	tool := []string{"env", "S=" + k.state, crictl}
	spec.Kind, spec.Manifest, spec.Crictl = "staticpod", manifest, tool
	spec.TryImage = append(tool[:3:3], "try", "{image}")
	return k, open(t, spec).(*staticPod)
}

// editPod adds flags to the manifest of a stopped Theseus member, and takes the old image away.
func editPod(t *testing.T, x *staticPod, images string) {
	t.Helper()
	ctx := t.Context()
	etcd, ours := executor.Program{Image: "registry.example/etcd:3.4"}, executor.Program{Image: "registry.example/theseus:1"}
	must(t, x.Swap(ctx, etcd))
	must(t, x.Swap(ctx, ours))
	hosttest.MustCommand(t, "sed", "-i", "s/- --name=one/&\\n    - --audit-log=a/", x.side)
	edited, err := os.ReadFile(x.side)
	must(t, err)
	must(t, x.CheckStart(ctx, executor.Program{}))
	hosttest.Refused(t, x.CheckStart(ctx, etcd), executor.SettingRejected, "--audit-log")
	must(t, x.Swap(ctx, etcd))
	hosttest.StartFails(t, x, "not defined: -audit-log")
	must(t, x.Stop(ctx))

	must(t, os.Remove(filepath.Join(images, imageFile(etcd.Image))))
	hosttest.Refused(t, x.CheckStart(ctx, etcd), executor.ProgramMissing, etcd.Image)
	hosttest.Refused(t, x.Start(ctx), executor.ProgramMissing, etcd.Image)
	must(t, x.Stop(ctx))
	must(t, x.Swap(ctx, ours))
	hosttest.WriteFile(t, x.side+".kept.json", "{}")
	must(t, x.Finish(ctx))
	left, _ := filepath.Glob(x.side + "*")
	if now, err := os.ReadFile(x.side); err != nil || string(now) != string(edited) || len(left) != 1 {
		t.Errorf("there is %v, and the edited manifest is now (%v):\n%s", left, err, now)
	}
}

func TestStaticPodLeavesAStoppedKubeletAlone(t *testing.T) {
	manifest := filepath.Join(t.TempDir(), "etcd.yaml")
	hosttest.WriteFile(t, manifest, strings.ReplaceAll(podText, "DATA", "/data"))
	x := open(t, executor.Spec{Kind: "staticpod", Manifest: manifest, Crictl: []string{"false"}}).(*staticPod)
	x.Local = func(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
		if !slices.ContainsFunc(argv, func(a string) bool { return strings.HasSuffix(a, kubeletScript) }) {
			return hostshell.RunHere(ctx, argv, stdin, out, said)
		}
		_, err := io.WriteString(out, "LoadState=loaded\nActiveState=inactive\n")
		return 0, err
	}
	hosttest.Refused(t, x.CheckStart(t.Context(), executor.Program{}), executor.SupervisorFailed, "kubelet is not running")
	hosttest.Refused(t, x.Stop(t.Context()), executor.SupervisorFailed, "kubelet is not running")
	if _, err := os.Stat(manifest); err != nil {
		t.Errorf("the manifest was moved: %v", err)
	}
}

// movePod moves a real etcd away and back, and then to Theseus.
func movePod(t *testing.T, x executor.Executor, client, text, manifest string) {
	t.Helper()
	etcd, ours, crash := executor.Program{Image: "registry.example/etcd:3.4"}, executor.Program{Image: "registry.example/theseus:1"}, executor.Program{Image: "crash:1"}
	data := filepath.Join(filepath.Dir(filepath.Dir(manifest)), "data")
	hosttest.WaitFor(t, "the first start", func() bool { st, err := x.Inspect(t.Context()); return err == nil && st.Running })
	hosttest.PutNth(t, client, 0)
	st := hosttest.Inspect(t, x)
	if st.Program != etcd || st.DataDir != data || st.Free == 0 || st.Env["GREETING"] != "hello" || st.Args[0] != "--name=one" {
		t.Fatalf("inspect: %+v", st)
	}
	if _, err := x.Stage(t.Context(), executor.Program{Image: "none:1"}); err == nil || !strings.Contains(err.Error(), "load it into") {
		t.Fatalf("stage of no image: %v", err)
	}
	hosttest.Do(t, "stop", x.Stop)
	d, err := x.Definition(t.Context())
	must(t, err)
	if at, err := d.HostPath(t.Context(), data+"/member"); err != nil || at != data+"/member" || d.Active || d.Args[0] != "--name=one" {
		t.Fatalf("definition of a stopped member: %+v, %q, %v", d, at, err)
	}
	if _, err := d.HostPath(t.Context(), "/wal"); !errors.Is(err, executor.ErrUnreachable) {
		t.Fatalf("a path on no volume: %v", err)
	}
	hosttest.Do(t, "swap to one that crashes", func(ctx context.Context) error { return x.Swap(ctx, crash) })
	if err := x.Start(t.Context()); err != nil && !strings.Contains(err.Error(), "exited immediately") {
		t.Fatal(err)
	}
	hosttest.WaitFor(t, "its last words", func() bool {
		lines, err := x.Logs(t.Context(), 5)
		return err == nil && strings.Contains(strings.Join(lines, "\n"), "no member today")
	})
	hosttest.Do(t, "stop it", x.Stop)
	hosttest.Do(t, "swap back", func(ctx context.Context) error { return x.Swap(ctx, etcd) })
	hosttest.Do(t, "start", x.Start)
	hosttest.Do(t, "start again", x.Start)
	if again := hosttest.Inspect(t, x); !again.Running || again.Program != etcd || again.ID == st.ID {
		t.Fatalf("inspect after the way back: %+v", again)
	}
	if raw, err := os.ReadFile(manifest); err != nil || string(raw) != text {
		t.Fatalf("the manifest after the way back: %v\n%s", err, raw)
	}
	hosttest.PutNth(t, client, 1)
	hosttest.Conform(t, hosttest.Subject{Executor: x, Programs: []executor.Program{ours}})
	hosttest.PutNth(t, client, 2)
	want := strings.Replace(text, `"registry.example/etcd:3.4"`, `"registry.example/theseus:1"`, 1)
	raw, err := os.ReadFile(manifest)
	if err != nil || string(raw) != want {
		t.Fatalf("the manifest after the swap: %v\n%s", err, raw)
	}
	if info, err := os.Stat(manifest); err != nil || info.Mode().Perm() != 0o600 {
		t.Fatalf("the manifest's mode: %v, %v", info.Mode(), err)
	}
	left, err := filepath.Glob(filepath.Join(filepath.Dir(filepath.Dir(manifest)), "theseus-upgrade", "*"))
	if err != nil || len(left) != 0 {
		t.Fatalf("after the end of the run there is: %v, %v", left, err)
	}
	hosttest.Do(t, "stop", x.Stop)
}
