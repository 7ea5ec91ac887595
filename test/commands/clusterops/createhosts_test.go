package clusterops

import (
	"testing"

	"theseus/test/harness/hosts"
	"theseus/test/harness/tier"
)

func TestCreateOnSystemd(t *testing.T) {
	tier.Need(t, tier.Long)
	h := hosts.Boot(t, hosts.Options{Count: 4})
	c := Blank(t)
	create := []string{"create", "test", "--hosts", hosts.Addresses(h[:3]...), "--ssh=root@"}

	c.Exits(3, "create", "test", "--hosts", h[0].Address, "--ssh", hosts.Admin+"@")
	h[1].Run("mkdir -p /var/lib/etcd/member")
	c.Exits(3, append(create, "--yes")...)
	h[1].Run("rm -r /var/lib/etcd")

	c.KillAfter("-install", create...)
	c.MustRun("abandon", "--yes")
	h[0].Run("! systemctl cat theseus-test && ! test -e /opt/theseus/test/theseus")

	c.KillAfter("-start", create...)
	c.MustRun(append(create, "--yes")...)
	checkSecure(t, c)
	if user := h[0].Run("stat -c %U /proc/$(systemctl show -P MainPID theseus-test)"); user != "theseus" {
		t.Errorf("the member runs as %s", user)
	}
	Blank(t).Exits(3, append(create, "--yes")...)

	load := c.Writers()
	c.MustRun("add", "m4", "--host", h[3].Address, "--yes")
	c.must(load.Verify())

	c.MustRun("stop", "--yes")
	h[3].Run("! systemctl is-active theseus-test")
	c.MustRun("start", "--yes")
	h[3].Reboot()
	c.must(load.Verify())
}

// BenchmarkCreateOnSystemd times the creation of three members over SSH, on hosts that have just booted.
func BenchmarkCreateOnSystemd(b *testing.B) {
	for b.Loop() {
		b.StopTimer()
		h, c := hosts.Boot(b, hosts.Options{Count: 3}), Blank(b)
		b.StartTimer()
		c.MustRun("create", "test", "--hosts", hosts.Addresses(h...), "--ssh=root@", "--yes")
	}
}

func TestCreateInDocker(t *testing.T) {
	tier.Need(t, tier.Long)
	h := hosts.Boot(t, hosts.Options{Count: 2, Docker: true})
	c := Blank(t)
	create := []string{
		"create", "test", "--hosts", h[0].Address, "--ssh", hosts.Admin + "@", "--sudo", "--data-root=/opt",
	}
	c.Exits(3, append(create, "--image=theseus:absent")...)
	c.KillAfter("-install", append(create, "--docker")...)
	c.MustRun(append(create, "--docker", "--yes")...)
	checkSecure(t, c)

	load := c.Writers()
	c.MustRun("add", "m2", "--host", h[1].Address, "--yes")
	c.must(load.Verify())
	c.MustRun("stop", "--yes")
	c.MustRun("start", "--yes")
	c.must(load.Verify())
	const policy = "docker inspect -f {{.HostConfig.RestartPolicy.Name}} theseus-test"
	if got := h[1].Run(policy); got != "unless-stopped" {
		t.Errorf("the restart policy is %q", got)
	}

	c.MustRun("remove", "m2", "--yes")
	c.MustRun("retire", "m2", "--yes")
	if r := c.Theseus("upgrade", "apply", "--binary", anotherBuild(t)); r.Code != 0 {
		t.Fatal(r.Stderr)
	}
	h[0].Run("docker inspect -f {{.Config.Image}} theseus-test | grep test-build-")
	c.MustRun("add", "m2", "--host", h[1].Address, "--yes")
	c.MustRun("destroy", "test", "--delete-data", "--yes")
	if left := h[0].Run("docker ps -aq; docker images -q; find /opt/theseus* ! -type d"); left != "" {
		t.Errorf("destroy has left %s", left)
	}
}
