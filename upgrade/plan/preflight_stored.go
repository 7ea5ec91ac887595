package plan

import (
	"fmt"
	"slices"
	"strings"

	"theseus/internal/memberurl"
	"theseus/internal/ops/finding"
	v2store "theseus/internal/v2/store"
	"theseus/upgrade/review"
	"theseus/version"
)

// stored reports what the cluster has stored and a program on the route would refuse.
func (r *remarks) stored(f Facts, c cluster, route []leg) {
	for _, p := range c.peers {
		if len(p.Malformed) == 0 {
			continue
		}
		why := fmt.Sprintf("member %x has the stored peer URL %s, which ", p.ID, strings.Join(p.Malformed, ","))
		if i := slices.IndexFunc(route, func(l leg) bool { return refusesURLs(l.target, p) }); i >= 0 {
			r.add(finding.StoredURL, p.Name, why+route[i].target.String()+" cannot parse", "")
		} else {
			r.addAs(finding.StoredURL, review.Warn, p.Name, why+"crashes an etcd built with a current Go", "")
		}
	}
	for _, m := range f.answering() {
		if limit := v2store.LimitBytes(m.Quota); f.Target.Theseus && m.V2.Bytes > limit/10*9 {
			why := fmt.Sprintf("its v2 store has %d bytes, and Theseus lets it grow only to %d", m.V2.Bytes, limit)
			r.add(finding.V2Full, m.Name, why, "")
		}
	}
}

// refusesURLs reports whether the official build of a target fails on a member's malformed peer URLs.
func refusesURLs(t Target, p Peer) bool {
	if t.Theseus {
		product, err := version.Parse(t.Product)
		strict := err == nil && product.Less(version.V(0, 5, 0))
		return strict || len(memberurl.Malformed(p.Peers)) == len(p.Peers)
	}
	if t.Version.SameMinor(version.V3_5) {
		return t.Version.AtLeast(version.V(3, 5, 24))
	}
	return t.Version.AtLeast(version.V(3, 6, 6))
}
