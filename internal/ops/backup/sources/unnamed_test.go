package sources

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"theseus/internal/ops/backup/manifest"
)

func TestUnnamed(t *testing.T) {
	const own = "http://a:1 http://b:1 http://c:1"
	// The last digit is the member, and the one before it the cluster.
	network := map[string]uint64{
		"http://a:1": 11, "http://b:1": 12, "http://c:1": 13, "http://alias:1": 12, "http://stranger:1": 23,
		"http://localhost:1": 11, "http://127.0.0.1:2": 12, "http://127.0.0.1:3": 13,
	}
	identify := func(_ context.Context, endpoint string) (*pb.ResponseHeader, error) {
		if ids, found := network[endpoint]; found {
			return &pb.ResponseHeader{ClusterId: ids / 10, MemberId: ids % 10}, nil
		}
		return nil, errors.New("no response")
	}
	const loopback = "http://127.0.0.1:1 http://127.0.0.1:2 http://127.0.0.1:3"
	for name, c := range map[string]struct{ given, known, advertised, want string }{
		"one endpoint":       {"http://a:1", "", own, "m2=http://b:1 m3=http://c:1"},
		"all endpoints":      {own, "", own, ""},
		"another name":       {"http://a:1 http://alias:1", "", own, "m3=http://c:1"},
		"a named one down":   {"http://a:1 http://down:1", "", "http://a:1 http://b:1 http://down:1", "m2=http://b:1"},
		"an inventory":       {"http://a:1", "http://alias:1", "http://a:1 http://down:1 http://down:2", "m2=http://alias:1 m3?"},
		"another cluster":    {"http://a:1", "", "http://a:1 http://b:1 http://stranger:1", "m2=http://b:1 m3?"},
		"the default URL":    {"http://localhost:1", "", strings.Repeat("http://localhost:1 ", 3), "m2? m3?"},
		"this machine":       {"localhost:1", "", loopback, "m2=http://127.0.0.1:2 m3=http://127.0.0.1:3"},
		"another's loopback": {"http://a:1", "", loopback, "m2? m3?"},
		"TLS is kept":        {"https://a:1", "", own, "m2? m3?"},
	} {
		m := manifest.Manifest{ClusterID: 1, Source: manifest.Member{ID: 1}}
		for i, u := range strings.Fields(c.advertised) {
			m.Members = append(m.Members, manifest.Member{ID: manifest.ID(i + 1), Name: fmt.Sprint("m", i+1), ClientURLs: []string{u}})
		}
		m.Members = append(m.Members, manifest.Member{ID: 4, Name: "learner", Learner: true}, manifest.Member{ID: 5})
		given := strings.Fields(c.given)
		var got []string
		for _, w := range (Search{Source: given[0], Given: given, Known: strings.Fields(c.known), Identify: identify}).Unnamed(t.Context(), &m) {
			if w.Err != "" {
				got = append(got, w.Name+"?")
			} else {
				got = append(got, w.Name+"="+w.Endpoint)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}
