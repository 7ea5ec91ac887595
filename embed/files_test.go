package embed

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"syscall"
	"testing"

	"theseus/config"
)

// The test lowers the limit of its whole process, so it must not be parallel.
func TestClientsLeaveDescriptorsForStorageAndPeers(t *testing.T) {
	metrics := freeURL(t)
	m, address := jsonMember(t, func(c *config.Config) {
		c.SnapshotCount, c.ReusePort, c.ListenMetricsURLs = 10, true, []url.URL{metrics}
	})
	existing := dialH2(t, address)
	var old syscall.Rlimit
	succeed(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &old))
	succeed(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 512, Max: old.Max}))
	defer func() { succeed(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &old)) }()

	for refused := false; !refused; {
		c, err := net.Dial("tcp", address)
		succeed(t, err)
		defer c.Close()
		spare, err := os.Open(os.DevNull)
		succeed(t, err)
		spare.Close()
		fmt.Fprint(c, "GET /version HTTP/1.1\r\nHost: a\r\n\r\n")
		_, err = http.ReadResponse(bufio.NewReader(c), nil)
		refused = err != nil
	}
	for range 50 { // each snapshot opens files
		postJSON(t, existing, "https://"+address+"/v3/kv/put", strings.NewReader(`{"key":"YQ=="}`))
	}
	for page, want := range map[string]string{
		m.cfg.ListenPeerURLs[0].String() + "/version": "etcdserver",
		metrics.String() + "/metrics":                 `theseus_network_connections_refused_total{port="client"} 1`,
	} {
		res, err := http.Get(page)
		succeed(t, err)
		defer res.Body.Close()
		if text, err := io.ReadAll(res.Body); err != nil || !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %s: %v", page, want, err)
		}
	}
}
