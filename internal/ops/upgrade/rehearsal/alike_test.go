package rehearsal

import (
	"io"
	"slices"
	"strings"
	"testing"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/version"
)

func TestOneCopyStandsOnlyForMembersThatAreAlike(t *testing.T) {
	for name, c := range map[string]struct {
		change func(m *facts.Member)
		copies int
	}{
		"own names, addresses and certificates": {func(*facts.Member) {}, 1},
		"a setting in the environment instead": {func(m *facts.Member) {
			m.Args = m.Args[1:]
			m.Env = map[string]string{"ETCD_SNAPSHOT_COUNT": "500"}
		}, 1},
		"another value":     {func(m *facts.Member) { m.Args[0] = "--snapshot-count=9" }, 3},
		"one more setting":  {func(m *facts.Member) { m.Args = append(m.Args, "--enable-v2") }, 3},
		"one more key file": {func(m *facts.Member) { m.Args = append(m.Args, "--peer-key-file=/peer.key") }, 3},
		"another release":   {func(m *facts.Member) { m.Server = version.V(3, 5, 9) }, 3},
	} {
		var members []facts.Member
		for _, member := range []string{"a", "b", "c"} {
			members = append(members, facts.Member{Name: member, Server: version.V(3, 5, 21), Args: []string{
				"--snapshot-count=500", "--name=" + member, "--listen-peer-urls=https://" + member + ":2380",
				"--cert-file=/" + member + ".crt", "--key-file=/" + member + ".key",
			}})
		}
		c.change(&members[2])
		if got := copiesFor(members, false); got != c.copies {
			t.Errorf("%s: %d copies, want %d", name, got, c.copies)
		}
	}
}

func TestAllAreCopiedWithPeerTLSOrASmallStore(t *testing.T) {
	for _, c := range []struct {
		size   int64
		peer   string
		room   bool
		copies int
	}{
		{1 << 20, "http://a:2380", true, 3},
		{1 << 30, "http://a:2380", true, 1},
		{1 << 30, "https://a:2380", true, 3},
		{1 << 30, "https://a:2380", false, 1},
	} {
		m := facts.Member{DBSize: c.size, Sees: []facts.Peer{{Peers: []string{c.peer}}}}
		if got := copiesFor([]facts.Member{m, m, m}, c.room); got != c.copies {
			t.Errorf("%+v: %d copies", c, got)
		}
	}
}

func TestReportNamesWhatWasNotTried(t *testing.T) {
	r := &rehearsal{o: Options{Out: io.Discard}}
	r.skipRollback("it needs a downgrade")
	res := concluded(r.res)
	var out strings.Builder
	must(t, Show(&out, res))
	if !slices.Contains(res.NotChecked, "the rollback") || !strings.Contains(out.String(), "Not tried: the rollback") {
		t.Errorf("not checked: %q\n%s", res.NotChecked, out.String())
	}
}
