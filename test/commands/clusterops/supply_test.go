package clusterops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

// editInventory replaces a text everywhere in the inventory.
func editInventory(c *Cluster, from, to string) {
	text, err := os.ReadFile(c.File)
	c.must(err)
	c.must(os.WriteFile(c.File, []byte(strings.ReplaceAll(string(text), from, to)), 0o600))
}

func stopListed(c *Cluster, name string) {
	inv := c.Inventory()
	entry, _ := inv.Member(name)
	x, err := inv.Host(entry.Host)
	c.must(err)
	defer x.Close()
	c.must(x.Stop(c.t.Context()))
}

func TestReplaceInstallsLostCertificates(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	c.MustRun("create", "test", "--local=3", "--port", freePorts(t, 8), "--yes")
	stopListed(c, "m2")
	home := filepath.Join(c.Dir, "data-test/m2")
	store := c.Inventory().PKI
	hosttest.MustCommand(t, "rm", "-r", home+"/data", home+"/pki", store+"/members/m2")

	c.must(os.Rename(store+"/peer-ca.key", c.Dir+"/offline.key"))
	c.Exits(3, "replace", "m2", "--yes")
	c.MustRun("replace", "m2", "--ca-key", "offline.key", "--dry-run")
	c.must(os.Rename(c.Dir+"/offline.key", store+"/peer-ca.key"))
	c.MustRun("replace", "m2", "--yes")
}

func TestRecoverIssuesCertificatesForNewAddresses(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := Blank(t)
	c.MustRun("create", "test", "--local=2", "--port", freePorts(t, 9), "--yes")
	expectCtl(t, c, "OK", "put", "k", "kept")
	stopListed(c, "m1")
	stopListed(c, "m2")
	editInventory(c, "127.0.0.1", "127.0.0.9")
	c.KillAfter("m1-certificates", "recover")
	c.MustRun("abandon", "--yes")
	c.MustRun("recover", "--yes")
	expectCtl(t, c, "kept", "get", "k")
}
