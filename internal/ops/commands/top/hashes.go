package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/output/human"
	"theseus/internal/storage/storehash"
)

const (
	hashEvery          = time.Minute // how long a comparison is reused while the members' states stay the same
	hashEveryInTrouble = 10 * time.Second
	hashLimit          = 5 * time.Second // for one round of requests
	// hashRounds is how often a difference must be seen, and how often a compaction may interfere.
	hashRounds = 3
	hashPause  = 100 * time.Millisecond // between rounds
)

// comparison is what the members' hashes show.
type comparison struct {
	same      []string
	different []samedata.Finding
	skipped   []samedata.Finding // members that are not asked, or cannot have a comparable hash
	failed    []samedata.Finding // members whose hash was expected, and did not come

	taken time.Time
	of    string // the scene's outline at that time
}

// compareHashes returns the last comparison if it still applies, or makes a new one.
func (e *Eye) compareHashes(ctx context.Context, s *scene) comparison {
	if len(s.Data.Different) > 0 { // the statuses prove it
		return comparison{}
	}
	every := hashEvery
	if len(e.hashed.different)+len(e.hashed.failed)+len(s.Data.Unknown) > 0 {
		every = hashEveryInTrouble
	}
	if e.hashed.of == s.outline() && time.Since(e.hashed.taken) < every {
		return e.hashed
	}
	result := e.hashUntilSettled(ctx, s.Members)
	if result.taken, result.of = time.Now(), s.outline(); ctx.Err() == nil {
		e.hashed = result
	}
	return result
}

func (e *Eye) hashUntilSettled(ctx context.Context, members []facts.Member) comparison {
	asked, skipped := hashable(members)
	if len(asked) < 2 {
		return comparison{skipped: skipped}
	}
	for round := 1; ; round++ {
		answers := e.hashes(ctx, asked)
		result := judgeHashes(members, asked, answers)
		result.skipped = slices.Concat(skipped, result.skipped)
		if round == hashRounds || (len(result.different) == 0 && !storehash.Overtaken(answers)) {
			return result
		}
		wait.Pause(ctx, hashPause)
		e.updateRevisions(ctx, asked)
	}
}

// updateRevisions lets the next round pass a compaction. A member that does not respond keeps its old revision.
func (e *Eye) updateRevisions(ctx context.Context, members []facts.Member) {
	wait.Each(len(members), func(i int) {
		now := members[i]
		if e.ask[now.Endpoint].About(ctx, lookLimit, &now); now.ID == members[i].ID {
			members[i].Revision = now.Revision
		}
	})
}

// hashable chooses the members that can hash their data at no noticeable cost. It does not name one that is
// unhealthy, because its state says more.
func hashable(members []facts.Member) (asked []facts.Member, skipped []samedata.Finding) {
	if len(members) < 2 {
		return nil, nil
	}
	for _, m := range lists.Filter(members, facts.Fine) {
		switch {
		case storehash.TooOld(m):
			skipped = append(skipped, samedata.Finding{Name: m.Name, Why: "etcd before 3.3 has no hash"})
		case storehash.Large(m):
			why := "the store is larger than " + human.Bytes(storehash.SmallBytes) + "; theseus upgrade check compares it"
			skipped = append(skipped, samedata.Finding{Name: m.Name, Why: why})
		default:
			asked = append(asked, m)
		}
	}
	if len(asked) == 1 {
		skipped = append(skipped, samedata.Finding{Name: asked[0].Name, Why: "no other member has a hash"})
	}
	return asked, skipped
}

// hashes asks the members at the newest revision that all of them have.
func (e *Eye) hashes(ctx context.Context, members []facts.Member) []storehash.Answer {
	ask := hashAsker{}
	for _, m := range members {
		ask[m.Name] = memberClient{e.ask[m.Endpoint].Client, m}
	}
	ctx, cancel := context.WithTimeoutCause(ctx, hashLimit, fmt.Errorf("no hash within %s", hashLimit))
	defer cancel()
	revision := slices.Min(lists.Map(members, func(m facts.Member) int64 { return m.Revision }))
	return storehash.Collect(ctx, ask, members, revision)
}

// hashAsker reaches members with small stores by name.
type hashAsker map[string]memberClient

func (a hashAsker) Hash(ctx context.Context, name string, revision int64) (facts.Hash, error) {
	c := a[name]
	return storehash.Member{Client: c, Endpoint: c.member.Endpoint}.Ask(ctx, c.member, revision)
}

func (hashAsker) Digest(context.Context, string) (*storehash.Digest, error) {
	return nil, errors.New("a status reads no snapshot")
}

var errOtherMember = errors.New("its endpoint also leads to other members")

// memberClient rejects the hash of another member, as a load balancer may deliver it.
type memberClient struct {
	*clientv3.Client
	member facts.Member
}

func (c memberClient) HashKV(ctx context.Context, endpoint string, revision int64) (*clientv3.HashKVResponse, error) {
	r, err := c.Client.HashKV(ctx, endpoint, revision)
	if err == nil && r.Header.GetMemberId() != c.member.ID {
		return nil, errOtherMember
	}
	return r, err
}

// judgeHashes compares the answers of the members that were asked. A majority is one of all voters.
func judgeHashes(members, asked []facts.Member, answers []storehash.Answer) (c comparison) {
	members = slices.Clone(members)
	for i, a := range answers {
		name := asked[i].Name
		if a.Err == nil {
			members[slices.IndexFunc(members, func(m facts.Member) bool { return m.Name == name })].Hash = &a.Hash
		} else if why := cannotHash(a.Err); why != "" {
			c.skipped = append(c.skipped, samedata.Finding{Name: name, Why: why})
		} else {
			c.failed = append(c.failed, samedata.Finding{Name: name, Why: remote.OneLine(a.Err)})
		}
	}
	members = lists.Filter(members, func(m facts.Member) bool { return !m.Learner || m.Hash != nil })
	found := samedata.Judge(samedata.Hashed(members))
	c.different = found.Different
	if len(found.Same) > 1 {
		c.same = found.Same
	}
	for _, m := range members {
		if m.Hash == nil || len(c.different) > 0 || slices.Contains(c.same, m.Name) {
			continue
		}
		f := lists.First(found.Unknown, func(f samedata.Finding) bool { return f.Name == m.Name })
		c.skipped = append(c.skipped, samedata.Finding{Name: m.Name, Why: cmp.Or(f.Why, "no other member has a comparable hash")})
	}
	return c
}

// cannotHash explains an error that a healthy member returns each time. It returns "" for any other.
func cannotHash(err error) string {
	switch {
	case api.IsError(err, rpctypes.ErrInvalidAuthToken):
		return "it has rejected the login's token"
	case remote.Denied(err):
		return "hashes need a login with the root role"
	case api.IsError(err, rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)):
		return "a learner returns no hash"
	case status.Code(err) == codes.Unimplemented:
		return "its endpoint serves no hash"
	case errors.Is(err, errOtherMember):
		return err.Error()
	}
	return ""
}

// settle adds the hashes to what the statuses have shown. Equal hashes dispel a suspicion.
func (c comparison) settle(statuses samedata.Result) samedata.Result {
	r := samedata.Result{Same: c.same, Different: slices.Concat(statuses.Different, c.different)}
	r.Unknown = lists.Filter(statuses.Unknown, func(f samedata.Finding) bool {
		_, differs := r.Differs(f.Name)
		return !differs && !slices.Contains(c.same, f.Name)
	})
	return r
}
