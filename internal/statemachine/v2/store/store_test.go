package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"theseus/internal/etcd/api"
)

// The responses themselves are compared with real etcd by TestV2Differential in test/server/interop.

const now = int64(1.8e18)

func watched() (*Store, *Hub) {
	s, h := New(), NewHub(HubOptions{Clock: func() time.Time { return time.Unix(0, now) }})
	h.Follow(s)
	return s, h
}

func apply(t *testing.T, s *Store, r api.LegacyRequest) *Event {
	t.Helper()
	e, err := s.Apply(&r, Rules{})
	if err != nil {
		t.Fatalf("%+v: %v", r, err)
	}
	return e
}

func set(t *testing.T, s *Store, p, value string) *Event {
	t.Helper()
	return apply(t, s, api.LegacyRequest{Method: "PUT", Path: p, Val: value})
}

func watch(t *testing.T, h *Hub, r WatchRequest) *Watcher {
	t.Helper()
	w, err := h.Watch(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func taken(w *Watcher) string {
	var all []string
	events, more := w.Take()
	for _, e := range events {
		all = append(all, fmt.Sprint(e.Action, " ", e.Node.Path, " ", e.Index()))
	}
	if !more {
		all = append(all, "end")
	}
	return strings.Join(all, "; ")
}

func reloaded(t *testing.T, s *Store) *Store {
	t.Helper()
	again, err := Parse(s.Snapshot(nil))
	if err != nil {
		t.Fatal(err)
	}
	return again
}

func TestExpiry(t *testing.T) {
	s, h := watched()
	for _, r := range []api.LegacyRequest{
		{Path: "/1/dir", Dir: true, Expiration: now + 2}, {Path: "/1/dir/late", Expiration: now + 9}, {Path: "/1/dir/early", Expiration: now + 1},
		{Path: "/1/kept", Expiration: now + 1}, {Path: "/1/kept", PrevExist: new(true)},
		{Path: "/1/refreshed", Expiration: now + 1}, {Path: "/1/refreshed", Refresh: new(true), Expiration: now + 20},
	} {
		r.Method = "PUT"
		apply(t, s, r)
	}
	s = reloaded(t, s)
	h.Follow(s)
	all, inner := watch(t, h, WatchRequest{Path: "/1", Recursive: true, Stream: true}), watch(t, h, WatchRequest{Path: "/1/dir/late"})
	s.Expire(now + 10)
	if got, want := taken(all), "expire /1/dir/early 8; expire /1/dir 9"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := taken(inner), "expire /1/dir 9; end"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if next, _ := s.NextExpiry(); next != now+20 || !slices.Equal(s.List("/1"), []string{"kept", "refreshed"}) {
		t.Errorf("next expiry in %d ns, keys %q", next-now, s.List("/1"))
	}
}

func TestHistoryWindow(t *testing.T) {
	s, h := watched()
	set(t, s, "/1/a", "1")
	set(t, s, "/1/a", "2")
	s.Touch(HistoryEvents - 1)
	for _, s := range []*Store{s, reloaded(t, s)} {
		h.Follow(s)
		if _, err := h.Watch(WatchRequest{Path: "/1/a", Since: 1}); !errors.Is(err, HistoryCleared) {
			t.Errorf("a watch from before the window: %v", err)
		}
		if got := taken(watch(t, h, WatchRequest{Path: "/1/a", Since: 2})); got != "set /1/a 2; end" {
			t.Errorf("a watch from the window's start: %q", got)
		}
	}
}

func TestHistoryBytes(t *testing.T) {
	s, h := watched()
	slow := watch(t, h, WatchRequest{Path: "/1/a", Stream: true})
	value := strings.Repeat("v", HistoryBytes/10)
	for range 8 {
		set(t, s, "/1/a", value)
	}
	if _, err := h.Watch(WatchRequest{Path: "/1/a", Since: 1}); !errors.Is(err, HistoryCleared) || s.history.bytes > HistoryBytes {
		t.Errorf("the history has %d bytes: %v", s.history.bytes, err)
	}
	if got := taken(slow); !strings.HasSuffix(got, "set /1/a 6; end") {
		t.Errorf("a stream that nobody reads: %q", got)
	}
}

func TestWatchersAreBounded(t *testing.T) {
	_, h := watched()
	var last *Watcher
	for range MaxWatchers {
		last, _ = h.Watch(WatchRequest{Path: "/1/a"})
	}
	if _, err := h.Watch(WatchRequest{Path: "/1/b"}); !errors.Is(err, ErrWatchers) {
		t.Fatal(err)
	}
	last.Close()
	watch(t, h, WatchRequest{Path: "/1/b"})
}

// TestFollow: watchers survive a received snapshot, or end if they would miss events.
func TestFollow(t *testing.T) {
	s, h := watched()
	set(t, s, "/1/d/a", "")
	stream := watch(t, h, WatchRequest{Path: "/1/d", Recursive: true, Stream: true})
	ahead := reloaded(t, s)
	set(t, ahead, "/1/d/_hidden", "")
	set(t, ahead, "/1/d/b", "")
	h.Follow(ahead)
	set(t, ahead, "/1/d/c", "")
	if got, want := taken(stream), "set /1/d/b 3; set /1/d/c 4"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	far := reloaded(t, ahead)
	far.Touch(HistoryEvents + 1)
	if h.Follow(far); taken(stream) != "end" || h.Watchers() != 0 {
		t.Error("a watcher went on across a gap")
	}
}

func TestAdmit(t *testing.T) {
	s := New()
	set(t, s, "/1/a", "12345")
	for _, tt := range []struct {
		r    api.LegacyRequest
		want error
	}{
		{api.LegacyRequest{Method: "PUT", Path: "/1/a", Val: "54321"}, nil},
		{api.LegacyRequest{Method: "DELETE", Path: "/1/a"}, nil},
		{api.LegacyRequest{Method: "PUT", Path: "/1/a", Val: "123456"}, ErrFull},
		{api.LegacyRequest{Method: "PUT", Path: "/1/a", Val: "\x00"}, ErrFull}, // six bytes in a snapshot
		{api.LegacyRequest{Method: "POST", Path: "/1"}, ErrFull},
		{api.LegacyRequest{Method: "PUT", Path: "/1" + strings.Repeat("/d", MaxKeyDepth+1)}, ErrKeyTooLong},
		{api.LegacyRequest{Method: "PUT", Path: "/1/" + strings.Repeat("k", MaxKeyBytes)}, ErrKeyTooLong},
	} {
		if err := s.Admit(&tt.r, s.Bytes()); !errors.Is(err, tt.want) {
			t.Errorf("%s %.20s %q: %v, want %v", tt.r.Method, tt.r.Path, tt.r.Val, err, tt.want)
		}
	}
}

func TestUnusedStoreStaysSmall(t *testing.T) {
	s := New()
	s.Touch(5)
	if s = reloaded(t, s); s.Used() || bytes.Contains(s.Snapshot(nil), []byte("WatcherHub")) || s.history.floor != 1 {
		t.Errorf("history from %d: %s", s.history.floor, s.Snapshot(nil))
	}
	set(t, s, "/1/a", "")
	apply(t, s, api.LegacyRequest{Method: "DELETE", Path: "/1/a"})
	s.SetInherited()
	s.Touch(HistoryEvents)
	if s = reloaded(t, s); !s.Used() || !s.Inherited() || s.HasUserContent() {
		t.Errorf("%.300s", s.Snapshot(nil))
	}
}

func TestEntries(t *testing.T) {
	s := New()
	set(t, s, "/1/d/_hidden", "v")
	apply(t, s, api.LegacyRequest{Method: "PUT", Path: "/2/users", Dir: true, Expiration: now})
	all := s.Entries("/")
	built, err := FromEntries(s.Index(), all)
	if err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(all, built.Entries("/")); d != "" || len(all) != 6 || built.Bytes() != s.Bytes() {
		t.Errorf("%d entries: %s", len(all), d)
	}
	if _, err := FromEntries(9, []Node{{Path: "/1/a"}, {Path: "/1/a/b"}}); err == nil {
		t.Error("a key below a key was accepted")
	}
}

func TestReadsBesideWrites(t *testing.T) {
	s, h := watched()
	const writes = 300
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range writes {
			if _, err := s.Apply(&api.LegacyRequest{Method: "PUT", Path: fmt.Sprint("/1/d/", i)}, Rules{}); err != nil {
				t.Error(err)
			}
		}
	})
	for next := uint64(1); next <= writes; next++ {
		w := watch(t, h, WatchRequest{Path: "/1/d", Recursive: true, Since: next})
		<-w.Ready()
		body, index, err := s.AppendGet(nil, "/1", true, now)
		if events, _ := w.Take(); events[0].Index() != next || err != nil || uint64(bytes.Count(body, []byte(`"value"`))) != index {
			t.Fatalf("at %d: event %d, index %d, %v", next, events[0].Index(), index, err)
		}
	}
	wg.Wait()
}

// FuzzStore applies a request to an arbitrary snapshot. All output must be JSON, and the store
// must read its own snapshot as the same.
func FuzzStore(f *testing.F) {
	s := New()
	for _, p := range []string{"/1/a/b", "/1/a/b", "/1/<c>", "/2/enabled"} {
		_, _ = s.Apply(&api.LegacyRequest{Method: "PUT", Path: p, Val: "\u2028", Expiration: now}, Rules{}) // the seed is valid either way
	}
	f.Add(s.Snapshot(nil), "DELETE", "/1/a", "", int64(0))
	f.Add(s.Snapshot(nil), "POST", "1/a/../q", "v", now)
	f.Add(s.Snapshot(nil), "PUT", "/1/\xe9/\x00e9", "\\\xff\\udc80\uFFFD", now)
	f.Add([]byte(`{"Root":{"Children":{"1":{"Value":"x"},"..":{}}},"WatcherHub":{"EventHistory":{"Queue":{"Events":[null,{}]}}}}`), "PUT", "/1/k", "v", int64(-1))
	f.Fuzz(func(t *testing.T, data []byte, method, p, value string, expires int64) {
		s, err := Parse(data)
		if err != nil {
			return
		}
		r := api.LegacyRequest{Method: method, Path: p, Val: value, Expiration: expires, Recursive: true}
		if s.Admit(&r, 1<<20) != nil {
			return
		}
		if e, err := s.Apply(&r, Rules{}); err == nil && !json.Valid(e.AppendJSON(nil)) {
			t.Fatalf("event %s", e.AppendJSON(nil))
		}
		if body, _, err := s.AppendGet(nil, KeysDir, true, now); err == nil && !json.Valid(body) {
			t.Fatalf("response %s", body)
		}
		s.Expire(now)
		if again := reloaded(t, s); !bytes.Equal(again.Snapshot(nil), s.Snapshot(nil)) || again.Bytes() != s.Bytes() {
			t.Fatalf("read again, %d bytes:\n%.2000s\nwas, %d bytes:\n%.2000s", again.Bytes(), again.Snapshot(nil), s.Bytes(), s.Snapshot(nil))
		}
	})
}
