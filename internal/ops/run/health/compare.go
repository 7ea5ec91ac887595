package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"theseus/internal/base/lists"
	"theseus/internal/base/wait"
	"theseus/internal/etcd/api"
	"theseus/internal/etcd/samedata"
	"theseus/internal/ops/client/remote"
	"theseus/internal/ops/observe/probe"
	"theseus/internal/storage/storehash"
)

// compareTries is how often a difference must be seen, at successive revisions, to be believed,
// and how often a comparison is tried that a compaction overtakes.
const compareTries = 3

// verifyLimit is how long an incomplete comparison is tried again.
const verifyLimit = 20 * time.Second

// ErrDiffer is the error for members whose data is not the same.
var ErrDiffer = errors.New("find the inconsistent member before you stop any member ('theseus upgrade check')")

// ErrAnotherDiffers accompanies [ErrDiffer] if the member that was waited for has the data of the majority.
var ErrAnotherDiffers = errors.New("another member differs")

// ErrUncompared is the error for data that was found neither equal nor different.
var ErrUncompared = errors.New("could not compare the members' data")

// comparison is the result of comparing the members once.
type comparison struct {
	same      string   // what was found equal
	differ    string   // what was found to differ
	unknown   string   // why the comparison is incomplete
	overtaken bool     // by a compaction
	failed    bool     // a member gave no hash, for a reason that may pass
	denied    bool     // a member gave no hash to this login
	agree     []string // unless all have, the members that have the same hash

	different []samedata.Finding
}

// missed reports whether a failure has kept the member's hash from being compared with any other.
func (r comparison) missed(name string) bool {
	return r.failed && (len(r.agree) < 2 || !slices.Contains(r.agree, name))
}

// SameData compares the members' data at one revision, and returns what was found equal. It
// leaves out large members that were compared a short while ago (see [Compared]), and says so.
// An incomplete comparison is no error, so use [Checker.VerifyData] before a destructive step.
func (c *Checker) SameData(ctx context.Context, views []View, excuse func(string) bool) (string, error) {
	result, err := c.compareAll(ctx, views, excuse)
	if result.unknown != "" {
		c.screen().Note("warning: %v: %s", ErrUncompared, result.unknown)
	}
	return result.same, err
}

// VerifyData is like SameData, but returns [ErrUncompared] if the comparison stays incomplete. etcd
// has no hash of its keys before 3.3, and a learner may refuse to give one. Equal key counts suffice for
// such members, so VerifyData does not show that a learner may be promoted.
func (c *Checker) VerifyData(ctx context.Context, views []View, excuse func(string) bool) (string, error) {
	result, err := c.verifyData(ctx, views, excuse)
	if err == nil && result.unknown != "" {
		return "", fmt.Errorf("%w: %s", ErrUncompared, result.unknown)
	}
	return result.same, err
}

// verifyData repeats an incomplete comparison for a while, unless the login is the cause.
func (c *Checker) verifyData(ctx context.Context, views []View, excuse func(string) bool) (comparison, error) {
	for begin := time.Now(); ; views = c.Observe(ctx) {
		result, err := c.compareAll(ctx, views, excuse)
		final := result.unknown == "" || (result.denied && !result.failed)
		if err != nil || final || time.Since(begin) > min(verifyLimit, c.Limits.Catchup) {
			return result, err
		}
		if err := probe.Pause(ctx, time.Second); err != nil {
			return comparison{}, err
		}
	}
}

// compareAll compares until no compaction interferes, and until a difference is confirmed.
func (c *Checker) compareAll(ctx context.Context, views []View, excuse func(string) bool) (comparison, error) {
	if ClusterVersion(views).V2Only() {
		return comparison{same: "no v3 data"}, nil
	}
	for try := 1; ; try++ {
		views = slices.DeleteFunc(slices.Clone(views), func(v View) bool { return excuse(v.Name) })
		silent := slices.DeleteFunc(slices.Clone(views), func(v View) bool { return v.Err == "" })
		views = slices.DeleteFunc(views, func(v View) bool { return v.Err != "" })
		if found := CompareStatuses(ctx, c.Probe, views).Different; len(found) > 0 {
			return comparison{different: found}, fmt.Errorf("%s: %w", found[0].Why, ErrDiffer)
		}
		asked, skipped := c.Compared.Choose(views, time.Now())
		result := c.compare(ctx, asked)
		if len(silent) > 0 {
			result.unknown = "no answer from " + nameList(silent)
		}
		switch {
		case ctx.Err() != nil:
			return comparison{}, context.Cause(ctx)
		case result.overtaken && try < compareTries: // a newer revision is past the compaction
		case result.differ == "":
			result.same = withSkipped(result.same, asked, skipped)
			return result, nil
		case try == compareTries:
			return result, fmt.Errorf("%s: %w", result.differ, ErrDiffer)
		default:
			clear(c.Compared) // a majority shows which member differs
		}
		if err := probe.Pause(ctx, probe.PollEvery); err != nil {
			return comparison{}, err
		}
		views = c.Observe(ctx)
	}
}

// CompareStatuses finds the members whose revisions or member lists show that their data differs.
// It sends no request unless the views suggest that.
func CompareStatuses(ctx context.Context, probe Probe, views []View) samedata.Result {
	return samedata.Observe(views, func(views []View) []View {
		return wait.Collect(views, func(v View) View { return probe.Look(ctx, v.Name) })
	})
}

// withSkipped adds to the result of a comparison which members it is about.
func withSkipped(same string, asked, skipped []View) string {
	if len(skipped) == 0 {
		return same
	}
	text := "data of " + nameList(skipped) + " compared earlier and not read again"
	if len(asked) < 2 {
		return text
	}
	return same + " (" + nameList(asked) + "), " + text
}

// compare collects and compares the hashes of members.
func (c *Checker) compare(ctx context.Context, views []View) comparison {
	if len(views) < 2 {
		return comparison{same: "no other member to compare data with"}
	}
	rev := views[0].Revision
	for _, v := range views {
		rev = min(rev, v.Revision)
	}
	what := "comparing the members' hashes"
	if streamed := slices.DeleteFunc(slices.Clone(views), probe.IsCheap); len(streamed) > 0 {
		what += ": reading a snapshot of " + nameList(streamed)
	}
	done := c.screen().Blocking(what)
	answers := storehash.Collect(ctx, c.Probe, views, rev)
	done()
	result := c.evaluate(ctx, views, answers, rev)
	result.overtaken = storehash.Overtaken(answers)
	return result
}

// evaluate compares the members' answers. If some cannot be compared, because a member is too old
// or is compacted differently, it compares the numbers of keys, which is weak but better than nothing.
func (c *Checker) evaluate(ctx context.Context, views []View, answers []storehash.Answer, rev int64) comparison {
	var result comparison
	all := samedata.Hashed(views)
	for i, a := range answers {
		all[i].Hash = &a.Hash
		if a.Err == nil {
			continue
		}
		all[i].Hash = nil
		why := fmt.Sprintf("%s returned no hash: %s", views[i].Name, remote.OneLine(a.Err))
		c.screen().Note("%s", why)
		if !storehash.TooOld(views[i]) && !refusedAsLearner(a.Err) {
			result.unknown = why
			result.failed = result.failed || !remote.Denied(a.Err)
			result.denied = result.denied || remote.Denied(a.Err)
		}
	}
	found := samedata.Judge(all)
	if len(found.Same) == len(views) {
		c.Compared.Add(views, time.Now())
		return comparison{same: "hashes equal"}
	}
	uncounted := ""
	if len(found.Different) == 0 {
		uncounted = c.count(ctx, views, answers, rev, all)
		found = samedata.Judge(all)
	}
	if len(found.Different) > 0 {
		return comparison{differ: found.Different[0].Why, agree: found.Same, different: found.Different}
	}
	for _, f := range found.Unknown {
		e := lists.First(all, func(e samedata.Evidence) bool { return e.Name == f.Name })
		empty := e.Keys != nil && *e.Keys == 0 // then the count says all
		if e.Hash != nil && !empty {
			c.screen().Note("%s", f.Why)
			result.unknown = cmp.Or(result.unknown, f.Why)
		}
	}
	result.unknown = cmp.Or(result.unknown, uncounted)
	result.agree = found.Same
	result.same = partlySame(all, found, uncounted == "")
	tooOld := slices.ContainsFunc(answers, func(a storehash.Answer) bool {
		return errors.Is(a.Err, storehash.ErrTooOld)
	})
	if tooOld && result.differ == "" && result.unknown == "" {
		c.Compared.Add(views, time.Now()) // reading them again would show no more
	}
	return result
}

// partlySame describes what an incomplete comparison has found equal.
func partlySame(all []samedata.Evidence, found samedata.Result, counted bool) string {
	text := "hash unknown"
	if len(found.Same) > 1 {
		text = fmt.Sprintf("hashes equal on %d of %d members", len(found.Same), len(all))
	}
	if !counted {
		return text + ", keys not counted"
	}
	e := lists.First(all, func(e samedata.Evidence) bool { return e.Keys != nil })
	return fmt.Sprintf("%s, key counts equal (%d)", text, *e.Keys)
}

// count adds the numbers of keys to the evidence, and returns why one is missing. Counting blocks etcd's
// writes too, so the keys of a large member are counted in its snapshot.
func (c *Checker) count(
	ctx context.Context, views []View, answers []storehash.Answer, rev int64, all []samedata.Evidence,
) (missing string) {
	counts, errs := make([]int64, len(views)), make([]error, len(views))
	wait.Each(len(views), func(i int) {
		switch a := answers[i]; {
		case a.Digest != nil:
			counts[i], errs[i] = a.Digest.Keys(rev)
		case storehash.Stalls(views[i]), errors.Is(a.Err, storehash.ErrSilent):
			errs[i] = a.Err
		default:
			counts[i], errs[i] = c.Probe.Count(ctx, views[i].Name, rev)
		}
	})
	for i, err := range errs {
		switch {
		case err == nil:
			all[i].Keys = &counts[i]
		case refusedAsLearner(err) && slices.Contains(errs, nil):
		case missing == "":
			missing = fmt.Sprintf("the keys of %s could not be counted: %s", views[i].Name, remote.OneLine(err))
		}
	}
	return missing
}

func refusedAsLearner(err error) bool {
	return api.IsError(err, rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner))
}

// Names returns the names of the members.
func Names(views []View) []string { return lists.Map(views, func(v View) string { return v.Name }) }

func nameList(views []View) string { return strings.Join(Names(views), ", ") }
