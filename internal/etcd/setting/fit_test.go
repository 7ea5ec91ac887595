package setting

import (
	"strings"
	"testing"

	"theseus/internal/etcd/version"
)

func TestFit(t *testing.T) {
	const (
		old      = "--experimental-watch-progress-notify-interval="
		renamed  = "--watch-progress-notify-interval="
		check    = "--experimental-initial-corrupt-check"
		gate     = "--feature-gates=InitialCorruptCheck=true"
		limit    = "--experimental-compaction-batch-limit=9"
		newLimit = "--compaction-batch-limit=9"
	)
	args := func(words ...string) written { return written{args: strings.Join(words, " ")} }
	for name, c := range map[string]struct {
		from             int     // the member is upgraded from this minor version to 3.7
		back             bool    // and then rolled back
		member           written // before the upgrade
		launcher, want   written
		refused, differs string
	}{
		"renamed":      {from: 5, member: args(old + "5s"), launcher: args(old + "5s"), want: args(renamed + "5s")},
		"renamed back": {from: 5, back: true, member: args(old + "5s"), launcher: args(renamed + "5s"), want: args(old + "5s")},
		"both names":   {from: 6, back: true, member: args(old + "5s"), launcher: args(renamed+"5s", old+"5s"), want: args(old + "5s")},
		"a gate back":  {from: 6, back: true, member: args(check), launcher: args(gate), want: args(check + "=true")},
		"removed back": {from: 5, back: true, member: args("--enable-v2"), launcher: args(), want: args("--enable-v2=true")},
		"a variable back": {from: 6, back: true, member: written{env: "ETCD_EXPERIMENTAL_MEMORY_MLOCK=true"},
			launcher: written{env: "ETCD_MEMORY_MLOCK=true"}, want: written{env: "ETCD_EXPERIMENTAL_MEMORY_MLOCK=true"}},
		"a file back": {from: 6, back: true, member: inFile("name: a\nexperimental-memory-mlock: true\n"),
			launcher: inFile("name: a\nmemory-mlock: true\n"), want: inFile("name: a\nexperimental-memory-mlock: true\n")},
		"its own value is renamed": {from: 6, member: args(old + "5s"), launcher: args(old + "9s"), want: args(renamed + "9s"),
			differs: "watch-progress-notify-interval"},
		"its own value is renamed back": {from: 5, back: true, member: args(old + "5s"), launcher: args(renamed + "9s"),
			want: args(old + "9s"), differs: "watch-progress-notify-interval"},
		"3.6 refuses both names": {from: 6, back: true, member: args(old + "5s"), launcher: args(renamed + "9s"),
			want: args(renamed + "9s"), differs: "watch-progress-notify-interval"},
		"its own flag is renamed": {from: 6, launcher: args(limit), want: args(newLimit), differs: "compaction-batch-limit"},
		"its own flag is renamed back": {from: 5, back: true, launcher: args(newLimit), want: args(limit),
			differs: "compaction-batch-limit"},
		"any value of a removed flag goes": {from: 5, member: args("--enable-v2"), launcher: args("--enable-v2=1"), want: args()},
		"its own flag has no successor":    {from: 5, launcher: args("--enable-v2"), want: args("--enable-v2"), refused: "enable-v2"},
		"its own gate is too new": {from: 6, back: true, launcher: args("--feature-gates=PriorityRequest=true"),
			want: args("--feature-gates=PriorityRequest=true"), refused: "feature-gates"},
		"a flag beside a file": {from: 6, member: inFile("name: a\n"), launcher: written{args: "--config-file=f " + limit, file: "name: a\n"},
			want: written{args: "--config-file=f " + limit, file: "name: a\n"}, refused: "experimental-compaction-batch-limit"},
		"a flag that repeats its variable": {from: 3, member: args("--name=a"), launcher: written{args: "--name=a", env: "ETCD_NAME=a"},
			want: written{env: "ETCD_NAME=a"}},
		"only a new cluster reads it": {from: 6, member: args("--initial-cluster-state=existing"),
			launcher: args("--initial-cluster-state=new"), want: args("--initial-cluster-state=new")},
	} {
		t.Run(name, func(t *testing.T) {
			route := hop(c.from, 7)
			moved, release := Translate(c.member.read(), route), route.To
			member := c.member.with(t, moved.For(c.member.read(), release))
			if c.back {
				moved, release = moved.Reverse(), route.From
				member = member.with(t, moved.For(member.read(), release))
			}
			fit := moved.Fit(c.launcher.read(), member.read(), release)
			got := c.launcher.with(t, fit.Changes)
			if got != c.want || strings.Join(fit.Refused, " ") != c.refused || strings.Join(fit.Differs, " ") != c.differs {
				t.Errorf("got %q from %+v", got, fit)
			}
			if again := moved.Fit(got.read(), member.read(), release); len(again.Changes) > 0 {
				t.Errorf("it then still needs %+v", again.Changes)
			}
		})
	}
}

// etcd 3.6 has both names of a setting, and exits if it gets both.
func TestReversalSetsOneName(t *testing.T) {
	was := written{args: "--experimental-corrupt-check-time=1h --experimental-initial-corrupt-check"}
	now := written{args: "--corrupt-check-time=2h --feature-gates=InitialCorruptCheck=false"}
	if got := now.with(t, Translate(was.read(), hop(6, 7)).Reverse().For(now.read(), version.V3_6)); got != now {
		t.Errorf("got %q", got)
	}
}

// A configuration file that a member can read is either translated in full, or refused.
func TestEveryLayoutIsTranslatedOrRefused(t *testing.T) {
	const key = "experimental-compaction-batch-limit"
	utf16 := "\xff\xfe" + strings.Join(strings.Split("name: a\r\n"+key+": 9\r\n", ""), "\x00") + "\x00"
	for text, editable := range map[string]bool{
		"\ufeff" + key + ": 9\r\nname: a\r\n":                                    true,
		`{"name":"a","` + key + `":9}`:                                           true,
		"{\r\n\t\"" + key + "\": 9,\r\n\t\"name\": \"a\"\r\n}":                   true,
		"{name: a, " + key + ": 9,}":                                             true,
		"%YAML 1.1\n---\n  name: a\n  '" + key + "' : 9\n...\n":                  true,
		"name: a\nExperimental-Compaction-Batch-Limit: 9\n":                      true,
		key + ": 1\nname: a\n" + key + ": 9\n":                                   true,
		key + ": 9\nname: a\nEXPERIMENTAL-COMPACTION-BATCH-LIMIT: 1\n":           true,
		"name: &n a\ninitial-cluster-token: *n\n" + key + ":\n  9 # a comment\n": true,
		key + ": 9\n": true,
		"name: a\n" + key + ": &n 9\nmax-wals: *n\n":    false,
		"name: a\nmax-wals: &n 9\n" + key + ": *n\n":    false,
		"x: &x {" + key + ": 9}\n<<: [*x]\nname: a\n":   false,
		"name: a\n" + key + ": 9\n---\nname: ignored\n": false,
		utf16: false,
	} {
		old := inFile(text).read()
		edited, err := old.Edits(Translate(old, hop(6, 7)).For(old, version.V3_7)).File([]byte(text))
		if old.Value(key) != "9" || (err == nil) != editable {
			t.Errorf("%q has the value %q, and its edit the error %v", text, old.Value(key), err)
		}
		if now := inFile(string(edited)).read().Values(); err == nil && (now["compaction-batch-limit"] != "9" || now[key] != "") {
			t.Errorf("%q becomes %q", text, edited)
		}
	}
}
