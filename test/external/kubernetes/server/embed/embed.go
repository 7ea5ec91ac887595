// Package embed takes the place of etcd's package of the same name in the tests of
// Kubernetes, which start their servers through it: here each is a process of the binary
// that the variable THESEUS names. It has what those tests use, and no more.
package embed

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"
)

// Config has etcd's names for what becomes a flag.
type Config struct {
	Name, Dir, InitialCluster             string
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	ListenClientUrls, AdvertiseClientUrls []url.URL
	ClientTLSInfo                         transport.TLSInfo
	WatchProgressNotifyInterval           time.Duration
	QuotaBackendBytes                     int64
	UnsafeNoFsync                         bool
	ZapLoggerBuilder                      func(*Config) error

	log *zap.Logger
}

func NewConfig() *Config {
	return &Config{Name: "default", WatchProgressNotifyInterval: 10 * time.Minute, log: zap.NewNop()}
}

func (c *Config) InitialClusterFromName(name string) string {
	return name + "=" + c.AdvertisePeerUrls[0].String()
}

// NewZapLoggerBuilder lets what the server reports as an error appear in the test's log.
func NewZapLoggerBuilder(log *zap.Logger) func(*Config) error {
	return func(c *Config) error {
		c.log = log
		return nil
	}
}

func (c *Config) flags() []string {
	flags := []string{
		"--name=" + c.Name,
		"--data-dir=" + c.Dir,
		"--initial-cluster=" + c.InitialCluster,
		"--listen-peer-urls=" + join(c.ListenPeerUrls),
		"--initial-advertise-peer-urls=" + join(c.AdvertisePeerUrls),
		"--listen-client-urls=" + join(c.ListenClientUrls),
		"--advertise-client-urls=" + join(c.AdvertiseClientUrls),
		"--watch-progress-notify-interval=" + c.WatchProgressNotifyInterval.String(),
		fmt.Sprintf("--quota-backend-bytes=%d", c.QuotaBackendBytes),
		fmt.Sprintf("--unsafe-no-fsync=%t", c.UnsafeNoFsync),
	}
	if tls := c.ClientTLSInfo; !tls.Empty() {
		flags = append(flags, "--cert-file="+tls.CertFile, "--key-file="+tls.KeyFile, "--trusted-ca-file="+tls.TrustedCAFile)
	}
	return flags
}

func join(urls []url.URL) string {
	var texts []string
	for _, u := range urls {
		texts = append(texts, u.String())
	}
	return strings.Join(texts, ",")
}

// Etcd is one server that runs.
type Etcd struct {
	Server *Server

	cmd     *exec.Cmd
	closed  atomic.Bool
	ended   chan struct{} // closed when the process is gone
	failure chan error
}

// Server is what the tests ask of a server itself.
type Server struct {
	etcd  *Etcd
	urls  []string
	ready chan struct{}
}

// StartEtcd starts a server as a process, which ends with the test at the latest.
func StartEtcd(c *Config) (*Etcd, error) {
	binary := os.Getenv("THESEUS")
	if binary == "" {
		return nil, errors.New("THESEUS does not name the server's binary: run make long AREA=kubernetes-storage")
	}
	if c.ZapLoggerBuilder != nil {
		if err := c.ZapLoggerBuilder(c); err != nil {
			return nil, err
		}
	}
	e := &Etcd{cmd: exec.Command(binary, append([]string{"serve"}, c.flags()...)...), ended: make(chan struct{}), failure: make(chan error, 1)}
	e.Server = &Server{etcd: e, ready: make(chan struct{})}
	for _, u := range c.AdvertiseClientUrls {
		e.Server.urls = append(e.Server.urls, u.String())
	}
	e.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	log, err := e.cmd.StderrPipe()
	if err != nil {
		return nil, err
	}
	if err := e.cmd.Start(); err != nil {
		return nil, err
	}
	go e.follow(log, c.log)
	return e, nil
}

// follow reads the server's log to its end, which is the end of the process.
func (e *Etcd) follow(log io.Reader, test *zap.Logger) {
	defer close(e.ended)
	defer close(e.failure)
	ready := false
	lines := bufio.NewReader(log)
	for {
		line, err := lines.ReadBytes('\n')
		if !ready && bytes.Contains(line, []byte(`"ready to serve client requests"`)) {
			ready = true
			close(e.Server.ready)
		}
		if bytes.Contains(line, []byte(`"level":"error"`)) || bytes.Contains(line, []byte(`"level":"fatal"`)) {
			test.Error(string(line))
		}
		if err != nil {
			break
		}
	}
	// Like etcd it ends by the signal that it was sent.
	if err := e.cmd.Wait(); !e.closed.Load() {
		e.failure <- fmt.Errorf("the server ended by itself: %v", err)
	}
}

// Close ends the server as an operator does, and returns when it is gone.
func (e *Etcd) Close() {
	if !e.closed.Swap(true) {
		_ = e.cmd.Process.Signal(syscall.SIGTERM)
	}
	<-e.ended
}

// Err tells why the server ended, and nil if it was asked to.
func (e *Etcd) Err() <-chan error { return e.failure }

func (s *Server) ReadyNotify() <-chan struct{} { return s.ready }

func (s *Server) Stop() { s.etcd.Close() }

func (s *Server) Cluster() *Server { return s }

func (s *Server) ClientURLs() []string { return s.urls }
