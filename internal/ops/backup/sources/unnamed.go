package sources

import (
	"cmp"
	"context"
	"slices"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/memberurl"
	"theseus/internal/ops/backup/manifest"
)

// Search finds the voters that the operator's endpoints leave out.
type Search struct {
	Source   string   // the endpoint of the backup's source
	Given    []string // the operator's endpoints
	Known    []string // further ones, such as those of an inventory, which are preferred to the advertised ones
	Identify Identify
}

// Unnamed returns a witness for each such voter of m. Its endpoint has shown the IDs of the cluster and the member,
// unless Err is set.
func (s Search) Unnamed(ctx context.Context, m *manifest.Manifest) (all []manifest.Witness) {
	given := lists.Map(s.Given, URL)
	others := lists.Filter(s.Given, func(endpoint string) bool { return endpoint != s.Source })
	missing := lists.Filter(m.Members, func(p manifest.Member) bool {
		mayServe := !p.Learner && p.Name != ""
		return mayServe && p.ID != m.Source.ID && !memberurl.Overlap(ownURLs(p, m.Members), lists.Map(others, URL))
	})
	if len(missing) == 0 {
		return nil
	}
	var advertised []string
	for _, p := range missing {
		advertised = append(advertised, memberurl.All(p.ClientURLs)...)
	}
	// The IDs tell a member on this machine from whatever else has its loopback address.
	advertised = lists.Filter(advertised, func(u string) bool { return !local(u) || local(URL(s.Source)) })
	advertised = advertised[:min(len(advertised), maxLearned)]
	candidates := lists.AppendNew(slices.Clone(others), Fallbacks(slices.Concat(s.Known, advertised), given)...)
	ids := s.Identify.members(ctx, candidates, m.ClusterID)
	for _, p := range missing {
		endpoint, found := lists.Find(candidates, func(endpoint string) bool { return ids[endpoint] == p.ID })
		switch {
		case !found:
			all = append(all, manifest.Witness{Name: p.Name, Endpoint: cmp.Or(p.ClientURLs...), Err: "it cannot be reached from here"})
		case !slices.Contains(others, endpoint):
			all = append(all, manifest.Witness{Name: p.Name, Endpoint: endpoint})
		}
	}
	return all
}

// ownURLs returns the client URLs that only p advertises. By default, all members advertise the same one.
func ownURLs(p manifest.Member, members []manifest.Member) []string {
	return lists.Filter(memberurl.All(p.ClientURLs), func(u string) bool {
		shares := func(other manifest.Member) bool { return other.ID != p.ID && memberurl.Contains(other.ClientURLs, u) }
		return !slices.ContainsFunc(members, shares)
	})
}
