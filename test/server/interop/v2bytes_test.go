package interop

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/test/harness/cluster"
)

// TestV2Bytes follows keys that are not UTF-8 from etcd's log through a snapshot of Theseus, and back.
func TestV2Bytes(t *testing.T) {
	t.Parallel()
	etcd := cluster.Etcd(t, "3.5")
	m := v2Cluster(t, cluster.Options{Binary: etcd, Args: []string{"--enable-v2"}}).Members[0]
	v2Create(t, m, "/d/%E9", "value=%E9")
	v2Create(t, m, "/alone%E9", "value=%E9")
	args := []string{"--snapshot-count", "5", "--emulate-version", "3.5"}
	v2TakeOver(t, m, args...)
	v2Create(t, m, "/d/%EF%BF%BD", "value=%EF%BF%BD")
	v2Create(t, m, "/d/%E8", "value=%E8")
	snapshots := strings.Count(m.Log(), "saved snapshot")
	for i := 0; strings.Count(m.Log(), "saved snapshot") < snapshots+2; i++ {
		v2Create(t, m, fmt.Sprint("/filler/", i), "")
	}
	v2TakeOver(t, m, args...)
	for _, name := range []string{"%E8", "%E9", "%EF%BF%BD"} {
		v2Want(t, m, http.StatusPreconditionFailed, v2Call{method: "DELETE", path: "/v2/keys/d/" + name + "?prevValue=%FF"})
		v2Want(t, m, http.StatusOK, v2Call{method: "PUT", path: "/v2/keys/d/" + name + "?prevValue=" + name + "&value=new"})
	}
	v2Want(t, m, http.StatusNotFound, v2Call{method: "GET", path: "/v2/keys/d/%FF"})

	m.Stop()
	m.Binary, m.Args = etcd, nil
	m.Start()
	m.WaitHealthy()
	v2Want(t, m, http.StatusOK, v2Call{method: "PUT", path: "/v2/keys/alone%EF%BF%BD?prevValue=%EF%BF%BD&value=new"})
}

// TestHTTPCorners sends requests that Go's client would not, and then closes the sending side.
func TestHTTPCorners(t *testing.T) {
	t.Parallel()
	request := func(line, kind, body string) string {
		return fmt.Sprintf("%s HTTP/1.1\r\nHost: h\r\nContent-Type: application/%s\r\nContent-Length: %d\r\n\r\n%s", line, kind, len(body), body)
	}
	form := func(line, body string) string { return request(line, "x-www-form-urlencoded", body) }
	for _, binary := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		m := v2Cluster(t, cluster.Options{Binary: binary, Args: []string{"--enable-v2"}}).Members[0]
		for i := range 5 {
			for _, c := range []struct {
				send string
				want []string
				ours bool // etcd cancels it
			}{
				{form(fmt.Sprint("PUT /v2/keys/k", i), "value=1"), []string{"201"}, false},
				{form("GET /v2/keys/k0?quorum=true", ""), []string{"200"}, false},
				{form("GET /v2/keys/?recursive=true", ""), []string{"200"}, false},
				{form("GET /v2/keys/never?wait=true", ""), []string{"200"}, false}, // and it ends
				{form("POST /v2/keys/q", "value=1") + "\r\n" + form("GET /v2/keys/q", ""), []string{"201", "200"}, false},
				{request(fmt.Sprint("PUT /v2/auth/roles/r", i), "json", fmt.Sprintf(`{"role":"r%d"}`, i)), []string{"201"}, false},
				{request("POST /v3/kv/put", "json", `{"key":"YQ=="}`), []string{"200"}, true},
			} {
				if c.ours && !binary.Ours() {
					continue
				}
				if got := halfClosed(t, m, c.send); !slices.Equal(got, c.want) {
					t.Fatalf("%s: %q: statuses %v, want %v", binary.Name, c.send, got, c.want)
				}
			}
		}
	}
}

var statusLines = regexp.MustCompile(`HTTP/1.1 (\d+)`)

func halfClosed(t *testing.T, m *cluster.Member, requests string) (statuses []string) {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(m.ClientURL(), "http://"))
	must(t, err)
	defer conn.Close()
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(conn, requests)
	must(t, err)
	must(t, conn.(*net.TCPConn).CloseWrite())
	responses, err := io.ReadAll(conn)
	must(t, err)
	for _, match := range statusLines.FindAllSubmatch(responses, -1) {
		statuses = append(statuses, string(match[1]))
	}
	return statuses
}
