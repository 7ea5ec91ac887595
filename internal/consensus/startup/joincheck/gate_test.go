package joincheck

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/internal/consensus/peer"
	"theseus/internal/consensus/startup"
	"theseus/internal/consensus/startup/dataloss"
	"theseus/internal/storage/vfs"
	"theseus/test/harness/cluster"
)

func TestBirthRecord(t *testing.T) {
	path := filepath.Join(t.TempDir(), "sub", "m.birth")
	if r, err := readRecord(vfs.OS, path); r != nil || err != nil {
		t.Fatalf("a record that is not there: %v, %v", r, err)
	}
	want := dataloss.Record{ClusterID: 0xabc, MemberID: 0xdef, Name: "m", How: startup.Founded, Born: time.Unix(1e9, 0).UTC(), Seen: time.Unix(2e9, 0).UTC(), Version: "3.7.0", Revision: 7}
	must(t, writeRecord(vfs.OS, path, want))
	got, err := readRecord(vfs.OS, path)
	if err != nil || got.MemberID != want.MemberID || got.ClusterID != want.ClusterID || got.Revision != 7 || !got.Born.Equal(want.Born) {
		t.Errorf("read %+v, %v", got, err)
	}
	b, err := os.ReadFile(path)
	must(t, err)
	for name, bad := range map[string]string{
		"a bit":        strings.Replace(string(b), `"revision": 7`, `"revision": 8`, 1),
		"half of it":   string(b[:len(b)/2]),
		"a new format": strings.Replace(string(b), `"format": 1`, `"format": 2`, 1),
		"nothing":      "",
	} {
		must(t, os.WriteFile(path, []byte(bad), 0o600))
		if _, err := readRecord(vfs.OS, path); err == nil || !strings.Contains(err.Error(), "is damaged") {
			t.Errorf("%s: %v", name, err)
		}
	}
	// A damaged record does not count as none.
	o := newcomer(t)
	o.BirthRecord = path
	if held := pass(t, o); held == nil || !held.Lost {
		t.Errorf("with a damaged record: %v", held)
	}
}

// pass asks a gate once.
func pass(t *testing.T, o Options) *dataloss.Held {
	t.Helper()
	g, err := New(o)
	must(t, err)
	defer g.Close()
	err = g.Pass(t.Context())
	var held *dataloss.Held
	if err != nil && !errors.As(err, &held) {
		t.Fatal(err)
	}
	return held
}

// stranger is another member as a test makes it up.
type stranger struct {
	clock   time.Duration // ahead of ours
	birth   *peer.Birth   // nil: an etcd
	cluster uint64
	members []peer.Member // nil: it has not started
}

func (s *stranger) serve(t *testing.T) (url string) {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/raft/probing", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"OK": true, "Now": time.Now().Add(s.clock)})
	})
	mux.HandleFunc(peer.PathBirth, func(w http.ResponseWriter, r *http.Request) {
		if s.birth == nil {
			http.NotFound(w, r)
			return
		}
		peer.ServeBirth(w, r, *s.birth)
	})
	mux.HandleFunc("/members", func(w http.ResponseWriter, r *http.Request) {
		if s.members == nil {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("X-Etcd-Cluster-ID", fmt.Sprintf("%x", s.cluster))
		_ = json.NewEncoder(w).Encode(s.members)
	})
	web := httptest.NewServer(mux)
	t.Cleanup(web.Close)
	return web.URL
}

// TestGate asks gates of a two-member cluster whose other member is made up.
func TestGate(t *testing.T) {
	for _, tt := range []struct {
		name   string
		record bool
		other  func(self *Options, s *stranger)
		want   []string // nil: it is let in
	}{
		{"both are new", false, func(self *Options, s *stranger) {
			s.birth = &peer.Birth{State: peer.BirthVirgin, ClusterID: 1}
		}, nil},
		{"it was started for another cluster", false, func(self *Options, s *stranger) {
			s.birth = &peer.Birth{State: peer.BirthVirgin, ClusterID: 77}
		}, []string{"was started for cluster 4d", "--initial-cluster-token"}},
		{"it has lost its data", false, func(self *Options, s *stranger) {
			s.birth = &peer.Birth{State: peer.BirthLost, Reason: "a cat ate it"}
		}, []string{"is not new: a cat ate it"}},
		{"an etcd that has not started", false, func(self *Options, s *stranger) {}, []string{"waiting for other="}},
		{"an etcd that is just founding", false, func(self *Options, s *stranger) {
			s.cluster, s.members = 1, []peer.Member{{ID: 5, Name: "m", PeerURLs: self.PeerURLs}}
		}, nil},
		{"it knows us as started", false, func(self *Options, s *stranger) {
			s.cluster, s.members = 1, []peer.Member{{ID: 5, Name: "m", PeerURLs: self.PeerURLs, ClientURLs: []string{"http://x:1"}},
				{ID: 9, Name: "other", PeerURLs: self.InitialCluster["other"], ClientURLs: []string{"http://y:1"}}}
		}, []string{"has already been bootstrapped: cluster", "lists it as started", "theseus cluster recover"}},
		{"it is of another cluster", false, func(self *Options, s *stranger) {
			s.cluster, s.members = 77, []peer.Member{{ID: 9, Name: "z", PeerURLs: []string{"http://z:1"}}}
		}, []string{"already belongs to cluster 4d"}},
		{"its cluster does not have us", false, func(self *Options, s *stranger) {
			s.cluster, s.members = 1, []peer.Member{{ID: 9, Name: "z", PeerURLs: []string{"http://z:1"}}}
		}, []string{"already exists", "`member add` this member"}},
		{"its clock is five minutes ahead", false, func(self *Options, s *stranger) {
			s.birth, s.clock = &peer.Birth{State: peer.BirthVirgin, ClusterID: 1}, 5*time.Minute
		}, []string{"5m0s apart (ours is behind)", "NTP"}},
		{"its clock is ten seconds behind", false, func(self *Options, s *stranger) {
			s.birth, s.clock = &peer.Birth{State: peer.BirthVirgin, ClusterID: 1}, -10*time.Second
		}, nil},
		{"a record, and all others are new", true, func(self *Options, s *stranger) {
			s.birth = &peer.Birth{State: peer.BirthVirgin, ClusterID: 1}
		}, []string{"according to its birth record", "at revision 7"}},
		{"a record, and an addition, but new", true, func(self *Options, s *stranger) {
			s.cluster = 0xabc
			s.members = []peer.Member{{ID: 6, PeerURLs: self.PeerURLs}, {ID: 9, Name: "other", ClientURLs: []string{"http://y:1"}}}
		}, []string{"according to its birth record", "--initial-cluster-state=existing"}},
		{"a record, and an addition", true, func(self *Options, s *stranger) {
			self.JoinExisting = true
			s.cluster = 0xabc
			s.members = []peer.Member{{ID: 6, PeerURLs: self.PeerURLs}, {ID: 9, Name: "other", PeerURLs: self.InitialCluster["other"]}}
		}, nil},
		{"a record of that very addition", true, func(self *Options, s *stranger) {
			self.JoinExisting = true
			s.cluster = 0xabc
			s.members = []peer.Member{{ID: 0xdef, PeerURLs: self.PeerURLs}, {ID: 9, Name: "other", PeerURLs: self.InitialCluster["other"]}}
		}, []string{"according to its birth record"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := &stranger{}
			o := newcomer(t)
			o.InitialCluster = map[string][]string{"m": o.PeerURLs, "other": {s.serve(t)}}
			tt.other(&o, s)
			founded := founding(t, o)
			// The ids that are meant to be right depend on the ports.
			if s.birth != nil && s.birth.ClusterID == 1 {
				s.birth.ClusterID = founded.ID
			}
			if s.cluster == 1 {
				s.cluster = founded.ID
			}
			for i := range s.members {
				if s.members[i].ID == 5 {
					s.members[i].ID = founded.Self
				}
			}
			if tt.record {
				o.BirthRecord = filepath.Join(t.TempDir(), "m.birth")
				must(t, writeRecord(vfs.OS, o.BirthRecord, dataloss.Record{ClusterID: 0xabc, MemberID: 0xdef, Name: "m", Revision: 7}))
			}
			held := pass(t, o)
			if tt.want == nil {
				if held != nil {
					t.Errorf("held: %v", held)
				}
				return
			}
			if held == nil {
				t.Fatal("it was let in")
			}
			for _, part := range tt.want {
				if !strings.Contains(held.Error(), part) {
					t.Errorf("%q does not say %q", held, part)
				}
			}
			if _, err := os.Stat(o.DataDir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("the data directory is there: %v", err)
			}
		})
	}
}

// TestFoundsWithoutOne: a quorum of new members does not wait for ever for the rest, unless
// it is told to.
func TestFoundsWithoutOne(t *testing.T) {
	for wait, founds := range map[time.Duration]bool{time.Nanosecond: true, time.Hour: false, 0: false} {
		o := newcomer(t)
		s := &stranger{birth: &peer.Birth{State: peer.BirthVirgin, Recalls: true}}
		o.InitialCluster = map[string][]string{"m": o.PeerURLs, "b": {s.serve(t)}, "c": {"http://127.0.0.1:2"}}
		s.birth.ClusterID = founding(t, o).ID
		o.BirthRecord, o.Wait = filepath.Join(t.TempDir(), "m.birth"), wait
		g, err := New(o)
		must(t, err)
		defer g.Close()
		var held *dataloss.Held
		if err := g.Pass(t.Context()); !errors.As(err, &held) || !held.Agreed {
			t.Errorf("it did not wait: %v", err)
		}
		if err := g.Pass(t.Context()); (err == nil) != founds {
			t.Errorf("after %s: %v", wait, err)
		}
		s.birth = &peer.Birth{State: peer.BirthLost, Reason: "gone"}
		if err := g.Pass(t.Context()); err == nil {
			t.Error("it founds against what another has said")
		}
	}
}

// TestToldOfFounding: a member that the others refuse founds the cluster with them, since they
// tell it that they do. Who shows no certificate is not believed.
func TestToldOfFounding(t *testing.T) {
	ca := cluster.NewAuthority(t)
	ca.Issue("peer", "peer", 2, "127.0.0.1")
	pair := ca.Client("peer")
	web := httptest.NewUnstartedServer(nil)
	web.Listener = peer.Listener(tls.NewListener(web.Listener,
		&tls.Config{Certificates: pair.Certificates, ClientCAs: pair.RootCAs, ClientAuth: tls.VerifyClientCertIfGiven}))
	web.Config.ConnContext = peer.ConnContext
	o := newcomer(t)
	o.PeerURLs, o.PeerTLS = []string{"https://" + web.Listener.Addr().String()}, func() *tls.Config { return pair }
	o.InitialCluster = map[string][]string{"m": o.PeerURLs, "b": {"https://127.0.0.1:1"}}
	g, err := New(o)
	must(t, err)
	defer g.Close()
	web.Config.Handler = g.PeerHandler()
	web.Start()
	defer web.Close()
	for _, tt := range []struct {
		name, shows, token string
		believed           bool
	}{
		{"nobody has told", "", "", false},
		{"without a certificate", "", "", false},
		{"of another cluster", "peer", "another", false},
		{"of this cluster", "peer", "", true},
	} {
		other := o
		other.Name, other.PeerURLs, other.InitialClusterToken = "b", o.InitialCluster["b"], tt.token
		other.PeerTLS = func() *tls.Config { return ca.Client(tt.shows) }
		if tt.name != "nobody has told" {
			b, err := New(other)
			must(t, err)
			b.announce(t.Context(), founding(t, other))
			b.Close()
		}
		if err := g.Pass(t.Context()); (err == nil) != tt.believed {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

// TestRecordInsideVouchesForNothing: a record that is lost with the data says nothing of it, so
// that two volumes that were replaced found no second history while the third member is down.
func TestRecordInsideVouchesForNothing(t *testing.T) {
	o := newcomer(t)
	s := &stranger{birth: &peer.Birth{State: peer.BirthVirgin, Recalls: true}}
	o.InitialCluster = map[string][]string{"m": o.PeerURLs, "b": {s.serve(t)}, "c": {"http://127.0.0.1:2"}}
	s.birth.ClusterID = founding(t, o).ID
	must(t, os.MkdirAll(o.DataDir, 0o700))
	o.BirthRecord, o.Wait = filepath.Join(o.DataDir, insideName), time.Nanosecond
	g, err := New(o)
	must(t, err)
	defer g.Close()
	var held *dataloss.Held
	for range 2 {
		if err := g.Pass(t.Context()); !errors.As(err, &held) || held.Agreed {
			t.Errorf("it founds, or is about to: %v", err)
		}
	}
}

// TestAloneBeginsAgain removes the data of a member that had no others.
func TestAloneBeginsAgain(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(o *Options, r *dataloss.Record)
		again  bool
	}{
		{"only this machine can reach it", func(*Options, *dataloss.Record) {}, true},
		{"others can reach it", func(o *Options, _ *dataloss.Record) { o.Private = false }, false},
		{"it is a service", func(o *Options, _ *dataloss.Record) { o.Managed.Service = true }, false},
		{"it was not alone", func(_ *Options, r *dataloss.Record) { r.Others = 1 }, false},
		{"it is one of several now", func(o *Options, _ *dataloss.Record) {
			o.InitialCluster = map[string][]string{"m": o.PeerURLs, "b": {"http://127.0.0.1:2"}}
		}, false},
		{"a loss is to end it", func(o *Options, _ *dataloss.Record) { o.OnDataLoss = LossExit }, false},
	} {
		o := newcomer(t)
		r := dataloss.Record{ClusterID: 0xabc, MemberID: 0xdef, Name: "m", Revision: 7}
		o.Private, o.BirthRecord = true, filepath.Join(t.TempDir(), "m.birth")
		tt.change(&o, &r)
		must(t, writeRecord(vfs.OS, o.BirthRecord, r))
		g, err := New(o)
		must(t, err)
		if err := g.Pass(t.Context()); (err == nil) != tt.again {
			t.Errorf("%s: %v", tt.name, err)
		}
		g.Close()
		if _, err := os.Stat(o.BirthRecord); errors.Is(err, os.ErrNotExist) != tt.again {
			t.Errorf("%s: the record: %v", tt.name, err)
		}
	}
}

// TestRecordPlace: beside the directory, or in it if nothing can be written beside it.
func TestRecordPlace(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	if path, inside := RecordPlace(dir + "/"); path != dir+".birth" || inside {
		t.Errorf("a new directory: %s, %v", path, inside)
	}
	must(t, os.Mkdir(dir, 0o700))
	if path, inside := RecordPlace(dir); path != dir+".birth" || inside {
		t.Errorf("an empty directory: %s, %v", path, inside)
	}
	within := filepath.Join(dir, insideName)
	must(t, os.WriteFile(within, nil, 0o600))
	if path, inside := RecordPlace(dir); path != within || !inside {
		t.Errorf("with a record in it: %s, %v", path, inside)
	}
	must(t, os.WriteFile(dir+".birth", nil, 0o600))
	if path, inside := RecordPlace(dir); path != dir+".birth" || inside {
		t.Errorf("with a record beside it: %s, %v", path, inside)
	}
}

// TestGateArchive founds a cluster of which there is a backup.
func TestGateArchive(t *testing.T) {
	o := newcomer(t)
	cluster := founding(t, o).ID
	dir := t.TempDir()
	o.BirthArchive = "dir:" + dir
	write := func(name string, id uint64) {
		text := fmt.Sprintf(`{"format":1,"checksum":"0","backup":{"id":%q,"clusterID":"%x","taken":"2026-01-02T03:04:05Z","revision":7}}`, name, id)
		must(t, os.WriteFile(filepath.Join(dir, name+".json"), []byte(text), 0o600))
	}
	write("other", cluster+1)
	must(t, os.WriteFile(filepath.Join(dir, "notes.json"), []byte("[1]"), 0o600))
	if held := pass(t, o); held != nil {
		t.Errorf("held for another cluster's backup: %v", held)
	}
	write("prod-1", cluster)
	if held := pass(t, o); held == nil || !strings.Contains(held.Error(), "has its backup prod-1 of 2026-01-02T03:04:05Z, at revision 7") {
		t.Errorf("held: %v", held)
	}
	o.BirthArchive += "/not/there"
	if held := pass(t, o); held == nil || !strings.Contains(held.Error(), "cannot be read") {
		t.Errorf("held: %v", held)
	}
}

// founding is the new cluster.
func founding(t *testing.T, o Options) startup.Cluster {
	t.Helper()
	a, err := startup.NewAsker(o.Self)
	must(t, err)
	c, err := a.Founding(t.Context())
	must(t, err)
	return c
}

// newcomer is a member without data that nobody has heard of.
func newcomer(t *testing.T) Options {
	return Options{Self: startup.Self{Name: "m", DataDir: filepath.Join(t.TempDir(), "m"), PeerURLs: []string{"http://127.0.0.1:1"}}}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestPeerStarted(t *testing.T) {
	g, err := New(Options{Self: startup.Self{Name: "a", DataDir: t.TempDir(), PeerURLs: []string{"http://127.0.0.1:1"}}})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	for _, path := range []string{peer.PathBirth, "/raft/probing", "/raft/stream/message/1"} {
		g.PeerHandler().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, nil))
		if woken := len(g.PeerStarted()) > 0; woken != strings.Contains(path, "stream") {
			t.Errorf("%s: woken is %v", path, woken)
		}
	}
}
