package interop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
)

// v2Call is a request of the v2 API. A body that starts with "{" is JSON, any other a form.
type v2Call struct{ method, path, body, login string }

// v2Reply is a response whose body may still be coming.
type v2Reply struct {
	*http.Response
	in        *bufio.Reader
	transport *http.Transport
}

// v2Open sends a request and waits for the headers. It follows no redirect.
func v2Open(t *testing.T, m *cluster.Member, c v2Call) v2Reply {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, c.method, m.ClientURL()+c.path, strings.NewReader(c.body))
	must(t, err)
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if strings.HasPrefix(c.body, "{") {
		req.Header.Set("Content-Type", "application/json")
	}
	if user, password, ok := strings.Cut(c.login, ":"); ok {
		req.SetBasicAuth(user, password)
	} else if c.login != "" {
		req.Header.Set("Authorization", c.login)
	}
	transport := new(http.Transport) // members restart, which would break a kept connection
	resp, err := transport.RoundTrip(req)
	must(t, err)
	return v2Reply{resp, bufio.NewReader(resp.Body), transport}
}

func (r v2Reply) rest(t *testing.T) string {
	t.Helper()
	defer r.transport.CloseIdleConnections()
	defer r.Body.Close()
	body, err := io.ReadAll(r.in)
	must(t, err)
	return string(body)
}

// v2Times match what depends on the clock.
var v2Times = regexp.MustCompile(`"expiration":"[^"]*"(,"ttl":-?[0-9]+)?`)

// String has the status and the headers that two clusters have in common.
func (r v2Reply) String() string {
	h := r.Header
	return fmt.Sprintf("%d type=%s index=%s allow=%s cluster=%t raft=%t,%t", r.StatusCode, h.Get("Content-Type"), h.Get("X-Etcd-Index"), h.Get("Allow"),
		h.Get("X-Etcd-Cluster-Id") != "", h.Get("X-Raft-Index") != "", h.Get("X-Raft-Term") != "")
}

// v2Want sends a request, demands a status, and returns the body and the v2 index.
func v2Want(t *testing.T, m *cluster.Member, status int, c v2Call) (body string, index uint64) {
	t.Helper()
	r := v2Open(t, m, c)
	if body = r.rest(t); r.StatusCode != status {
		t.Fatalf("%s: %s %.100s: %s: %s, want %d", m.Name, c.method, c.path, r.Status, body, status)
	}
	index, _ = strconv.ParseUint(r.Header.Get("X-Etcd-Index"), 10, 64) // 0 on routes that have none
	return body, index
}

// v2CatchUp waits until the member has applied all that is committed, and writes no v2 entry.
func v2CatchUp(t *testing.T, m *cluster.Member) {
	t.Helper()
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		resp, err := http.Post(m.ClientURL()+"/v3beta/kv/range", "application/json", strings.NewReader(`{"key":"eA=="}`))
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s: %w", resp.Status, body, err)
		}
		return ctx.Err()
	}))
}

// v2Cluster starts a cluster whose leader stays also on an overloaded machine: a v2 write is not
// repeated after an election, and a repeated one would move the index.
func v2Cluster(t *testing.T, o cluster.Options) *cluster.Cluster {
	t.Helper()
	o.Args = append(o.Args, "--election-timeout", "2000", "--initial-election-tick-advance=false")
	return cluster.New(t, o)
}

const publishedLine = "published local member to cluster through raft"

// awaitPublished waits until the member has published itself more often than before. Theseus may
// serve clients earlier, and the entry moves the v2 index.
func awaitPublished(t *testing.T, m *cluster.Member, before int) {
	t.Helper()
	must(t, cluster.Eventually(t, func(context.Context) error {
		if strings.Count(m.Log(), publishedLine) <= before {
			return fmt.Errorf("%s has not published itself", m.Name)
		}
		return nil
	}))
}

// v2TakeOver starts Theseus in the place of what the member runs.
func v2TakeOver(t *testing.T, m *cluster.Member, args ...string) {
	t.Helper()
	m.Stop()
	before := strings.Count(m.Log(), publishedLine)
	m.Binary, m.Args = cluster.Theseus(t), args
	m.Start()
	awaitPublished(t, m, before)
	m.WaitHealthy()
}
