package systemd

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestOutdatedDropIn(t *testing.T) {
	const own = "/usr/bin/etcd --name a"
	ours := withOrigin(dropIn("@/opt/theseus etcd --name a"), own)
	for name, c := range map[string]struct {
		unit, drop string
		want       bool
	}{
		"nothing edited":     {own, ours, false},
		"unit edited":        {own + " --quota-backend-bytes=1", ours, true},
		"both edited":        {own + " --quota-backend-bytes=1", strings.Replace(ours, "--name a", "--name b", 1), false},
		"an earlier drop-in": {own + " --quota-backend-bytes=1", dropIn("@/opt/theseus etcd --name a"), false},
	} {
		raw, err := execStart([]string{c.drop})
		must(t, err)
		d := defined{ownText: c.unit, drop: c.drop, dropName: swapName}
		d.current, err = parseExec(raw)
		must(t, err)
		if got := d.outdated(); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestSettingsIn(t *testing.T) {
	got := settingsIn([]string{
		"[Service]\nUser=a\nEnvironment=A=1\nEnvironmentFile=-/etc/default/%p\nWorkingDirectory=/w\n",
		"[Service]\nUser=b\nEnvironment=\nEnvironment=\"B=2 3\"\nEnvironment=ETCD_NAME=%i\nWorkingDirectory=\n",
	}, "etcd@m.service")
	want := loaded{"User": "b", "Group": "", "Environment": `"B=2 3" ETCD_NAME=m`, "EnvironmentFiles": "/etc/default/etcd\n", "WorkingDirectory": "", "StateDirectory": ""}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
