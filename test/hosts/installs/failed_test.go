package installs

import (
	"fmt"
	"path/filepath"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// failure is a way in which an upgrade from etcd 3.5 to 3.6 goes wrong.
type failure struct {
	name     string
	settings string // variables for the layout's script
	cause    func(*wreck)
	rollback bool // the undo is `upgrade rollback`
}

var failures = []failure{
	{name: "removed-setting", settings: "FLAG=--enable-v2", cause: replaceAll("3.6")},
	{name: "crash-at-start", cause: replaceAll(crashesAtStart)},
	{name: "crash-in-our-upgrade", cause: (*wreck).upgradeToCrashingRelease, rollback: true},
	{name: "installer", rollback: true, cause: func(w *wreck) {
		w.operator.Run(w.to("3.6", ""))
		w.expectRelease("3.6")
		replaceAll("3.5")(w)
	}},
}

// TestFailedUpgrade finishes and undoes each failure with one command. It finishes a failure on one layout, and
// undoes it on the other. The cases of a layout share its hosts.
func TestFailedUpgrade(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	builds, crashing := writeBuilds(t), t.TempDir()
	releases := cluster.EtcdArchives(t, "3.5", "3.6")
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
				if i == j%2 {
					t.Run(f.name+"-finished", func(t *testing.T) { f.try(t, s, c.hands, (*wreck).finish) })
				} else {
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
	w := &wreck{site: s, hands: by}
	defer w.describeIfFailed()
	s.operator.Run("find . /tmp -mindepth 1 -maxdepth 1 ! -name .ssh ! -name 'releases*' -exec rm -rf {} +")
	by.wipe(s)
	s.runInstaller(by.choose(s, "3.5") + " " + f.settings)
	s.fill()
	w.expectRelease("3.5")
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

func (w *wreck) finish(failure) {
	// The minor version alone would resume a run to the release that crashes.
	w.operator.Run(w.to(build(w.releaseOf("3.6")), ""))
	w.expectForGood("3.6")
}

func (w *wreck) undo(f failure) {
	if f.rollback {
		w.operator.Run("theseus upgrade rollback --yes")
	} else {
		w.operator.Run(w.to("3.5", ""))
	}
	w.expectForGood("3.5")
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
