package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	v2store "theseus/internal/statemachine/v2/store"
)

// The whole v2 API is tested against real etcd in test/server/interop.

// TestV2ListingsWait: a flat directory can be as large as the store, so its listing waits like a
// recursive one. A single key does not.
func TestV2ListingsWait(t *testing.T) {
	store, err := v2store.FromEntries(1, []v2store.Node{{Path: "/1/dir/key", Value: "v"}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	busy := &v2{listings: make(chan struct{})}
	for key, want := range map[string]error{"/dir": context.Canceled, "/dir?recursive=true": context.Canceled, "/dir/key": nil} {
		r, c := httptest.NewRequestWithContext(ctx, http.MethodGet, v2KeysPath+key, nil), new(keyCall)
		if c.keyRequest, err = parseKeyRequest(r); err != nil {
			t.Fatal(err)
		}
		c.who.accounts.Store = store
		if err := busy.runKey(r, c, nil); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", key, err, want)
		}
	}
}

// FuzzKeyRequest: no request leaves the users' keys, or gets an expiration in the past.
func FuzzKeyRequest(f *testing.F) {
	f.Add("/a", "ttl=18446744073709551615", "value=%ff&waitIndex=5")
	f.Add("/../2/users/\xff", "ttl=5&refresh=true", "prevValue=%c3")
	f.Fuzz(func(t *testing.T, key, query, body string) {
		start := time.Now()
		q, err := parseKeyRequest(&http.Request{
			Method: http.MethodPut, URL: &url.URL{Path: v2KeysPath + key, RawQuery: query},
			Header: http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}, Body: io.NopCloser(strings.NewReader(body)),
		})
		if err != nil {
			return
		}
		if !under(v2store.Clean(q.Path), v2store.KeysDir) || q.Since != 0 || q.Expiration != 0 && q.Expiration < start.Add(-time.Hour).UnixNano() {
			t.Errorf("%+v", q)
		}
	})
}
