package interop

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
)

// talk is one long call of a JSON client and the notes that it takes.
type talk struct {
	t     *testing.T
	m     *cluster.Member
	notes []string
}

func (k *talk) note(format string, args ...any) {
	line := fmt.Sprintf(format, args...)
	k.notes = append(k.notes, loose.Replace(volatile.ReplaceAllString(line, "")))
}

// call makes a plain call and notes nothing.
func (k *talk) call(path, body string) {
	k.t.Helper()
	res, err := http.Post(k.m.ClientURL()+path, "application/json", strings.NewReader(body))
	must(k.t, err)
	b, _ := io.ReadAll(res.Body)
	_ = res.Body.Close()
	if res.StatusCode != http.StatusOK {
		k.t.Fatalf("%s %s: %s", path, body, b)
	}
}

// watchers waits until so many watchers are open at the member.
func (k *talk) watchers(n int) {
	k.t.Helper()
	must(k.t, cluster.Eventually(k.t, func(context.Context) error {
		text, err := k.m.HTTP("/metrics")
		if err == nil && !strings.Contains(text, fmt.Sprintf("\netcd_debugging_mvcc_watcher_total %d\n", n)) {
			err = fmt.Errorf("there are not %d watchers", n)
		}
		return err
	}))
}

// observe opens a stream before there is anything to tell of, hears of a leader and of what
// it proclaims, and goes away.
func (k *talk) observe() {
	k.t.Helper()
	ctx, leave := context.WithCancel(k.t.Context())
	defer leave()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, k.m.ClientURL()+"/v3/election/observe", strings.NewReader(`{"name":"ZWw="}`))
	must(k.t, err)
	answer := make(chan *http.Response)
	go func() {
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			k.t.Error(err)
		}
		answer <- res
	}()
	k.watchers(1)
	k.call("/v3/lease/grant", `{"TTL":"100","ID":"123"}`)
	k.call("/v3/election/campaign", `{"name":"ZWw=","value":"dg==","lease":"123"}`)
	res := <-answer
	if k.t.Failed() {
		return
	}
	k.note("observe %d %s", res.StatusCode, res.Header["Grpc-Metadata-Content-Type"])
	lines := bufio.NewScanner(res.Body)
	lines.Scan()
	k.note("%s", lines.Text())
	k.call("/v3/election/proclaim", `{"leader":{"name":"ZWw=","key":"ZWwvN2I=","rev":"2","lease":"123"},"value":"dzI="}`)
	lines.Scan()
	k.note("%s", lines.Text())
	leave()
	k.watchers(0)
}

// socket says each line of a script over a WebSocket. One that begins with a blank is a
// plain call in between; after each of the others an answer is awaited.
func (k *talk) socket(path string, o *websocket.DialOptions, script ...string) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), 20*time.Second)
	defer cancel()
	conn, res, err := websocket.Dial(ctx, "ws"+strings.TrimPrefix(k.m.ClientURL(), "http")+path, o)
	if err != nil {
		code := 0
		if res != nil {
			code = res.StatusCode
		}
		k.note("socket %s refused: %d", path, code)
		return
	}
	defer func() { _ = conn.CloseNow() }()
	k.note("socket %s %q", path, conn.Subprotocol())
	for _, line := range script {
		if call, plain := strings.CutPrefix(line, " "); plain {
			path, body, _ := strings.Cut(call, " ")
			k.call(path, body)
		} else {
			must(k.t, conn.Write(ctx, websocket.MessageText, []byte(line)))
		}
		_, b, err := conn.Read(ctx)
		if err != nil {
			k.note("%s: ended, in time: %v", line, ctx.Err() == nil)
			return
		}
		k.note("%s: %s", line, b)
	}
}

func gatewayTranscript(t *testing.T, b cluster.Binary) []string {
	t.Helper()
	c := cluster.New(t, cluster.Options{Binary: b})
	waitVersions(t, c, "3.7")
	k := &talk{t: t, m: c.Members[0]}
	k.observe()
	k.socket("/v3/watch", nil,
		`{"create_request":{"key":"YQ=="}}`, `{"progress_request":{}}`,
		` /v3/kv/put {"key":"YQ==","value":"Yg=="}`,
		`{"create_request":{"key":"YQ==","watch_id":"7","start_revision":"5"}}`, `{"cancel_request":{"watch_id":"7"}}`)
	k.watchers(0) // it has gone without a word
	k.socket("/v3/lease/keepalive", nil, `{"ID":"123"}`, `{"ID":"5"}`, `{"ID":"123"}`)
	k.socket("/v3/watch", &websocket.DialOptions{Subprotocols: []string{"Bearer", "token"}, HTTPHeader: http.Header{"Origin": {"http://elsewhere"}}},
		`{"create_request":{"key":"YQ=="}}`)
	k.socket("/version", nil)
	if b.Ours() {
		k.stop()
	}
	return k.notes
}

// stop ends the member while a watch is open: its client must hear of that as Unavailable,
// to try elsewhere. Etcd says so or Canceled, as it happens.
func (k *talk) stop() {
	k.t.Helper()
	res, err := http.Post(k.m.ClientURL()+"/v3/watch", "application/json", strings.NewReader(`{"create_request":{"key":"YQ=="}}`))
	must(k.t, err)
	defer func() { _ = res.Body.Close() }()
	lines := bufio.NewScanner(res.Body)
	lines.Scan()
	must(k.t, syscall.Kill(k.m.PID(), syscall.SIGTERM))
	lines.Scan()
	if end := loose.Replace(volatile.ReplaceAllString(lines.Text(), "")); !strings.HasPrefix(end, `{"error":{"code":14,`) {
		k.t.Errorf("a watch ends with %q, %v", end, lines.Err())
	}
}

// TestSameStreams: the streams of the JSON gateway, both ways, with a late first answer,
// errors before and after it, and clients that go away.
func TestSameStreams(t *testing.T) {
	want := gatewayTranscript(t, cluster.Etcd(t, "3.7"))
	got := gatewayTranscript(t, cluster.Theseus(t))
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("streams differ (-etcd 3.7 +theseus):\n%s", diff)
	}
	if testing.Verbose() {
		t.Log(strings.Join(got, "\n"))
	}
}
