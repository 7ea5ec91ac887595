package clusterops

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/host"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
)

// Member is a member's definition: a process or a container with its own loopback address.
type Member struct {
	Name    string
	DataDir string    // on this machine
	Spec    host.Spec // call Cluster.WriteInventory after a change
	Standby bool      // likewise

	c       *Cluster
	address string
	dir     string // holds DataDir; a container has it mounted
}

func (c *Cluster) newMember(name string) *Member {
	m := &Member{Name: name, c: c, address: cluster.FreeHost(c.t), dir: c.t.TempDir()}
	m.DataDir = filepath.Join(m.dir, "data")
	if c.o.Link != nil {
		c.o.Link.attach(m)
	}
	if c.CA != nil {
		c.CA.Issue(m.address, name, 3, m.address, "127.0.0.1") // connections come from 127.0.0.1
	}
	return m
}

// define creates the member's command line or container.
func (m *Member) define(initial string) {
	c := m.c
	c.t.Helper()
	flags := []string{"--name", m.Name, "--data-dir", m.DataDir, "--initial-cluster", initial,
		"--listen-client-urls", m.ClientURL(), "--advertise-client-urls", m.ClientURL(),
		"--listen-peer-urls", m.url(2380), "--initial-advertise-peer-urls", m.PeerURL()}
	if c.CA != nil {
		for _, port := range []string{"--", "--peer-"} {
			flags = append(flags, port+"cert-file", m.CertFile(), port+"key-file", c.CA.Path(m.address+".key"),
				port+"trusted-ca-file", c.CA.Path("ca.pem"), port+"client-cert-auth")
		}
	}
	if c.o.Auth && c.o.Binary.Name != "3.0" {
		flags = append(flags, "--bcrypt-cost", "4")
	}
	flags = append(flags, c.o.Args...)
	if c.o.Docker {
		m.createContainer(flags)
	} else {
		m.Spec = host.Spec{Kind: "process", Command: slices.Concat([]string{c.o.Binary.Path}, c.o.Binary.Args, flags), Dir: m.dir, PIDFile: filepath.Join(m.dir, "pid")}
	}
	spec := m.Spec // the test may break m.Spec on purpose
	c.t.Cleanup(func() {
		m.Spec = spec
		if c.t.Failed() {
			c.t.Logf("--- log of %s at %s\n%s", m.Name, m.address, m.tail(15))
		}
		if !c.o.Docker {
			m.Kill()
		}
	})
}

func (m *Member) url(port int) string {
	if m.c.o.TLS {
		return fmt.Sprintf("https://%s:%d", m.address, port)
	}
	return fmt.Sprintf("http://%s:%d", m.address, port)
}

// ClientURL returns the member's client URL.
func (m *Member) ClientURL() string { return m.url(2379) }

// PeerURL returns the member's peer URL.
func (m *Member) PeerURL() string {
	if m.c.o.Link != nil {
		return m.url(linkPort)
	}
	return m.url(2380)
}

// CertFile returns the path of the member's certificate, in a cluster with TLS.
func (m *Member) CertFile() string { return m.c.CA.Path(m.address + ".pem") }

// do calls f with the member's executor.
func (m *Member) do(f func(executor.Executor, context.Context) error) {
	m.c.t.Helper()
	x, err := host.New(m.Spec)
	m.c.must(err)
	defer func() { _ = x.Close() }()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	m.c.must(f(x, ctx))
}

// Start starts the member and does not wait for it to serve. The member may exit, at once or later.
func (m *Member) Start() {
	m.c.t.Helper()
	m.do(func(x executor.Executor, ctx context.Context) error {
		err := x.Start(ctx)
		if failed, ok := errors.AsType[*executor.StartError](err); ok && failed.Cause == executor.Exited {
			m.c.t.Logf("%s: %v", m.Name, err)
			return nil
		}
		return err
	})
}

// Stop stops the member gracefully.
func (m *Member) Stop() { m.c.t.Helper(); m.do(executor.Executor.Stop) }

// State returns what the member's host reports. Its ID differs for each start.
func (m *Member) State() (state executor.State) {
	m.c.t.Helper()
	m.do(func(x executor.Executor, ctx context.Context) (err error) {
		state, err = x.Inspect(ctx)
		return err
	})
	return state
}

// Running reports whether the member's process or container runs.
func (m *Member) Running() bool { m.c.t.Helper(); return m.State().Running }

// Kill is kill -9. The member stays down.
func (m *Member) Kill() {
	m.c.t.Helper()
	m.c.must(cluster.Eventually(m.c.t, func(context.Context) error {
		state := m.State()
		switch {
		case !state.Running:
			return nil
		case m.c.o.Docker:
			_, _ = docker("kill", m.Spec.Container) // it may have just exited
		default:
			_ = syscall.Kill(state.PID, syscall.SIGKILL)
		}
		return fmt.Errorf("%s is still running", m.Name)
	}))
}

// Wipe kills the member and deletes its data directory.
func (m *Member) Wipe() {
	m.c.t.Helper()
	m.Kill()
	m.c.must(os.RemoveAll(m.DataDir))
}

// Log returns the end of the member's output.
func (m *Member) Log() string { m.c.t.Helper(); return m.tail(2000) }

func (m *Member) tail(n int) string {
	var lines []string
	m.do(func(x executor.Executor, ctx context.Context) (err error) {
		lines, err = x.Logs(ctx, n)
		return err
	})
	return strings.Join(lines, "\n")
}

// ID waits until the member responds, and returns its member ID.
func (m *Member) ID() (id uint64) {
	m.c.t.Helper()
	m.c.must(cluster.Eventually(m.c.t, func(ctx context.Context) error {
		status, err := m.status(ctx)
		if err == nil {
			id = status.Header.MemberId
		}
		return err
	}))
	return id
}

func (m *Member) status(ctx context.Context) (status *clientv3.StatusResponse, err error) {
	err = m.c.with(m, func(client *clientv3.Client) error {
		status, err = client.Status(ctx, m.ClientURL())
		return err
	})
	return status, err
}

func (m *Member) get(ctx context.Context, path string) (string, error) {
	transport := &http.Transport{DisableKeepAlives: true}
	if m.c.CA != nil {
		transport.TLSClientConfig = m.c.CA.Client("client")
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, m.ClientURL()+path, nil)
	if err != nil {
		return "", err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	return string(body), err
}
