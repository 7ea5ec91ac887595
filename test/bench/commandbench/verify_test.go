package commandbench

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/bigstore"
)

// verifyCluster checks that the cluster has exactly the expected voters, and that each has all keys of the store, the
// acknowledged writes, and the same hash.
func (s *site) verifyCluster(acknowledged []string) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	client := s.connect(s.voters...)
	list, err := client.MemberList(ctx)
	s.must(err)
	var got []string
	for _, m := range list.Members {
		if got = append(got, m.ClientURLs...); m.IsLearner {
			s.fail(fmt.Errorf("%s is a learner", m.Name))
		}
	}
	if want := endpoints(s.voters); len(list.Members) != len(want) || !slices.Equal(sorted(got), sorted(want)) {
		s.fail(fmt.Errorf("the members are %v, want %q", list.Members, want))
	}
	marker, err := client.Put(ctx, "verified", "") // HashKV refuses the compacted revision of a restore
	s.must(err)
	hashes := map[uint32]bool{}
	for _, m := range s.voters {
		client := s.connect(m)
		s.verifyKeys(ctx, m, client, acknowledged)
		hash, err := client.HashKV(ctx, m.clientURL(), marker.Header.Revision)
		s.must(err)
		hashes[hash.Hash] = true
	}
	if len(hashes) != 1 {
		s.fail(fmt.Errorf("the members' hashes differ: %v", hashes))
	}
}

func sorted(texts []string) []string { return slices.Sorted(slices.Values(texts)) }

func (s *site) verifyKeys(ctx context.Context, m member, client *clientv3.Client, acknowledged []string) {
	stored, err := client.Get(ctx, bigstore.Prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if s.must(err); stored.Count != int64(s.Keys) {
		s.fail(fmt.Errorf("%s has %d keys, want %d", m.name, stored.Count, s.Keys))
	}
	written, err := client.Get(ctx, loadPrefix, clientv3.WithPrefix())
	s.must(err)
	values := map[string]string{}
	for _, kv := range written.Kvs {
		values[string(kv.Key)] = string(kv.Value)
	}
	for _, key := range acknowledged {
		if values[key] != key {
			s.fail(fmt.Errorf("%s lacks the acknowledged write of %s", m.name, key))
		}
	}
}

// runs returns a check that /version of every member has all the texts.
func runs(texts ...string) func(*site) {
	return func(s *site) {
		for _, m := range s.voters {
			for _, text := range texts {
				s.awaitHTTP(m, "/version", text)
			}
		}
	}
}

func runsEtcd(r release) func(*site) {
	return runs(`"etcdserver":"`+string(r), `"etcdcluster":"`+string(r))
}

// holdsStore returns a check that a database in the operator's directory has all keys.
func holdsStore(file string) func(*site) {
	return func(s *site) { s.must(s.Check(s.work(file))) }
}

// verifyRestarted checks that every member's process is younger than the site.
func verifyRestarted(s *site) {
	for _, m := range s.voters {
		info, err := os.Stat(m.path("service/supervise/pid"))
		if s.must(err); info.ModTime().Before(s.started) {
			s.fail(fmt.Errorf("%s was not restarted", m.name))
		}
	}
}

// verifyPrinted checks that the job has printed what it had to find.
func verifyPrinted(s *site) {
	if !strings.Contains(s.printed, s.value) {
		s.fail(fmt.Errorf("the output lacks %q: %s", s.value, s.printed))
	}
}

// verifyProbe checks that the probe key has its first value.
func verifyProbe(s *site) {
	s.printed = s.etcdctl(s.voters, "get", probeKey)
	verifyPrinted(s)
}
