package hosttest

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
	"theseus/internal/etcd/version"
	"theseus/internal/ops/host/executor"
)

// Written is a setting for a definition. Its name is that of its flag.
type Written struct{ Name, Value string }

// Variable returns the name of its variable.
func (w Written) Variable() string { return setting.VariableOf(w.Name) }

// Secret is the value of a setting that no hop changes.
const Secret = "hunter2"

// OldSettings returns a random choice of settings of etcd 3.4, in a random order. On the way to 3.7, some stay, and
// the others are renamed, given another value, merged into the feature gates, or removed.
func OldSettings(random *rand.Rand) []Written {
	all := []Written{
		{"experimental-compaction-batch-limit", "500"}, {"experimental-initial-corrupt-check", "true"},
		{"experimental-enable-lease-checkpoint", "true"}, {"debug", "true"}, {"logger", "capnslog"},
		{"enable-v2", "true"}, {"log-package-levels", "etcdmain=DEBUG"}, {"max-wals", "7"},
		{"experimental-backend-bbolt-freelist-type", "map"},
	}
	return someOf(random, all)
}

// SettingsOf returns a random choice of settings with which etcd 3.minor starts, in a random order. Each is changed on
// the way to 3.7, or is the successor of one that is.
func SettingsOf(random *rand.Rand, minor int) []Written {
	release := version.V(3, minor, 0)
	all := lists.Filter([]Written{
		{"ca-file", "ca.pem"}, {"log-output", "stdout"}, {"cors", "http://a.example"}, {"debug", "true"}, {"logger", "capnslog"},
		{"enable-v2", "true"}, {"log-package-levels", "etcdmain=DEBUG"}, {"proxy", "off"}, {"v2-deprecation", "not-yet"},
		{"experimental-backend-bbolt-freelist-type", "map"}, {"experimental-compaction-batch-limit", "500"},
		{"experimental-watch-progress-notify-interval", "5s"}, {"experimental-corrupt-check-time", "1h0m0s"},
		{"experimental-initial-corrupt-check", "true"}, {"experimental-enable-lease-checkpoint", "true"},
		{"experimental-memory-mlock", "true"}, {"feature-gates", "SetMemberLocalAddr=true"}, {"max-wals", "7"},
	}, func(w Written) bool {
		retired := slices.ContainsFunc(setting.RetiredValues, func(r setting.RetiredValue) bool { return r.Flag == w.Name && r.Until < minor })
		return setting.Reads(release, w.Name, "") && !retired && (w.Name != "cors" || minor < 4)
	})
	return someOf(random, all)
}

func someOf(random *rand.Rand, all []Written) []Written {
	shuffle := func() { random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] }) }
	shuffle()
	all = append(all[:1+random.IntN(len(all))], Written{"name", "a"}, Written{"initial-cluster-token", Secret})
	shuffle()
	return all
}

// Spelled writes each setting in one of the layouts. In those, FLAG, VARIABLE and VALUE stand for its parts.
func Spelled(random *rand.Rand, settings []Written, layouts ...string) (text string) {
	for _, w := range settings {
		layout := layouts[random.IntN(len(layouts))]
		if setting.IsBoolean(w.Name) {
			layout = strings.Replace(layout, "-FLAG VALUE", "-FLAG", 1)
		}
		text += strings.NewReplacer("FLAG", w.Name, "VARIABLE", w.Variable(), "VALUE", w.Value).Replace(layout)
	}
	return text
}

// Hops are those from etcd 3.4 to 3.7.
var Hops = []setting.Hop{
	{From: version.V(3, 4, 0), To: version.V(3, 5, 0)},
	{From: version.V(3, 5, 0), To: version.V(3, 6, 0)},
	{From: version.V(3, 6, 0), To: version.V(3, 7, 0)},
}

// CheckThereAndBack translates the settings of random definitions over one to four hops, and reverses that in steps
// of any length. The files must come back byte for byte, although the word release-N in them changes with each hop, as a
// program does. A renamed setting must keep its place, and no trail may have the [Secret].
func CheckThereAndBack[T any](t *testing.T, form executor.Form[T], define func(*rand.Rand, []Written) T) {
	t.Helper()
	for seed := range uint64(24) {
		random := rand.New(rand.NewPCG(seed, 0))
		from := 3 + int(seed%4)
		release := func(hop int) version.Version { return version.V(3, from+hop, 0) }
		first := withRelease(form, define(random, SettingsOf(random, from)), release(0))
		edit := func(old T, tr *setting.Translation, to version.Version, earlier []executor.Trail) (T, executor.Trail) {
			now, err := form.Read(old)
			must(t, err)
			e := &executor.Edit{Edits: now.Edits(tr.For(now, to)), Earlier: earlier}
			edited, err := form.Rewrite(e, "it", old)
			if err != nil {
				t.Fatalf("seed %d: %q: %v", seed, form.Texts(old), err)
			}
			return withRelease(form, edited, to), e.Trail
		}
		now := first
		var done []*setting.Translation
		var trails []executor.Trail
		for hop := range max(1, 7-from-random.IntN(3)/2) {
			settings, err := form.Read(now)
			must(t, err)
			done = append(done, setting.Translate(settings, setting.Hop{From: release(hop), To: release(hop + 1)}))
			var trail executor.Trail
			now, trail = edit(now, done[hop], release(hop+1), nil)
			trails = append(trails, stored(t, trail))
		}
		CheckPlaces(t, fmt.Sprint(form.Texts(first)), fmt.Sprint(form.Texts(now)))
		back := now
		for at := len(done); at > 0; {
			to := random.IntN(at)
			if undo := setting.Join(done[to:at]...).Reverse(); undo != nil {
				back, _ = edit(back, undo, release(to), trails[to:at])
			}
			back, at = withRelease(form, back, release(to)), to
		}
		got := maps.Clone(form.Texts(back))
		maps.DeleteFunc(got, func(_, text string) bool { return text == "" }) // it was created, and is removed
		if !maps.Equal(got, form.Texts(first)) {
			t.Errorf("seed %d:\n%s\nbecomes\n%s\nand then\n%s", seed, form.Texts(first), form.Texts(now), got)
		}
	}
}

var landmarks = regexp.MustCompile(`(?i)compaction.batch.limit|freelist.type|max.wals|cluster.token|# above`)

// CheckPlaces requires that the settings which stay or are only renamed, and the comments "# above", keep their order.
func CheckPlaces(t *testing.T, old, edited string) {
	t.Helper()
	if !slices.Equal(landmarks.FindAllString(old, -1), landmarks.FindAllString(edited, -1)) {
		t.Fatalf("%s\nis rearranged to\n%s", old, edited)
	}
}

var release = regexp.MustCompile(`release-\d`)

func withRelease[T any](form executor.Form[T], old T, v version.Version) T {
	texts := form.Texts(old)
	for file, text := range texts {
		texts[file] = release.ReplaceAllString(text, fmt.Sprint("release-", v.Minor))
	}
	return form.With(old, texts)
}

// stored returns a trail as it is read from its record.
func stored(t *testing.T, trail executor.Trail) (read executor.Trail) {
	t.Helper()
	text, err := json.Marshal(trail)
	must(t, err)
	must(t, json.Unmarshal(text, &read))
	for _, patch := range read {
		for _, h := range patch.Hunks {
			if strings.Contains(string(h.Old)+string(h.New), Secret) {
				t.Errorf("a trail replaces %q by %q", h.New, h.Old)
			}
		}
	}
	return read
}
