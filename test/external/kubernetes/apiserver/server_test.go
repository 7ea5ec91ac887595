package apiserver

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"theseus/test/harness/cluster"
)

const (
	token   = "admin"
	ttl     = 20 // seconds that an event is kept, by a lease of etcd
	compact = "10s"
)

// server is a kube-apiserver as a process.
type server struct {
	t    testing.TB
	host string
	cmd  *exec.Cmd
	done chan struct{} // closed when the process has ended
	log  string
}

// startServer starts one on these members and returns when it is ready.
func startServer(t testing.TB, program string, number int, etcd []string, flags ...string) *server {
	t.Helper()
	ca := cluster.NewAuthority(t)
	ca.Issue("accounts", "accounts", 2)
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(token+",admin,1,system:masters\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s := &server{t: t, host: cluster.FreeHost(t), log: filepath.Join(t.TempDir(), "log")}
	log, err := os.Create(s.log)
	if err != nil {
		t.Fatal(err)
	}
	s.cmd = exec.Command(program,
		"--etcd-servers="+strings.Join(etcd, ","), "--etcd-compaction-interval="+compact, fmt.Sprintf("--event-ttl=%ds", ttl),
		"--bind-address="+s.host, fmt.Sprintf("--advertise-address=192.0.2.%d", number), "--cert-dir="+t.TempDir(),
		"--service-cluster-ip-range=10.96.0.0/16", "--authorization-mode=RBAC", "--token-auth-file="+tokens,
		"--service-account-issuer=https://kubernetes.default.svc", "--disable-admission-plugins=ServiceAccount",
		"--service-account-key-file="+ca.Path("accounts.key"), "--service-account-signing-key-file="+ca.Path("accounts.key"))
	s.cmd.Args = append(s.cmd.Args, flags...)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.start()
	t.Cleanup(s.close)
	s.waitReady()
	return s
}

// start runs the process, also after kill.
func (s *server) start() {
	s.t.Helper()
	old := s.cmd
	cmd := &exec.Cmd{Path: old.Path, Args: old.Args, Stdout: old.Stdout, Stderr: old.Stderr, SysProcAttr: old.SysProcAttr}
	if err := cmd.Start(); err != nil {
		s.t.Fatal(err)
	}
	done := make(chan struct{})
	s.cmd = cmd
	s.done = done
	go func() {
		_ = cmd.Wait()
		close(done)
	}()
}

// waitReady has no time limit but the test's: to start takes a kube-apiserver many seconds of CPU.
func (s *server) waitReady() {
	s.t.Helper()
	api := s.client(nil).Discovery().RESTClient()
	for {
		err := cluster.Eventually(s.t, func(ctx context.Context) error {
			select {
			case <-s.done:
				s.t.Fatal("kube-apiserver has ended")
			default:
			}
			return api.Get().AbsPath("/readyz").Do(ctx).Error()
		})
		if err == nil {
			return
		}
		s.t.Logf("kube-apiserver is not ready: %v", err)
	}
}

// client connects without a limit of its own; wrap sees every request.
func (s *server) client(wrap func(http.RoundTripper) http.RoundTripper) *kubernetes.Clientset {
	s.t.Helper()
	api, err := kubernetes.NewForConfig(&rest.Config{
		Host: "https://" + s.host + ":6443", BearerToken: token, TLSClientConfig: rest.TLSClientConfig{Insecure: true},
		QPS: -1, WarningHandler: rest.NoWarnings{}, WrapTransport: wrap, ContentConfig: rest.ContentConfig{ContentType: "application/vnd.kubernetes.protobuf"},
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return api
}

// kill is kill -9.
func (s *server) kill() {
	_ = s.cmd.Process.Kill()
	<-s.done
}

func (s *server) close() {
	s.kill()
	if s.t.Failed() {
		b, _ := os.ReadFile(s.log)
		lines := strings.Split(string(b), "\n")
		lines = slices.DeleteFunc(lines, func(l string) bool { return strings.Contains(l, "createTransport failed") })
		s.t.Logf("--- log of kube-apiserver\n%s", strings.Join(lines[max(0, len(lines)-30):], "\n"))
	}
}

// phase is what clients felt during one part of a run.
type phase struct {
	name             string
	requests, failed int
	first            string // failure
}

// meter counts requests and those that failed. None of these is tried again behind its back.
type meter struct {
	mu     sync.Mutex // guards phases
	phases []*phase
}

func (m *meter) begin(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.phases = append(m.phases, &phase{name: name})
}

func (m *meter) wrap(next http.RoundTripper) http.RoundTripper { return counted{m, next} }

type counted struct {
	m    *meter
	next http.RoundTripper
}

func (c counted) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := c.next.RoundTrip(r)
	if r.Context().Err() != nil {
		return resp, err // the test has ended it
	}
	c.m.mu.Lock()
	defer c.m.mu.Unlock()
	p := c.m.phases[len(c.m.phases)-1]
	p.requests++
	if err != nil || resp.StatusCode >= 500 || resp.StatusCode == http.StatusTooManyRequests {
		text := fmt.Sprint(err)
		if err == nil {
			text = resp.Status + reason(resp)
			resp.Header.Del("Retry-After") // which client-go obeys
		}
		if p.failed++; p.failed == 1 {
			p.first = r.Method + " " + r.URL.Path + ": " + text
		}
	}
	return resp, err
}

var words = regexp.MustCompile(`[ -~]{20,}`)

// reason finds the longest text in an answer, which stays to be read.
func reason(r *http.Response) (text string) {
	b, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(b))
	for _, w := range words.FindAllString(string(b), -1) {
		if len(w) > len(text) {
			text = w
		}
	}
	return ": " + text
}
