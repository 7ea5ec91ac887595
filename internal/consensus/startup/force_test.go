package startup

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"theseus/internal/consensus/peer"
	"theseus/internal/etcd/hexid"
	"theseus/internal/etcd/raftpb"
	"theseus/internal/statemachine/member"
	"theseus/test/harness/short"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// peerState is how the peer port of another member behaves.
type peerState int

const (
	down      peerState = iota
	running             // etcd, in the same cluster
	slow                // the same, after a pause longer than any other startup check waits
	hung                // accepts connections and never responds
	untrusted           // has a certificate that this member does not trust
	starting            // Theseus with data, not open yet
	wiped               // Theseus without data
	checking            // the same, still in its first startup check when it is first asked
	undecided           // Theseus that never finishes that check
	foreign             // runs in another cluster
	proxyOnly           // a proxy with nothing behind it
	removedUs           // runs in the same cluster, and has removed this member
	lagging             // runs in the same cluster, and has not applied this member's addition
)

// stopped is a stopped member named "self" whose log holds the addition of all members.
type stopped struct {
	Self
	Cluster
}

func newStopped(t *testing.T, peers ...peerState) *stopped {
	t.Helper()
	s := &stopped{Self: Self{Name: "self", DataDir: filepath.Join(t.TempDir(), "data"), PeerURLs: []string{"http://127.0.0.1:1"}}}
	s.InitialCluster = map[string][]string{"self": s.PeerURLs}
	var webs []*httptest.Server
	for i, state := range peers {
		web, scheme := httptest.NewUnstartedServer(s.peerHandler(state)), "http://"
		web.Config.ErrorLog = log.New(io.Discard, "", 0)
		t.Cleanup(web.Close)
		if state == untrusted {
			scheme = "https://"
		}
		s.InitialCluster[fmt.Sprint("m", i)] = []string{scheme + web.Listener.Addr().String()}
		if state == down {
			s.InitialCluster[fmt.Sprint("m", i)] = []string{fmt.Sprint("http://127.0.0.1:", 2+i)}
		}
		webs = append(webs, web)
	}
	o := s.opener(t)
	var err error
	s.Cluster, err = o.Founding(t.Context())
	must(t, err)
	x := &Opened{}
	x.beginAs(s.Cluster)
	must(t, o.create(x))
	var entries []raftpb.Entry
	for i, p := range x.Peers {
		data, err := (&raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, NodeID: p.ID, Context: p.Context}).Marshal()
		must(t, err)
		entries = append(entries, raftpb.Entry{Type: raftpb.EntryConfChange, Term: 1, Index: uint64(i + 1), Data: data})
	}
	must(t, x.WAL.Save(raftpb.HardState{Term: 1, Commit: uint64(len(entries))}, entries))
	x.close()
	for i, web := range webs {
		if peers[i] == untrusted {
			web.StartTLS()
		} else {
			web.Start()
		}
	}
	s.InitialCluster = nil // the log alone must name the peers
	return s
}

func (s *stopped) peerHandler(state peerState) http.HandlerFunc {
	var asked atomic.Bool
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == peer.PathBirth && (state == undecided || state == checking && !asked.Swap(true)) {
			http.Error(w, "starting", http.StatusServiceUnavailable)
			return
		}
		id, members := s.ID, s.Members
		switch state {
		case slow:
			time.Sleep(unbornTimeout + 200*time.Millisecond)
		case hung:
			<-r.Context().Done()
			return
		case proxyOnly:
			panic(http.ErrAbortHandler)
		case foreign:
			id++
		case removedUs, lagging:
			members = s.Others()
		}
		switch gated := state == starting || state == wiped || state == checking; {
		case gated && r.URL.Path == peer.PathBirth:
			peer.ServeBirth(w, r, peer.Birth{State: peer.BirthLost, Name: "other", Opening: state == starting})
		case !gated && r.URL.Path == "/members":
			w.Header().Set("X-Etcd-Cluster-ID", hexid.Text(id))
			_ = json.NewEncoder(w).Encode(members)
		case state == removedUs && r.URL.Path == "/raft/stream/message/"+hexid.Text(s.Cluster.Self):
			w.WriteHeader(http.StatusGone)
		default:
			http.NotFound(w, r)
		}
	}
}

func (s *stopped) opener(t *testing.T) *Opener {
	t.Helper()
	a, err := NewAsker(s.Self)
	must(t, err)
	t.Cleanup(a.Client.Close)
	n := prometheus.ObserverFunc(func(float64) {})
	return &Opener{Asker: a, Storage: Storage{UnsafeNoSync: true, MaxLearners: 1}, Fatal: func(err error) { t.Error(err) },
		Measures: Measures{n, n, n, n, n, n, n, n, n, n, prometheus.NewGauge(prometheus.GaugeOpts{})}}
}

// open opens and closes the directory, and returns the members at the end of its log.
func (s *stopped) open(t *testing.T, force bool) ([]member.Member, error) {
	t.Helper()
	s.ForceNewCluster = force
	x, err := s.opener(t).Open(t.Context(), nil)
	if err != nil {
		return nil, err
	}
	defer x.close()
	return x.loggedMembers(x.Committed), nil
}

func (s *stopped) touch(t *testing.T, name string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(s.DataDir, name), nil, 0o600))
}

func (s *stopped) files(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(s.DataDir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		head, err := io.ReadAll(io.LimitReader(f, 1<<20)) // the rest of a WAL segment is preallocated
		all[path] = string(head)
		return errors.Join(err, f.Close())
	}))
	return all
}

// wantForced checks that a forced start leaves this member alone in its cluster.
func (s *stopped) wantForced(t *testing.T) member.Member {
	t.Helper()
	left, err := s.open(t, true)
	if err != nil || len(left) != 1 || left[0].ID != s.Cluster.Self {
		t.Fatalf("members after a forced start: %v, %v", left, err)
	}
	return left[0]
}

// wantRefused checks that a forced start is refused for the reason, and changes no data.
func (s *stopped) wantRefused(t *testing.T, reason string) {
	t.Helper()
	before := s.files(t)
	_, err := s.open(t, true)
	if refused := (*ForceError)(nil); !errors.As(err, &refused) {
		t.Fatalf("a forced start: %v", err)
	}
	for _, part := range []string{reason, "remove --force-new-cluster", "theseus cluster recover", forceOnceName} {
		if !strings.Contains(err.Error(), part) {
			t.Errorf("%q does not say %q", err, part)
		}
	}
	before[filepath.Join(s.DataDir, forcedName)] = ""
	if !maps.Equal(before, s.files(t)) {
		t.Error("the refusal must add its marker to the data directory, and change nothing else")
	}
}

func TestForceNeedsLostQuorum(t *testing.T) {
	short.SkipSlow(t)
	for name, tt := range map[string]struct {
		peers   []peerState
		refusal string
	}{
		"alone":                   {nil, ""},
		"1 of 2":                  {[]peerState{down}, ""},
		"2 of 2":                  {[]peerState{running}, "is running"},
		"1 of 3":                  {[]peerState{down, down}, ""},
		"2 of 3":                  {[]peerState{down, running}, "is running"},
		"2 of 4":                  {[]peerState{down, down, running}, ""},
		"2 of 5":                  {[]peerState{down, down, down, running}, ""},
		"3 of 5":                  {[]peerState{down, down, running, running}, "is running"},
		"slow":                    {[]peerState{down, slow}, "is running"},
		"hung":                    {[]peerState{down, hung}, "accepts connections"},
		"untrusted":               {[]peerState{down, untrusted}, "certificate"},
		"starting":                {[]peerState{down, starting}, "is starting"},
		"wiped":                   {[]peerState{wiped, wiped}, ""},
		"wiped and starting":      {[]peerState{checking, checking}, ""},
		"never decides":           {[]peerState{down, undecided}, "accepts connections"},
		"addresses reused":        {[]peerState{foreign, foreign}, ""},
		"proxies of dead members": {[]peerState{proxyOnly, proxyOnly}, ""},
		"removed by the others":   {[]peerState{removedUs, removedUs}, "is running"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if s := newStopped(t, tt.peers...); tt.refusal == "" {
				s.wantForced(t)
			} else {
				s.wantRefused(t, tt.refusal)
			}
		})
	}
}

func TestLivingQuorum(t *testing.T) {
	m := func(id uint64, learner bool) member.Member {
		return member.Member{ID: id, PeerURLs: []string{fmt.Sprint(id)}, IsLearner: learner}
	}
	five := []member.Member{m(1, false), m(2, false), m(3, false), m(4, false), m(5, false)}
	for name, tt := range map[string]struct {
		own, listOf2 []member.Member
		want         bool
	}{
		"the only voter has a running learner": {[]member.Member{m(1, false), m(2, true)}, nil, true},
		"a learner has no vote":                {[]member.Member{m(1, false), m(2, true), m(3, false)}, nil, false},
		"nor has this member as a learner":     {[]member.Member{m(1, true), m(2, false), m(3, false)}, nil, false},
		"the cluster has shrunk since":         {five, five[:3], true},
		"another member was forced first":      {five, five[1:2], true},
	} {
		if got := livingQuorum(1, tt.own, map[string]sighting{"2": {"is running", tt.listOf2}}); (got != nil) != tt.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// TestForceLeftSet covers a power failure of the whole cluster, after which no peer responds.
func TestForceLeftSet(t *testing.T) {
	s := newStopped(t, down, down)
	s.touch(t, forcedName)
	s.wantRefused(t, "still set from the previous start")
	_, err := s.open(t, false)
	must(t, err)
	s.wantForced(t)
	if _, err := os.Stat(filepath.Join(s.DataDir, forcedName)); err != nil {
		t.Errorf("the forced start is not recorded: %v", err)
	}
	s.wantForced(t) // it has no other members to lose
}

func TestForceOnce(t *testing.T) {
	s := newStopped(t, running, running)
	s.touch(t, forceOnceName)
	_, err := s.open(t, false)
	must(t, err)
	s.wantRefused(t, "is running") // any start uses the file up
	s.touch(t, forceOnceName)
	s.wantForced(t)
	if _, err := os.Stat(filepath.Join(s.DataDir, forceOnceName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the confirmation is still there: %v", err)
	}
}

func TestForceTakesAdvertisedURL(t *testing.T) {
	for advertised, want := range map[string]string{
		"http://127.0.0.1:9": "http://127.0.0.1:9",
		"http://127.0.0.1:2": "http://127.0.0.1:2", // that of a lost member
		defaultPeerURL:       "http://127.0.0.1:1",
	} {
		s := newStopped(t, down, down)
		s.PeerURLs = []string{advertised}
		if got := s.wantForced(t).PeerURLs; !slices.Equal(got, []string{want}) {
			t.Errorf("advertising %s: peer URLs %v, want %s", advertised, got, want)
		}
	}
	s := newStopped(t, running, running)
	s.PeerURLs = []string{"http://127.0.0.1:9"}
	s.wantRefused(t, "is running") // a new address alone does not make it a copy
}

func TestAskStanding(t *testing.T) {
	for name, tt := range map[string]struct {
		peers            []peerState
		removed, foreign bool
	}{
		"a member":                         {[]peerState{running, running}, false, false},
		"nobody responds":                  {[]peerState{down, starting}, false, false},
		"a peer lags":                      {[]peerState{lagging, lagging}, false, false},
		"one knows of the removal":         {[]peerState{running, removedUs}, true, false},
		"a hung peer does not hide that":   {[]peerState{hung, removedUs}, true, false},
		"half of the peers are foreign":    {[]peerState{down, foreign}, false, false},
		"all peers are foreign":            {[]peerState{foreign, foreign}, false, true},
		"three of four peers are foreign":  {[]peerState{running, foreign, foreign, foreign}, false, true},
		"two of four leave a quorum alive": {[]peerState{running, running, foreign, foreign}, false, false},
	} {
		s := newStopped(t, tt.peers...)
		if at := s.opener(t).AskStanding(t.Context(), s.Cluster); (at.RemovedBy != 0) != tt.removed || (at.Foreign != 0) != tt.foreign {
			t.Errorf("%s: %+v", name, at)
		}
	}
}

// TestReplacementResumesInSmallerCluster: a replacement was killed with an empty log, and the other
// members of --initial-cluster cannot rejoin before it has been promoted.
func TestReplacementResumesInSmallerCluster(t *testing.T) {
	s := newStopped(t, running)
	s.InitialCluster = map[string][]string{"missing": {"http://127.0.0.1:9"}}
	for _, m := range s.Members {
		s.InitialCluster[m.Name] = m.PeerURLs
	}
	must(t, os.RemoveAll(s.DataDir))
	o, x := s.opener(t), &Opened{Start: Start{Cluster: s.Cluster}}
	must(t, o.WriteNote(Note{Cluster: hexid.ID(s.ID), Old: 1}))
	must(t, o.create(x))
	x.close()
	x, err := s.opener(t).Open(t.Context(), nil)
	must(t, err)
	defer x.close()
	if !x.Joining || x.Self != s.Cluster.Self || len(x.Members) != 2 {
		t.Errorf("it starts as %+v", x.Start)
	}
}
