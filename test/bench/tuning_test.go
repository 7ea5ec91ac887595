package main

import (
	"slices"
	"testing"

	programs "theseus/test/harness/cluster"
)

func TestEtcdWithTLSGetsAnHTTPPort(t *testing.T) {
	c, err := newCluster(Target{Name: "etcd 3.7", Path: programs.Etcd(t, "3.7").Path}, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer c.remove()
	defer c.kill()
	if err := c.secure(noLogin); err != nil {
		t.Fatal(err)
	}
	if err := c.start(); err != nil {
		t.Fatal(err)
	}
	if args := c.members[0].cmd.Args; !slices.Contains(args, httpPortFlag) {
		t.Errorf("etcd runs as %q", args)
	}
}
