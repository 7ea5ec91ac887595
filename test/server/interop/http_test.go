package interop

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"theseus/test/harness/cluster"
	"theseus/test/harness/compat"
)

// httpScript is asked of the client ports of both.
var httpScript = []struct{ method, path, body string }{
	{"GET", "/version", ""}, {"POST", "/version", ""}, {"GET", "/health", ""}, {"POST", "/health", ""},
	{"GET", "/health?serializable=true", ""}, {"GET", "/livez", ""}, {"GET", "/livez?verbose", ""}, {"GET", "/readyz", ""},
	{"GET", "/readyz/data_corruption", ""}, {"GET", "/readyz/nosuch", ""}, {"GET", "/readyz?exclude=data_corruption", ""},
	{"GET", "/", ""}, {"GET", "/nosuch", ""}, {"OPTIONS", "/version", ""}, {"GET", "/debug/pprof/", ""}, {"GET", "/v2/keys/", ""},
	{"POST", "/v3/kv/put", `{"key":"Zm9v","value":"YmFy"}`},
	{"POST", "/v3/kv/range", `{"key":"Zm9v"}`},
	{"POST", "/v3/kv/range", `{}`},
	{"POST", "/v3/kv/range", `{bad`},
	{"GET", "/v3/kv/range", ``},
	{"POST", "/v3/nosuch", `{}`},
	{"POST", "/v3beta/kv/range", `{"key":"Zm9v"}`},
	{"POST", "/v3/kv/txn", `{"compare":[{"target":"CREATE","key":"Zm9v","createRevision":"2"}],"success":[{"requestPut":{"key":"Zm9v","value":"YmFy"}}]}`},
	{"POST", "/v3/kv/deleterange", `{"key":"Zm9v","prev_kv":true}`},
	{"POST", "/v3/lease/grant", `{"TTL":"100","ID":"123"}`},
	{"POST", "/v3/lease/leases", `{}`},
	{"POST", "/v3/lease/keepalive", `{"ID":"123"}`},
	{"POST", "/v3/lease/revoke", `{"ID":"123"}`},
	{"POST", "/v3/lease/revoke", `{"ID":"123"}`},
	{"POST", "/v3/kv/compaction", `{"revision":"100"}`},
	{"POST", "/v3/maintenance/defragment", `{}`},
	{"POST", "/v3/auth/authenticate", `{"name":"a","password":"b"}`},
	{"POST", "/v3/auth/status", `{}`},
	{"POST", "/v3/election/leader", `{"name":"bm8="}`},
	{"POST", "/v3/lock/unlock", `{"key":"bm8="}`},
}

var (
	// What differs from run to run, and what errors have besides for clients of etcd up to 3.5.
	volatile = regexp.MustCompile(`"(cluster_id|member_id|raft_term)":\s*"[0-9]+",?\s*|"(error|http_status)":"([^"\\]|\\.)*",|"(grpc|http)_code":\d+,`)
	// protojson puts spaces where it likes, by the build.
	loose   = strings.NewReplacer(": ", ":", ", ", ",")
	product = regexp.MustCompile(`,"theseus":"[^"]*"`)
)

func httpTranscript(t *testing.T, b cluster.Binary) []string {
	t.Helper()
	c := cluster.New(t, cluster.Options{Binary: b})
	waitVersions(t, c, "3.7") // a member serves before its first cluster version is decided
	cli := http.Client{Timeout: time.Minute}
	var lines []string
	for _, q := range httpScript {
		req, err := http.NewRequest(q.method, c.Members[0].ClientURL()+q.path, bytes.NewReader([]byte(q.body)))
		must(t, err)
		resp, err := cli.Do(req)
		must(t, err)
		body, err := io.ReadAll(resp.Body)
		must(t, err)
		_ = resp.Body.Close()
		text := loose.Replace(volatile.ReplaceAllString(string(body), ""))
		text = product.ReplaceAllString(text, "")
		if strings.Contains(q.path, "verbose") { // the checks come in no order
			text = fmt.Sprint(len(text))
		}
		h := resp.Header
		lines = append(lines, fmt.Sprintf("%s %s %s\n  %d %q %q %q %q\n  %q", q.method, q.path, q.body, resp.StatusCode,
			h.Get("Content-Type"), h.Get("Allow"), h.Get("Access-Control-Allow-Origin"), h.Get("Grpc-Metadata-Content-Type"), text))
	}
	return lines
}

// anyPatch compares texts without the patch release of 3.7, in which etcd may be ahead.
var anyPatch = cmpopts.AcyclicTransformer("anyPatch", func(text string) string {
	return patchRelease.ReplaceAllString(text, "3.7.x")
})

var patchRelease = regexp.MustCompile(`\b3\.7\.[1-9]\d*\b`)

// TestSameHTTP compares status, headers and bodies of the client port.
func TestSameHTTP(t *testing.T) {
	want := httpTranscript(t, cluster.Etcd(t, "3.7"))
	got := httpTranscript(t, cluster.Theseus(t))
	if diff := cmp.Diff(want, got, anyPatch); diff != "" {
		t.Fatalf("HTTP differs (-etcd 3.7 +theseus):\n%s", diff)
	}
	rows := []compat.Row{
		{Name: "/config/local/log", Is: compat.Refused, Note: "only in etcd 3.4 and older; use `--log-level`"},
		{Name: "/v2/", Is: compat.Better, Note: "only in etcd 3.5 and older; Theseus serves [the v2 API](../operate/v2.md) at every cluster version"},
		{Name: "/v3alpha/", Is: compat.Better, Note: "only in etcd 3.3 and older; served like `/v3/`"},
	}
	for i, q := range httpScript {
		path, _, _ := strings.Cut(q.path, "?")
		row := compat.Row{Name: path, Is: compat.Same}
		if !slices.Contains(rows, row) && !strings.Contains(want[i], "\n  404 ") {
			rows = append(rows, row)
		}
	}
	slices.SortFunc(rows, func(a, b compat.Row) int { return strings.Compare(a.Name, b.Name) })
	compat.Table(t, "http", "path", rows)
}
