//lint:file-ignore SA1019 http.ClientConn cannot send a ping.

package embed

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"
	"google.golang.org/protobuf/encoding/protojson"

	"theseus/config"
)

// allKeys is the range of the keys that putLarge writes.
const allKeys = `"key":"aw==","range_end":"bA=="`

func succeed(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// jsonMember starts a member whose client port takes both plain and TLS connections.
func jsonMember(t *testing.T, change ...func(*config.Config)) (m *Member, address string) {
	c, _ := pair(t)
	address = c.ListenClientURLs[0].Host
	c.InitialCluster, _, _ = strings.Cut(c.InitialCluster, ",")
	c.ClientTLS.Auto, c.UnsafeNoFsync = true, true
	c.ListenClientURLs = append(c.ListenClientURLs, url.URL{Scheme: "https", Host: address})
	for _, fn := range change {
		fn(c)
	}
	return started(t, c), address
}

func putLarge(t *testing.T, m *Member, keys, size int) {
	for i := range keys {
		r := &pb.PutRequest{Key: fmt.Appendf(nil, "k%03d", i), Value: bytes.Repeat([]byte{byte(i)}, size)}
		_, err := m.Server().Put(t.Context(), r, nil)
		succeed(t, err)
	}
}

//nolint:staticcheck // http.ClientConn cannot send a ping
func dialH2(t *testing.T, address string) *http2.ClientConn {
	c, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	succeed(t, err)
	t.Cleanup(func() { c.Close() })
	client, err := new(http2.Transport).NewClientConn(c)
	succeed(t, err)
	return client
}

func postJSON(t *testing.T, via http.RoundTripper, url string, body io.Reader) io.Reader {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
	succeed(t, err)
	res, err := via.RoundTrip(req)
	succeed(t, err)
	t.Cleanup(func() { res.Body.Close() })
	types := res.Header.Get("Content-Type") + " " + res.Header.Get("Grpc-Metadata-Content-Type")
	if res.StatusCode != http.StatusOK || types != "application/json application/grpc" {
		t.Fatalf("%s: %s, %v", url, res.Status, res.Header)
	}
	return res.Body
}

// converse sends each request after the response to the one before, and returns the responses.
func converse(t *testing.T, protocol, address, path string, requests ...string) (responses []json.RawMessage) {
	t.Helper()
	if protocol == "ws" {
		conn, _, err := websocket.Dial(t.Context(), "ws://"+address+path, nil)
		succeed(t, err)
		defer func() { _ = conn.CloseNow() }()
		conn.SetReadLimit(-1)
		for _, request := range requests {
			succeed(t, conn.Write(t.Context(), websocket.MessageText, []byte(request)))
			_, response, err := conn.Read(t.Context())
			succeed(t, err)
			responses = append(responses, response)
		}
		return responses
	}
	var via http.RoundTripper = &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	if protocol == "h2" {
		via, protocol = dialH2(t, address), "https"
	}
	rest, send := io.Pipe()
	defer send.Close()
	if len(requests) == 1 {
		send.Close()
	}
	body := io.MultiReader(strings.NewReader(requests[0]), rest)
	in := json.NewDecoder(postJSON(t, via, protocol+"://"+address+path, body))
	responses = make([]json.RawMessage, len(requests))
	for i, request := range requests {
		if i > 0 {
			fmt.Fprint(send, request)
		}
		succeed(t, in.Decode(&responses[i]))
	}
	return responses
}

func TestJSONOverEveryProtocol(t *testing.T) {
	m, address := jsonMember(t)
	const keys, size = 3, 100_001
	for _, protocol := range []string{"http", "https", "h2", "ws"} {
		t.Run(protocol, func(t *testing.T) {
			from := m.Server().Header(0).Revision + 1
			putLarge(t, m, keys, size)
			expect := func(path string, steps ...string) {
				t.Helper()
				requests, wants := steps[:len(steps)/2], steps[len(steps)/2:]
				for i, got := range converse(t, protocol, address, path, requests...) {
					if !json.Valid(got) || !bytes.Contains(got, []byte(wants[i])) {
						t.Errorf("%s %s: got %.200s", path, requests[i], got)
					}
				}
			}
			last := strings.Repeat("AgIC", size/3) + `AgI="`
			watch := fmt.Sprintf(`{"create_request":{"key":"azAwMg==","start_revision":%d}}`, from)
			expect("/v3/watch", watch, " ", `{"cancel_request":{}}`, `"created"`, last, `"canceled"`)
			expect("/v3beta/watch", `{"create_request":{"key":"eg=="}}`, `{"progress_request":{}}`, "created", `"-1"`)
			expect("/v3/lease/keepalive", `{"ID":771}`, `{"ID":772}`, `"771"`, `"772"`)
			expect("/v3/kv/txn", `{"success":[{"request_range":{`+allKeys+`}}]}`, last)

			var list pb.RangeResponse
			succeed(t, protojson.Unmarshal(converse(t, protocol, address, "/v3/kv/range", "{"+allKeys+"}")[0], &list))
			if list.Count != keys || len(list.Kvs) != keys || bytes.Count(list.Kvs[1].Value, []byte{1}) != size {
				t.Errorf("the range has %d of %d keys, or a wrong value", len(list.Kvs), list.Count)
			}
			expect("/v3/kv/deleterange", `{"prev_kv":true,`+allKeys+"}", last)
		})
	}
}

func TestManyJSONWatchesAndPingsOnOneConnection(t *testing.T) {
	separate := url.URL{Scheme: "https", Host: freeURL(t).Host}
	_, shared := jsonMember(t)
	jsonMember(t, func(c *config.Config) { c.ListenClientHTTPURLs = []url.URL{separate} })
	for _, address := range []string{shared, separate.Host} {
		conn := dialH2(t, address)
		for range 10 {
			succeed(t, conn.Ping(t.Context()))
		}
		for range 300 {
			postJSON(t, conn, "https://"+address+"/v3/watch", strings.NewReader(`{"create_request":{"key":"YQ=="}}`))
		}
		postJSON(t, conn, "https://"+address+"/v3/kv/put", strings.NewReader(`{"key":"Yg=="}`))
	}
}

func TestUnreadJSONRangesHoldLittleMemory(t *testing.T) {
	const megabytes, clients = 16, 4
	m, address := jsonMember(t, func(c *config.Config) { c.MemoryBudget = 1 << 30 })
	putLarge(t, m, megabytes, 1<<20)
	live := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc >> 20)
	}
	before := live()
	var last io.Reader
	for range clients {
		last = postJSON(t, &http.Transport{}, "http://"+address+"/v3/kv/range", strings.NewReader("{"+allKeys+"}"))
	}
	if grown := live() - before; grown > megabytes*clients/2 {
		t.Errorf("%d unread responses of %d MiB hold %d MiB", clients, megabytes, grown)
	}
	succeed(t, m.gateway.Close())
	if n, err := io.Copy(io.Discard, last); err == nil && n < megabytes<<20 {
		t.Errorf("an interrupted response ended without an error after %d bytes", n)
	}
}

// A member that stops closes its gateway before its clients' HTTP connections.
func TestJSONRequestToAStoppingMemberIsUnavailable(t *testing.T) {
	m, address := jsonMember(t)
	succeed(t, m.gateway.Close())
	for _, path := range []string{"/v3/kv/put", "/v3/watch", "/v3/lock/lock"} {
		resp, err := http.Post("http://"+address+path, "application/json", strings.NewReader("{}"))
		succeed(t, err)
		body, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		succeed(t, err)
		if resp.StatusCode != http.StatusServiceUnavailable || !bytes.Contains(body, []byte("server stopped")) {
			t.Errorf("%s: %s: %s", path, resp.Status, body)
		}
	}
}

func TestLargeJSONEventIsOneChunk(t *testing.T) {
	m, address := jsonMember(t)
	putLarge(t, m, 1, 300_000)
	c, err := net.Dial("tcp", address)
	succeed(t, err)
	defer c.Close()
	body := `{"create_request":{"start_revision":1,` + allKeys + `}}`
	fmt.Fprintf(c, "POST /v3/watch HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	var line []byte // a chunk ends with a line
	for in := bufio.NewReader(c); !bytes.Contains(line, []byte(`"events"`)); succeed(t, err) {
		line, err = in.ReadBytes('\n')
	}
	if !json.Valid(line) {
		t.Errorf("the event was cut after %d bytes", len(line))
	}
}
