package rules

import (
	"slices"

	"theseus/internal/etcd/version"
)

// Rule is a behavior that older etcd releases lack. Theseus follows all rules unless it runs
// beside such a release.
type Rule uint8

// The rules. The table describes what a release without the rule does.
const (
	OpenEndedPermissions Rule = iota
	RootProtected
	RoleDeleteUpdatesUsers
	EmptyOpRefused
	LeaseTTLLimit
	LeasePermissions
	CompareDefaultsToZero
	CorruptAlarm
	PermissionRangeValidated
	AdminSkipsLeaseKeys
	NestedTxnPermissions
	TxnPutPermissions
	NestedTxnQuota
	AlarmKeepsChecks
	TxnRangesChecked
	PermissionsOrderedByEnd
	AuthRevisionChecked
	TxnDeletePermissions
	CompareNotEqual
	AlarmsIndependent
	EmptyRangeEndIsOneKey
)

// Difference is one row of the table.
type Difference struct {
	Rule Rule
	// Since lists the first release with the rule in each minor version that gained it in a
	// patch, oldest first. Minor versions after the last one listed always have the rule.
	Since []version.Version
	// Description says what a release without the rule does.
	Description string
	// NeedsAuth is true if the difference shows only while authentication is enabled.
	NeedsAuth bool
	// NotFromEtcd is true if the difference shows only in entries that no etcd member proposes.
	NotFromEtcd bool
}

func since(releases ...version.Version) []version.Version { return releases }

var table = [...]Difference{
	{
		Rule: OpenEndedPermissions, Since: since(version.V3_2), NeedsAuth: true,
		Description: `permission checks read the range end "\0" as a key, not as "no upper bound"`,
	},
	{
		Rule: RootProtected, Since: since(version.V3_2), NeedsAuth: true,
		Description: "the root user and the root role can be removed while authentication is enabled",
	},
	{
		Rule: RoleDeleteUpdatesUsers, Since: since(version.V3_2), NeedsAuth: true,
		Description: "users keep a deleted role",
	},
	{
		Rule: EmptyOpRefused, Since: since(version.V3_2),
		Description: "a transaction may contain an empty operation, which does nothing",
	},
	{
		Rule: LeaseTTLLimit, Since: since(version.V(3, 2, 17), version.V(3, 3, 2)),
		Description: "a lease is granted even if its TTL exceeds 9,000,000,000 seconds",
	},
	{
		Rule: LeasePermissions, Since: since(version.V3_3), NeedsAuth: true,
		Description: "any user can attach a key to any lease, or revoke it",
	},
	{
		Rule: CompareDefaultsToZero, Since: since(version.V3_3),
		Description: "a comparison without an operand counts as equal",
	},
	{
		Rule: CorruptAlarm, Since: since(version.V3_3),
		Description: "the CORRUPT alarm does not block writes",
	},
	{
		Rule: PermissionRangeValidated, Since: since(version.V(3, 4, 25), version.V(3, 5, 8)), NeedsAuth: true,
		Description: "a role can be granted an empty or inverted key range",
	},
	{
		Rule: AdminSkipsLeaseKeys, Since: since(version.V(3, 4, 27), version.V(3, 5, 10)), NeedsAuth: true,
		Description: "revoking a lease that has keys fails, even for root, if users or roles changed after it was proposed",
	},
	{
		Rule: NestedTxnPermissions, Since: since(version.V(3, 4, 42), version.V(3, 5, 28), version.V(3, 6, 9)), NeedsAuth: true,
		Description: "permissions are not checked inside a nested transaction",
	},
	{
		Rule: TxnPutPermissions, Since: since(version.V(3, 4, 44), version.V(3, 5, 30), version.V(3, 6, 11)), NeedsAuth: true,
		Description: "a put in a transaction needs no permission for prev_kv or for the other keys of its lease",
	},
	{
		Rule: NestedTxnQuota, Since: since(version.V(3, 5, 33), version.V(3, 6, 14), version.V(3, 7, 1)),
		Description: "a put in a nested transaction is applied despite the NOSPACE alarm",
	},
	{
		Rule: AlarmKeepsChecks, Since: since(version.V(3, 5, 36)), NeedsAuth: true,
		Description: "raising an alarm turns off permission checks, until it is cleared or the member restarts",
	},
	{
		Rule: TxnRangesChecked, Since: since(version.V3_7),
		Description: "only the member that received a write transaction checks its range requests, so the others apply a transaction that it refuses",
	},
	{
		Rule: PermissionsOrderedByEnd, Since: since(version.V3_7), NeedsAuth: true,
		Description: "permissions with the same key are searched in another order, which can decide about a transaction with a range that ends before its key",
	},
	{
		Rule: AuthRevisionChecked, Since: since(version.V3_1), NeedsAuth: true,
		Description: "requests carry no revision of users and roles, and are applied even if those changed after they were proposed",
	},
	{
		Rule: TxnDeletePermissions, Since: since(version.V3_1), NeedsAuth: true,
		Description: "a delete in a transaction needs no write permission",
	},
	{
		Rule: CompareNotEqual, Since: since(version.V3_1),
		Description: "the comparison NOT_EQUAL is true for equal operands too",
	},
	{
		Rule: AlarmsIndependent, Since: since(version.V3_6),
		Description: "raising or clearing an alarm turns off the other alarm, until the member restarts",
	},
	{
		Rule: EmptyRangeEndIsOneKey, Since: since(version.V(3, 5, 37), version.V(3, 6, 18)), NotFromEtcd: true,
		Description: `a range end that is present but empty means "no upper bound"`,
	},
}

// newest lists the last patch of each minor version that the table covers. Before raising one,
// compare that release's apply code with its predecessor's, and run "make long AREA=etcd-newest".
var newest = [...]version.Version{
	version.V(2, 3, 8), version.V(3, 0, 17), version.V(3, 1, 20), version.V(3, 2, 32), version.V(3, 3, 27),
	version.V(3, 4, 45), version.V(3, 5, 37), version.V(3, 6, 18), version.V(3, 7, 5),
}

// TooNew reports whether an etcd release is newer than the table, and so may have rules that the
// table lacks. known is the newest release before it that the table covers.
func TooNew(release version.Version) (known version.Version, tooNew bool) {
	for _, last := range newest {
		if last.SameMinor(release) {
			return last, last.Less(release)
		}
	}
	last := newest[len(newest)-1]
	return last, last.Less(release)
}

// In reports whether an etcd release follows the rule.
func (r Rule) In(release version.Version) bool { return reached(table[r].Since, release) }

// reached reports whether a release has a change that came with the releases in firsts.
func reached(firsts []version.Version, release version.Version) bool {
	for _, first := range firsts {
		if first.SameMinor(release) {
			return release.AtLeast(first)
		}
	}
	return release.AtLeast(firsts[len(firsts)-1])
}

// Guaranteed reports whether every release that can run at a cluster version follows the rule.
func (r Rule) Guaranteed(cluster version.Version) bool {
	firsts := table[r].Since
	return cluster.Trunc().AtLeast(firsts[len(firsts)-1])
}

// Native reports whether Theseus follows the rule when no etcd release is on record. All
// Theseus releases must give the same answer, because they share clusters. The cluster version
// is zero until it is decided.
func (r Rule) Native(cluster version.Version) bool {
	switch r {
	case LeasePermissions, TxnRangesChecked:
		return cluster.IsZero() || r.In(cluster)
	default:
		return true
	}
}

// Disagreements lists the differences in stored data that can arise between members that run
// the given etcd releases. It ignores a release that it cannot parse.
func Disagreements(releases []string) []Difference {
	var parsed []version.Version
	for _, text := range releases {
		if v, err := version.Parse(text); err == nil {
			parsed = append(parsed, v)
		}
	}
	var found []Difference
	for _, d := range table {
		lacks := func(v version.Version) bool { return !d.Rule.In(v) }
		if !d.NotFromEtcd && slices.ContainsFunc(parsed, d.Rule.In) && slices.ContainsFunc(parsed, lacks) {
			found = append(found, d)
		}
	}
	return found
}
