package installs

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"theseus/embed"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosts"
)

const (
	certificates = "/etc/ssl/etcd/ssl"
	v2Key        = "/coreos.com/network/config"
	v2Value      = `{"Network":"10.244.0.0/16"}`
)

// endpoint is a client port. The tests ask it from its own host, and never through the program under test.
type endpoint struct {
	host *hosts.Host
	url  string
	tls  string // flags that etcdctl and curl have in common
}

func (s *site) endpoints() []endpoint {
	ports := s.ports
	if ports == nil {
		ports = []int{2379}
	}
	var all []endpoint
	for _, h := range s.machines {
		for _, port := range ports {
			e := endpoint{host: h, url: fmt.Sprintf("http://127.0.0.1:%d", port)}
			if s.tls {
				e.url = fmt.Sprintf("https://127.0.0.1:%d", port)
				e.tls = fmt.Sprintf("--cacert %[1]s/ca.pem --cert %[1]s/admin-%[2]s.pem --key %[1]s/admin-%[2]s-key.pem",
					certificates, h.Name)
			}
			all = append(all, e)
		}
	}
	return all
}

// await repeats a line of shell until it succeeds, and returns its output.
func (s *site) await(h *hosts.Host, line string) string {
	s.t.Helper()
	var out string
	if err := cluster.Eventually(s.t, func(context.Context) (err error) {
		out, err = h.Try(line)
		return err
	}); err != nil {
		s.t.Fatal(err)
	}
	return out
}

// ctl runs the etcdctl of the site's old release.
func (s *site) ctl(e endpoint, args string) string {
	s.t.Helper()
	return s.await(e.host, fmt.Sprintf("ETCDCTL_API=3 /srv/etcd/etcdctl --endpoints %s %s %s", e.url, e.tls, args))
}

// curl requests a path. Further arguments of curl may follow it.
func (s *site) curl(e endpoint, path string) string {
	s.t.Helper()
	return s.await(e.host, fmt.Sprintf("curl -fsS -m 10 %s %s%s", e.tls, e.url, path))
}

// fill writes the data that a site has before the migration.
func (s *site) fill() {
	s.t.Helper()
	first := s.endpoints()[0]
	s.put(first)
	if s.v2 {
		s.curl(first, "/v2/keys"+v2Key+" -X PUT --data-urlencode 'value="+v2Value+"'")
	}
}

func (s *site) put(e endpoint) {
	s.t.Helper()
	s.ctl(e, fmt.Sprintf("put /app/%03[1]d value-%[1]d", s.written))
	s.written++
}

// expectData checks that every endpoint accepts a write, and has all earlier ones.
func (s *site) expectData() {
	s.t.Helper()
	for _, e := range s.endpoints() {
		s.put(e)
		want := ""
		for i := range s.written {
			want += fmt.Sprintf("/app/%03[1]d\nvalue-%[1]d\n", i)
		}
		if got := s.ctl(e, "get --prefix /app/ 2>/dev/null") + "\n"; got != want {
			s.t.Fatalf("%s on %s has\n%swant\n%s", e.url, e.host.Name, got, want)
		}
		if !s.v2 {
			continue
		}
		if got := s.curl(e, "/v2/keys"+v2Key); !strings.Contains(got, fmt.Sprintf("%q", v2Value)) {
			s.t.Fatalf("the v2 key on %s is %s", e.host.Name, got)
		}
	}
}

// expectEtcd checks that the site's old release serves all data.
func (s *site) expectEtcd() {
	s.t.Helper()
	s.expect("", s.etcd)
}

// expectTheseus checks that Theseus serves all data, at a cluster version such as "3.5".
func (s *site) expectTheseus(minor string) {
	s.t.Helper()
	s.expect(embed.Version, minor)
}

func (s *site) expect(theseus, minor string) {
	s.t.Helper()
	s.expectData()
	for _, e := range s.endpoints() {
		if strings.HasSuffix(e.url, ":2380") {
			continue // on a peer port, /version does not name the product
		}
		// A new cluster takes a few seconds to decide its version.
		body := s.curl(e, `/version | grep -v -e not_decided -e '"3.0.0"'`)
		var got struct{ Theseus, Etcdcluster string }
		if err := json.Unmarshal([]byte(body), &got); err != nil {
			s.t.Fatalf("%v: %s", err, body)
		}
		if got.Theseus != theseus || got.Etcdcluster != minor+".0" {
			s.t.Fatalf("%s on %s reports %s, want Theseus %q and cluster %s", e.url, e.host.Name, body, theseus, minor)
		}
	}
}
