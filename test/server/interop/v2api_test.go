package interop

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
)

// v2Script is what tools of etcd 2 and 3.3 ask.
var v2Script = []string{
	"GET /v2/members", "GET /v2/members/leader", "GET /v2/members/zz", "GET /v2/machines", "GET /v2/stats/leader", "GET /v2/nosuch", "GET /v2",
	"GET /v2/keys?sorted=true", "GET /v2/keys/?sorted=true", "GET /v2/keys/a?sorted=true", "GET /v2/keys/a?recursive=true&sorted=true", "GET /v2/keys/a/b", "GET /v2/keys/a/b/", "GET /v2/keys/a/_c",
	"GET /v2/keys/none", "GET /v2/keys/a?recursive=abc", "GET /v2/keys/a/b?quorum=false&recursive=false&sorted=false",
	"PUT /v2/stats/self", "DELETE /v2/machines",
}

// passing is what moves by itself: the time that is left, and etcd's count of all changes.
var passing = regexp.MustCompile(`"(ttl|index)":[1-9][0-9]*`)

func v2Transcript(t *testing.T, m *cluster.Member) (lines []string) {
	t.Helper()
	for _, ask := range v2Script {
		method, path, _ := strings.Cut(ask, " ")
		req, err := http.NewRequest(method, m.ClientURL(), nil)
		must(t, err)
		req.URL.Opaque = "//" + req.URL.Host + path // as it is, dots and all
		res, err := http.DefaultTransport.RoundTrip(req)
		must(t, err)
		body, err := io.ReadAll(res.Body)
		must(t, err)
		_ = res.Body.Close()
		lines = append(lines, fmt.Sprintf("%s: %d %s %q index %v\n%s", ask, res.StatusCode, res.Header.Get("Content-Type"), res.Header.Get("X-Etcd-Cluster-Id"), res.Header.Get("X-Etcd-Index") > "0",
			strings.TrimSpace(passing.ReplaceAllString(string(body), `"$1":N`))))
	}
	for _, args := range []string{"cluster-health", "member list", "ls --sort -r /", "get /a/b"} {
		cmd := exec.Command(cluster.Peer(t, "3.3", "etcdctl"), append([]string{"--endpoints", m.ClientURL()}, strings.Fields(args)...)...)
		cmd.Env = append(os.Environ(), "ETCDCTL_API=2")
		out, err := cmd.CombinedOutput()
		lines = append(lines, fmt.Sprintf("etcdctl %s: %v\n%s", args, err, out))
	}
	return lines
}

// TestOldTools: what asks the v2 API finds the same cluster and the same keys when Theseus has
// taken over from the last etcd that served it.
func TestOldTools(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.4"), Args: []string{"--enable-v2"}})
	m := c.Members[0]
	for _, ask := range []string{"a/b?value=1", "a/_c?value=hidden", "a/d/e?value=%3C2%3E", "t?value=x&ttl=1000", "empty?dir=true"} {
		req, err := http.NewRequest(http.MethodPut, m.ClientURL()+"/v2/keys/"+ask, nil)
		must(t, err)
		res, err := http.DefaultClient.Do(req)
		must(t, err)
		_ = res.Body.Close()
		if res.StatusCode != http.StatusCreated {
			t.Fatal(ask, res.Status)
		}
	}
	want := v2Transcript(t, m)
	m.Stop()
	m.Binary = cluster.Theseus(t)
	m.Start()
	m.WaitHealthy()
	got := v2Transcript(t, m)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the v2 API differs (-etcd 3.4 +theseus):\n%s", diff)
	}
	req, _ := http.NewRequest(http.MethodPut, m.ClientURL()+"/v2/keys/a/b?value=2", nil)
	res, err := http.DefaultClient.Do(req)
	must(t, err)
	_ = res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Errorf("a write: %s", res.Status)
	}
}
