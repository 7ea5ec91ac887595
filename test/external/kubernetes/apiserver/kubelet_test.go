package apiserver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
)

// kubelet stands in for a scheduler and a node's kubelet: it runs the containers of every
// pod in a namespace as processes, and tells the API server how they are. Volumes are
// directories, by the names of their claims.
type kubelet struct {
	t      testing.TB
	api    *kubernetes.Clientset
	space  string
	dir    string
	images map[string]string // what stands for each; one that is not here cannot be pulled
	hosts  map[string]string // addresses of the pods that have one of their own

	mu   sync.Mutex            // guards what follows
	runs map[string][]*running // by the pods' UIDs
}

type running struct {
	cmd   *exec.Cmd
	log   string
	ended chan struct{}
	asked bool // to end
}

func (r *running) over() bool {
	select {
	case <-r.ended:
		return true
	default:
		return false
	}
}

const nodeName = "node-1"

// start makes the node and obeys until the test ends; then all containers are killed.
func (k *kubelet) start() {
	logs := httptest.NewTLSServer(http.HandlerFunc(k.logs))
	at, _ := url.Parse(logs.URL)
	port, _ := strconv.Atoi(at.Port())
	node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: nodeName}}
	node, err := k.api.CoreV1().Nodes().Create(k.t.Context(), node, metav1.CreateOptions{})
	if err == nil {
		node.Status = corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: at.Hostname()}},
			DaemonEndpoints: corev1.NodeDaemonEndpoints{KubeletEndpoint: corev1.DaemonEndpoint{Port: int32(port)}}}
		_, err = k.api.CoreV1().Nodes().UpdateStatus(k.t.Context(), node, metav1.UpdateOptions{})
	}
	if err != nil {
		k.t.Fatal(err)
	}
	k.runs = map[string][]*running{}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		beat(ctx, 50*time.Millisecond, func(int) { k.look(ctx) })
	}()
	k.t.Cleanup(func() {
		cancel()
		<-done
		logs.Close()
		for _, all := range k.runs {
			for _, r := range all {
				_ = r.cmd.Process.Kill()
				<-r.ended
			}
		}
	})
}

func (k *kubelet) look(ctx context.Context) {
	pods, err := k.api.CoreV1().Pods(k.space).List(ctx, metav1.ListOptions{})
	if err != nil {
		return
	}
	for _, p := range pods.Items {
		if err := k.sync(ctx, &p); err != nil && ctx.Err() == nil {
			k.t.Logf("kubelet: pod %s: %v", p.Name, err)
		}
	}
}

// sync does the next thing that a pod asks for.
func (k *kubelet) sync(ctx context.Context, p *corev1.Pod) error {
	pods := k.api.CoreV1().Pods(k.space)
	if p.Spec.NodeName == "" {
		return pods.Bind(ctx, &corev1.Binding{ObjectMeta: metav1.ObjectMeta{Name: p.Name}, Target: corev1.ObjectReference{Kind: "Node", Name: nodeName}}, metav1.CreateOptions{})
	}
	k.mu.Lock()
	all, known := k.runs[string(p.UID)]
	k.mu.Unlock()
	if !known && p.DeletionTimestamp == nil {
		var err error
		if all, err = k.run(p); err != nil {
			return err
		}
		k.mu.Lock()
		k.runs[string(p.UID)] = all
		k.mu.Unlock()
	}
	left := 0
	for _, r := range all {
		if r.over() {
			continue
		}
		left++
		if p.DeletionTimestamp != nil && !r.asked {
			r.asked = true
			_ = r.cmd.Process.Signal(syscall.SIGTERM)
		}
	}
	was := p.Status.DeepCopy()
	k.tell(p, all)
	if !reflect.DeepEqual(was, &p.Status) {
		if _, err := pods.UpdateStatus(ctx, p, metav1.UpdateOptions{}); err != nil {
			return err
		}
	}
	if p.DeletionTimestamp != nil && left == 0 && *p.DeletionGracePeriodSeconds > 0 {
		return pods.Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64), Preconditions: metav1.NewUIDPreconditions(string(p.UID))})
	}
	return nil
}

// run starts the containers; none if one of their images cannot be had.
func (k *kubelet) run(p *corev1.Pod) (all []*running, err error) {
	for _, c := range p.Spec.Containers {
		if k.images[c.Image] == "" {
			return nil, nil
		}
	}
	for _, c := range p.Spec.Containers {
		env := []string{"POD_NAME=" + p.Name, "POD_IP=" + k.hosts[p.Name]}
		data := filepath.Join(k.dir, "none")
		for _, v := range p.Spec.Volumes {
			if v.PersistentVolumeClaim != nil {
				data = filepath.Join(k.dir, v.PersistentVolumeClaim.ClaimName)
			}
		}
		var argv []string
		for _, a := range append(c.Command[:len(c.Command):len(c.Command)], c.Args...) {
			a = strings.NewReplacer("$(POD_NAME)", p.Name, "$(POD_IP)", k.hosts[p.Name], "=/data", "="+data).Replace(a)
			argv = append(argv, a)
		}
		program := argv[0]
		if program == "etcd" {
			program = k.images[c.Image]
		}
		r := &running{cmd: exec.Command(program, argv[1:]...), log: filepath.Join(k.dir, string(p.UID)+"-"+c.Name+".log"), ended: make(chan struct{})}
		log, err := os.Create(r.log)
		if err != nil {
			return nil, err
		}
		r.cmd.Args[0], r.cmd.Stdout, r.cmd.Stderr = argv[0], log, log
		r.cmd.Env = append(os.Environ(), env...)
		r.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := errors.Join(r.cmd.Start(), log.Close()); err != nil {
			return nil, err
		}
		go func() { _ = r.cmd.Wait(); close(r.ended) }()
		all = append(all, r)
	}
	return all, nil
}

// tell writes down how the containers are.
func (k *kubelet) tell(p *corev1.Pod, all []*running) {
	p.Status.PodIP, p.Status.Phase, p.Status.ContainerStatuses = k.hosts[p.Name], corev1.PodRunning, nil
	ended, bad := 0, 0
	for i, c := range p.Spec.Containers {
		s := corev1.ContainerStatus{Name: c.Name, Image: c.Image}
		switch {
		case len(all) == 0:
			p.Status.Phase = corev1.PodPending
			s.State.Waiting = &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff", Message: fmt.Sprintf("Back-off pulling image %q", c.Image)}
		case all[i].over():
			code := all[i].cmd.ProcessState.ExitCode()
			s.State.Terminated = &corev1.ContainerStateTerminated{ExitCode: int32(code), Reason: "Completed"}
			if ended++; code != 0 {
				s.State.Terminated.Reason = "Error"
				bad++
			}
		default:
			s.ContainerID = fmt.Sprintf("containerd://%s-%d", p.UID, all[i].cmd.Process.Pid)
			s.State.Running = &corev1.ContainerStateRunning{}
		}
		p.Status.ContainerStatuses = append(p.Status.ContainerStatuses, s)
	}
	if ended == len(all) && ended > 0 {
		p.Status.Phase = corev1.PodSucceeded
		if bad > 0 {
			p.Status.Phase = corev1.PodFailed
		}
	}
	ready := corev1.PodCondition{Type: corev1.PodReady, Status: corev1.ConditionFalse, Reason: "ContainersNotReady"}
	if p.Status.Phase == corev1.PodRunning && k.hosts[p.Name] != "" && k.healthy(k.hosts[p.Name]) {
		ready.Status, ready.Reason = corev1.ConditionTrue, ""
	}
	p.Status.Conditions = []corev1.PodCondition{ready}
}

// healthy is the readiness probe.
func (k *kubelet) healthy(host string) bool {
	client := http.Client{Timeout: 2 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}} // as a kubelet asks
	resp, err := client.Get("http://" + host + ":2379/health")
	if err != nil {
		return false
	}
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode == http.StatusOK
}

// logs answers the API server at /containerLogs/NAMESPACE/POD/CONTAINER.
func (k *kubelet) logs(w http.ResponseWriter, r *http.Request) {
	words := strings.Split(r.URL.Path, "/")
	if len(words) != 5 {
		http.NotFound(w, r)
		return
	}
	p, err := k.api.CoreV1().Pods(words[2]).Get(r.Context(), words[3], metav1.GetOptions{})
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	text, _ := os.ReadFile(filepath.Join(k.dir, string(p.UID)+"-"+words[4]+".log"))
	lines := bytes.SplitAfter(text, []byte("\n"))
	if n, err := strconv.Atoi(r.URL.Query().Get("tailLines")); err == nil {
		lines = lines[max(0, len(lines)-1-n):]
	}
	_, _ = w.Write(bytes.Join(lines, nil))
}
