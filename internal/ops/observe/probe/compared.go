package probe

import (
	"slices"
	"time"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/samedata"
	"theseus/internal/storage/storehash"
)

// comparedFor is how long a comparison of a large member is relied on.
const comparedFor = 15 * time.Minute

// Compared records when each member's data was last found equal to the others', so that a run does
// not read every large member again at every step. A nil Compared records nothing.
type Compared map[string]time.Time

// Add records that the members had equal data at the given time.
func (c Compared) Add(views []facts.Member, at time.Time) {
	if c == nil {
		return
	}
	for _, v := range views {
		c[v.Name] = at
	}
}

// AddIfEqual is Add for members that come with their hashes, if all have the same.
func (c Compared) AddIfEqual(views []facts.Member, at time.Time) {
	if found := samedata.Judge(samedata.Hashed(views)); len(found.Same) == len(views) {
		c.Add(views, at)
	}
}

// IsCheap reports whether a member can hash its own data without stalling.
func IsCheap(v facts.Member) bool { return !storehash.Stalls(v) }

// ForgetCheap has every member that can hash its own data compared again. It precedes a step that cannot be undone.
func (c Compared) ForgetCheap(views []facts.Member) {
	for _, v := range lists.Filter(views, IsCheap) {
		delete(c, v.Name)
	}
}

// ForgetRestarted has each member compared again that has restarted, at the given time, since its last comparison.
func (c Compared) ForgetRestarted(restarted map[string]time.Time) {
	for name, at := range restarted {
		if !c[name].After(at) {
			delete(c, name)
		}
	}
}

// Recent reports whether the member's last comparison can still be relied on.
func (c Compared) Recent(name string, now time.Time) bool {
	at, ok := c[name]
	return ok && now.Sub(at) < comparedFor
}

// Choose divides the members into those to compare now and those to leave out. Only a large member
// that was compared recently is left out. One of them still serves as the reference for members that
// were not. That is a Theseus member if possible, which is faster. But a new Theseus member is compared
// with etcd, because all Theseus members would apply an entry differently from etcd in the same way.
func (c Compared) Choose(views []facts.Member, now time.Time) (asked, skipped []facts.Member) {
	recent := func(v facts.Member) bool { return c.Recent(v.Name, now) }
	for _, v := range views {
		if recent(v) && storehash.Large(v) {
			skipped = append(skipped, v)
		} else {
			asked = append(asked, v)
		}
	}
	newTheseus := slices.ContainsFunc(asked, func(v facts.Member) bool { return !recent(v) && v.Theseus != "" })
	references := skipped
	switch etcd, theseus := lists.Filter(skipped, storehash.Stalls), lists.Filter(skipped, IsCheap); {
	case newTheseus && len(etcd) > 0:
		references = etcd
	case len(asked) == 0, len(skipped) == 0, slices.ContainsFunc(asked, recent):
		return asked, skipped
	case len(theseus) > 0:
		references = theseus
	}
	oldest := slices.MinFunc(references, func(a, b facts.Member) int { return c[a.Name].Compare(c[b.Name]) })
	return append(asked, oldest), slices.DeleteFunc(skipped, func(v facts.Member) bool { return v.Name == oldest.Name })
}
