package installs

import (
	"cmp"
	"fmt"
	"path/filepath"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// failure is a way in which an upgrade to etcd 3.6 goes wrong.
type failure struct {
	name      string
	from, old build  // what runs at first, and what an undo returns to; both are 3.5 by default
	settings  string // variables for the layout's script
	v2        bool
	cause     func(*wreck)
	finish    string // further flags
	undo      string // further flags
	rollback  bool   // the undo is `upgrade rollback`
}

var failures = []failure{
	{name: "removed-setting", settings: "FLAG=--enable-v2", cause: replaceAll("3.6")},
	{name: "crash-at-start", cause: replaceAll(crashesAtStart)},
	{name: "old-program", from: "3.6", cause: replaceAll("3.5")},
	{name: "crash-in-our-upgrade", cause: (*wreck).upgradeToCrashingRelease, rollback: true},
	{name: "installer", rollback: true, cause: func(w *wreck) {
		w.operator.Run(w.to("3.6", ""))
		w.expectRelease("3.6")
		replaceAll("3.5")(w)
	}},
	{name: "skipped-version", from: "3.4", old: "3.4", undo: "--via snapshot", cause: func(w *wreck) {
		w.replace(w.site, "3.6", 1, 2)
		w.awaitDown(w.endpoints()[2])
	}},
	{name: "other-processor", cause: replaceAll(foreign)},
	{name: "v2-data", settings: "VARIABLE=ETCD_ENABLE_V2=true", v2: true, finish: "--remove-v2-keys", cause: replaceAll("3.6")},
}

// TestFailedUpgrade finishes and undoes each failure with one command. The release tier finishes a failure on one
// layout and undoes it on the other, and the weekly tier does both on both. The cases of a layout share its hosts.
func TestFailedUpgrade(t *testing.T) {
	tier.Need(t, tier.Release)
	t.Parallel()
	builds, crashing := writeBuilds(t), t.TempDir()
	releases := cluster.EtcdArchives(t, "3.4", "3.5", "3.6")
	check(t, cluster.WriteEtcdArchives(t.Context(), crashing, []string{
		cluster.Etcd(t, "3.5").Path, filepath.Join(builds, string(crashesOnRequest), "etcd"),
	}))
	composeWithSudo := compose
	composeWithSudo.access = dockerAndSudo // a repair reads and copies the volumes
	for i, c := range []struct {
		layout layout
		hands  hands
	}{{tarball, unitHands{}}, {composeWithSudo, composeHands{}}} {
		t.Run(c.layout.name, func(t *testing.T) {
			c.layout.mounts = []string{builds + ":/srv/builds:ro"}
			s := boot(t, c.layout, 0)
			s.operator.Copy(releases, "releases")
			s.operator.Copy(crashing, "releases-crashing")
			for j, f := range failures {
				finishesHere := i == j%2
				if finishesHere || tier.Runs(tier.Weekly) {
					t.Run(f.name+"-finished", func(t *testing.T) { f.try(t, s, c.hands, (*wreck).finish) })
				}
				if !finishesHere || tier.Runs(tier.Weekly) {
					t.Run(f.name+"-undone", func(t *testing.T) { f.try(t, s, c.hands, (*wreck).undo) })
				}
			}
		})
	}
}

// wreck is a site on which an upgrade has failed.
type wreck struct {
	*site
	hands
}

// try installs etcd afresh on the hosts of a site, writes keys, lets the upgrade fail, and repairs it.
func (f failure) try(t *testing.T, shared *site, by hands, repair func(*wreck, failure)) {
	s := &site{layout: shared.layout, t: t, operator: shared.operator.For(t)}
	for _, h := range shared.machines {
		s.machines = append(s.machines, h.For(t))
	}
	s.v2 = f.v2
	w := &wreck{site: s, hands: by}
	defer w.describeIfFailed()
	s.operator.Run("find . /tmp -mindepth 1 -maxdepth 1 ! -name .ssh ! -name 'releases*' -exec rm -rf {} +")
	by.wipe(s)
	from := cmp.Or(f.from, "3.5")
	s.runInstaller(by.choose(s, from) + " " + f.settings)
	s.fill()
	w.expectRelease(from)
	f.cause(w)
	repair(w, f)
}

func (w *wreck) describeIfFailed() {
	if !w.t.Failed() {
		return
	}
	for _, h := range w.machines {
		out, _ := h.Try(w.describe()) // its output shows an error too
		w.t.Logf("%s:\n%s", h.Name, out)
	}
}

func (w *wreck) finish(f failure) {
	// The minor version alone would resume a run to the release that crashes.
	w.operator.Run(w.to(build(w.releaseOf("3.6")), f.finish))
	w.v2 = false
	w.expectForGood("3.6")
}

func (w *wreck) undo(f failure) {
	old := cmp.Or(f.old, "3.5")
	if f.rollback {
		w.operator.Run("theseus upgrade rollback --yes")
	} else {
		w.operator.Run(w.to(old, f.undo))
	}
	w.expectForGood(old)
}

// to returns the command that takes the cluster to a version.
func (w *wreck) to(version build, flags string) string {
	return fmt.Sprintf("theseus upgrade %s --to %s --releases releases --yes --no-rehearsal %s", w.login(w.machines[0]), version, flags)
}

// replaceAll gives every member a build that cannot serve.
func replaceAll(b build) func(*wreck) {
	return func(w *wreck) {
		w.replace(w.site, b, 1, 2, 3)
		for _, e := range w.endpoints() {
			w.awaitDown(e)
		}
	}
}

func (w *wreck) awaitDown(e endpoint) {
	w.t.Helper()
	w.await(e.host, "! curl -fsS -m 3 "+e.url+"/version")
}

// upgradeToCrashingRelease upgrades while the site's clients send the request that the new release does not survive.
func (w *wreck) upgradeToCrashingRelease() {
	const sending = "/run/sending"
	for _, e := range w.endpoints() {
		e.host.Run(fmt.Sprintf("touch %[1]s; while [ -e %[1]s ]; do curl -m 3 %s%s; sleep 8; done >/dev/null 2>&1 &",
			sending, e.url, fatalRequest))
		defer e.host.Run("rm -f " + sending)
	}
	out := w.operator.Run(w.to("3.6", "--releases releases-crashing --observe 30s") + "; [ $? = 1 ]")
	w.expectMentions(out, "SIGILL")
	w.expectRelease("3.5")
}

// expectRelease checks that every member runs a sound build, at its cluster version, and has every key.
func (w *wreck) expectRelease(b build) {
	w.t.Helper()
	w.expect("", string(b))
	release := w.releaseOf(b)
	for _, e := range w.endpoints() {
		w.expectMentions(w.curl(e, "/version"), `"etcdserver":"`+release+`"`)
	}
}

func (w *wreck) releaseOf(b build) string {
	return w.machines[0].Run(b.path() + " --version | sed -n 's/^etcd Version: //p'")
}

func (w *wreck) expectForGood(b build) {
	w.t.Helper()
	w.expectRelease(b)
	w.relaunch(w.site)
	w.reboot()
	w.expectRelease(b)
}
