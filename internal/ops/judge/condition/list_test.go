package condition

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/etcd/facts"
)

// scene is a cluster of the members m1, m2 and m3, with their hosts.
type scene struct {
	members [3]facts.Member
	hosts   [3]facts.OnHost
}

func healthy() *scene {
	s := new(scene)
	peers := []facts.Peer{{ID: 1, Name: "m1"}, {ID: 2, Name: "m2"}, {ID: 3, Name: "m3"}}
	for i, p := range peers {
		url := "https://" + p.Name + ":2379"
		s.members[i] = facts.Member{Name: p.Name, ID: p.ID, Leader: 3, Healthy: true, Sees: peers, DBSize: 97}
		s.hosts[i] = facts.OnHost{
			Name: p.Name, Login: "admin@" + p.Name, Running: true, DataDir: "/data/etcd",
			Disks:        []facts.Disk{{Mount: "/data", FreeBytes: 1 << 30}},
			Certificates: []facts.CertificateFile{{Flag: "cert-file", Path: "/tls", NotAfter: time.Now().Add(90 * day)}},
			Flags:        map[string]string{"listen-client-urls": url, "advertise-client-urls": url},
		}
	}
	return s
}

// exit stops the first n members with a cause in their logs, and returns the host of the first.
func (s *scene) exit(n int, cause facts.LogCause) *facts.OnHost {
	for i := range s.members {
		if i < n {
			s.members[i] = facts.Member{Name: s.members[i].Name, Err: "refused", Cause: facts.Unreachable}
			s.hosts[i].Running = false
			s.hosts[i].LastExit = &facts.LogFinding{Cause: cause, Line: "the line"}
		} else if n > 1 {
			s.members[i].Leader = 0
		}
	}
	return &s.hosts[0]
}

func (s *scene) loseHosts(n int) {
	s.exit(n, "")
	for i := range n {
		s.hosts[i] = facts.OnHost{Name: s.hosts[i].Name, Err: "no route", Unreachable: true}
	}
}

func (s *scene) find() []Found {
	f := Facts{Now: time.Now(), Members: s.members[:], HasInventory: true, Hosts: map[string]facts.OnHost{}}
	f.LacksLogin = true
	f.LacksOwnCA = true
	for _, h := range s.hosts {
		f.Hosts[h.Name] = h
	}
	f.FillQuotas()
	return Find(f)
}

type breakage struct {
	code Code
	fix  string // the start of its first line
	make func(*scene)
}

func wantFirst(t *testing.T, all []breakage) {
	t.Helper()
	for i, c := range all {
		s := healthy()
		c.make(s)
		if got := s.find(); len(got) == 0 || got[0].Code != c.code || !strings.HasPrefix(got[0].Fix.Lines()[0].Text, c.fix) {
			t.Errorf("%d: got %+v, want %s with %q first", i, got, c.code, c.fix)
		}
	}
}

func TestCausesOfAMemberThatIsDown(t *testing.T) {
	wantFirst(t, []breakage{
		{Stopped, "theseus cluster start", func(s *scene) { s.exit(3, facts.LogStopped) }},
		{Stopped, "theseus cluster start", func(s *scene) { s.exit(1, facts.LogDiskFull) }}, // space was freed
		{DiskFull, "on m1, free at least 104 MiB in /data", func(s *scene) {
			s.exit(2, facts.LogDiskFull).Disks[0].FreeBytes = 40 << 20
		}},
		{HalfRebuilt, "theseus cluster recover --from m1", func(s *scene) {
			s.exit(3, facts.LogStopped).Swaps.Last = "restore-T"
			s.hosts[1].Swaps.Waiting = []string{"restore-T"}
		}},
		{DiskReadOnly, "on m1, look", func(s *scene) { s.exit(1, facts.LogReadOnly).Disks[0].ReadOnly = true }},
		{ProgramMissing, "theseus upgrade --to", func(s *scene) { s.exit(1, facts.LogStopped).ProgramMissing = true }},
		{FileDenied, "ssh -t admin@m1 'sudo chown -R etcd /data/etcd'", func(s *scene) {
			s.exit(1, facts.LogDenied).Denied = &facts.DeniedFile{Owner: "root", User: "etcd", Tree: "/data/etcd"}
		}},
		{CertificateExpired, "theseus cluster tls renew", func(s *scene) {
			s.exit(3, facts.LogKilled).Certificates[0].NotAfter = time.Now().Add(-day)
		}},
		{SettingRejected, "theseus cluster restart m1 --unset old-flag -f", func(s *scene) {
			s.exit(1, facts.LogBadSetting).LastExit.Line = "flag provided but not defined: -old-flag; reboot"
		}},
		{StartFails, "on m1, raise", func(s *scene) { s.exit(1, facts.LogOutOfMemory) }},
		{Stopped, "theseus cluster restart m1 --unset force-new-cluster", func(s *scene) { s.exit(1, "").Flags["force-new-cluster"] = "true" }},
		{Stopped, "ssh -t admin@m1 'sudo systemctl start k3s", func(s *scene) { s.exit(1, "").Distribution = "k3s" }},
	})
}

func TestOnlyALostMajorityIsRebuilt(t *testing.T) {
	wantFirst(t, []breakage{
		{DataDamaged, "theseus cluster replace m1", func(s *scene) { s.exit(1, facts.LogWALDamaged) }},
		{DataDamaged, "theseus cluster restart m2 m3 --without-quorum", func(s *scene) {
			s.exit(3, facts.LogStopped).LastExit.Cause = facts.LogWALDamaged
		}},
		{DataDamaged, "theseus cluster recover -f", func(s *scene) { s.exit(2, facts.LogDatabaseDamaged) }},
		{AddressGone, "theseus cluster replace m1", func(s *scene) { s.exit(1, facts.LogAddressGone) }},
		{DataLost, "theseus cluster restore --snapshot", func(s *scene) {
			s.exit(3, facts.LogStopped)
			for i := range s.hosts {
				s.hosts[i].NoData = true
			}
		}},
		{HostUnreachable, "theseus cluster remove m1", func(s *scene) { s.loseHosts(1) }},
		{HostUnreachable, "theseus cluster recover --gone m1,m2", func(s *scene) { s.loseHosts(2) }},
		{NoResponse, "check on its host", func(s *scene) { s.loseHosts(3) }}, // this machine may be cut off
	})
}

func TestTroublesOfMembersThatServe(t *testing.T) {
	wantFirst(t, []breakage{
		{DiskFull, "on m1, free", func(s *scene) { s.hosts[0].Disks[0].FreeBytes = 0 }},
		{DiskFull, "on m1, delete", func(s *scene) { s.hosts[0].Disks[0].Inodes = 100 }},
		{NoNextWAL, "theseus cluster restart m1", func(s *scene) { s.hosts[0].NoNextWAL = true }},
		{DiskLow, "on m1, free", func(s *scene) { s.hosts[0].Disks[0].FreeBytes = 40 << 20 }},
		{QuotaNear, "theseus cluster restart --set quota-backend-bytes=200", func(s *scene) {
			s.hosts[0].Flags[QuotaFlag] = "100"
		}},
		{AddressUncovered, "theseus cluster tls renew", func(s *scene) {
			s.hosts[0].Certificates[0].Uncovered = []string{"m1"}
		}},
		{ClosedToClients, "on m1, set", func(s *scene) { s.hosts[0].ClosedURLs = []string{"https://m1:2379"} }},
		{SeparateClusters, "run this command again", func(s *scene) {
			s.members[0].Sees = []facts.Peer{{ID: 1, Peers: []string{defaultPeerURL}}}
			s.hosts[0].Flags["initial-cluster"] = "m1=http://m1:2380,m2=http://m2:2380"
		}},
		{SeparateClusters, "theseus cluster stop", func(s *scene) {
			for i := range s.members {
				s.members[i].ID = 3
				s.members[i].Sees = []facts.Peer{{ID: 3, Name: s.members[i].Name}}
			}
		}},
	})
}

func TestNoRestartForAWALSegmentWithoutAQuorum(t *testing.T) {
	s := healthy()
	s.exit(2, facts.LogStopped)
	s.hosts[2].NoNextWAL = true
	for _, found := range s.find() {
		if found.Code == NoNextWAL {
			t.Errorf("got %+v", found)
		}
	}
}

func TestExpiredCertificateIsNamedBesideAnotherCause(t *testing.T) {
	s := healthy()
	h := s.exit(1, facts.LogDenied)
	h.Denied = &facts.DeniedFile{Owner: "root", User: "etcd", Tree: "/data/etcd"}
	h.Certificates[0].NotAfter = time.Now().Add(-day)
	found := s.find()
	if !slices.ContainsFunc(found, func(f Found) bool { return f.Code == CertificateExpiring && f.Acute }) {
		t.Errorf("got %+v", found)
	}
}

func TestHealthyClusterIsQuiet(t *testing.T) {
	s := healthy()
	s.hosts[0].Complaint = &facts.LogFinding{Cause: facts.LogBadCertificate, Line: "of some client"}
	s.hosts[0].Certificates = append(s.hosts[0].Certificates, facts.CertificateFile{Flag: "peer-cert-file"}) // unused
	s.hosts[0].Flags[QuotaFlag] = "-1"
	s.hosts[1].Running = false // its entry names the wrong unit
	s.hosts[1].NoData = true
	s.hosts[1].LastExit = &facts.LogFinding{Cause: facts.LogWALDamaged, Line: "long ago"}
	s.hosts[2] = facts.OnHost{Name: "m3", Err: "no route", Unreachable: true}
	if found := s.find(); len(found) > 0 {
		t.Errorf("%+v", found)
	}
}

func TestLastCopyIsSalvaged(t *testing.T) {
	s := healthy()
	s.exit(3, facts.LogDatabaseDamaged)
	if got := s.find()[0]; got.Quote != "the line" || !strings.Contains(got.Fix.String(), "offline salvage --data-dir /data/etcd") {
		t.Errorf("%+v", got)
	}
}

func TestDistributionRepairsItself(t *testing.T) {
	s := healthy()
	s.loseHosts(2)
	s.hosts[2].Distribution = "RKE2"
	for _, found := range s.find() {
		if fix := found.Fix.String(); strings.Contains(fix, "theseus") || !strings.Contains(fix, "admin@m3 'sudo rke2 server --cluster-reset'") {
			t.Errorf("%s: %s", found.Title(), fix)
		}
	}
}

func TestEveryConditionIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/conditions.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range list() {
		if !strings.Contains(string(page), "`"+string(r.code)+"`") {
			t.Errorf("docs/reference/conditions.md lacks %s", r.code)
		}
	}
}

func TestOnlyCopyNeedsAnIndexFromBeforeTheStatuses(t *testing.T) {
	asked := time.Now()
	ahead := facts.Stored{Index: 84, MemberIDs: []uint64{1, 2, 3}, Since: asked.Add(-time.Minute)}
	for name, c := range map[string]struct {
		change func(*facts.OnHost)
		found  bool
	}{
		"hangs":              {func(*facts.OnHost) {}, true},
		"stopped":            {func(h *facts.OnHost) { h.Running, h.Stored.Since = false, asked.Add(time.Second) }, true},
		"written since":      {func(h *facts.OnHost) { h.Stored.Since = asked.Add(time.Second) }, false},
		"behind":             {func(h *facts.OnHost) { h.Stored.Index = 10 }, false},
		"of another cluster": {func(h *facts.OnHost) { h.Stored.MemberIDs = []uint64{7} }, false},
	} {
		s := healthy()
		s.members[0] = facts.Member{Name: "m1", ID: 1, Err: "no response", Cause: facts.NoResponse}
		s.members[2].Index = 10
		h := s.hosts[0]
		h.Stored = ahead
		c.change(&h)
		all := Find(Facts{Now: asked, Asked: asked, Members: s.members[:], Hosts: map[string]facts.OnHost{"m1": h}})
		if state, _ := StateOf(all, "m1"); (state.Code == OnlyCopy) != c.found {
			t.Errorf("%s: the state is %q", name, state.Code)
		} else if c.found && !strings.Contains(state.Fix.Lines()[1].Text, "--exact") {
			t.Errorf("%s: after the stop, %+v would refuse", name, state.Fix.Lines())
		}
	}
}
