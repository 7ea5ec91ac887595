package interop

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// startProxy puts nginx or HAProxy before a cluster, as docs/operate/clients.md says, and returns
// its address.
func startProxy(t *testing.T, name string, c *cluster.Cluster) string {
	t.Helper()
	doc, err := os.ReadFile(filepath.Join(cluster.Root(), "docs/operate/clients.md"))
	must(t, err)
	config := regexp.MustCompile("(?s)```" + name + "\n(.*?)```").FindSubmatch(doc)
	if config == nil {
		t.Fatalf("docs/operate/clients.md has no configuration for %s", name)
	}
	host := cluster.FreeHost(t)
	address := host + ":2379"
	text := strings.NewReplacer("listen ", "listen "+host+":", "bind :", "bind "+host+":").Replace(string(config[1]))
	for i := range 3 {
		m := c.Members[i%len(c.Members)]
		text = strings.ReplaceAll(text, fmt.Sprintf("10.0.0.%d:2379", i+1), strings.TrimPrefix(m.ClientURL(), "http://"))
	}
	file := filepath.Join(t.TempDir(), "config")
	args := []string{"/usr/sbin/haproxy", "-db", "-f", file}
	if name == "nginx" {
		text += "events {}\n"
		args = []string{"/usr/sbin/nginx", "-c", file, "-e", "stderr", "-g", "daemon off; pid " + file + ".pid;"}
	}
	must(t, os.WriteFile(file, []byte(text), 0o600))
	runUntilEnd(t, args)
	must(t, cluster.Eventually(t, func(ctx context.Context) error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err == nil {
			_ = conn.Close()
		}
		return err
	}))
	return "http://" + address
}

// runUntilEnd runs a program until the test ends.
func runUntilEnd(t *testing.T, args []string) {
	t.Helper()
	var out strings.Builder
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	cmd.Stdout, cmd.Stderr = &out, &out
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said:\n%s", args[0], out.String())
		}
	})
}

// TestBalancersPassEveryProtocol watches over HTTP/1.1 and a WebSocket, and writes over gRPC.
func TestBalancersPassEveryProtocol(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	for name, jsonPort := range map[string]string{"haproxy": ":2379", "nginx": ":2378"} {
		t.Run(name, func(t *testing.T) {
			if _, err := os.Stat("/usr/sbin/" + name); err != nil {
				cluster.Missing(t, "%s is not installed", name)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			endpoint := startProxy(t, name, c)
			watch := strings.Replace(endpoint, ":2379", jsonPort, 1) + "/v3/watch"
			const create = `{"create_request":{"key":"YQ=="}}`

			req, err := http.NewRequestWithContext(ctx, http.MethodPost, watch, strings.NewReader(create))
			must(t, err)
			res, err := new(http.Transport).RoundTrip(req)
			must(t, err)
			defer res.Body.Close()
			direct := &websocket.DialOptions{HTTPClient: &http.Client{Transport: &http.Transport{}}}
			socket, _, err := websocket.Dial(ctx, watch, direct)
			must(t, err)
			defer func() { _ = socket.CloseNow() }()
			must(t, socket.Write(ctx, websocket.MessageText, []byte(create)))
			client, err := clientv3.NewFromURL(endpoint)
			must(t, err)
			defer client.Close()

			for _, stream := range []io.Reader{res.Body, websocket.NetConn(ctx, socket, websocket.MessageText)} {
				var message json.RawMessage
				in := json.NewDecoder(stream)
				must(t, in.Decode(&message))
				_, err = client.Put(ctx, "a", "b")
				must(t, err)
				if err := in.Decode(&message); err != nil || !strings.Contains(string(message), `"events"`) {
					t.Errorf("got %s, %v; want an event", message, err)
				}
			}
		})
	}
}
