package ctl_test

import (
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

func TestGetDecodes(t *testing.T) {
	m := cluster.New(t, cluster.Options{}).Members[0]
	at(m, "put", "/a", "k8s:enc:aescbc:v1:key1:x").succeeds(t)
	at(m, "put", "/b", `{"apiVersion":"v1","kind":"B"}`).succeeds(t)
	get := at(m, "get", "--prefix", "/", "--decode")
	get.fails(t, "/a is encrypted")
	if got := get.out.String(); got != "---\n# /b\napiVersion: v1\nkind: B\n" {
		t.Errorf("get prints\n%s", got)
	}
}

func TestInputIsLimited(t *testing.T) {
	endpoint := "--endpoints=" + cluster.New(t, cluster.Options{}).Members[0].ClientURL()
	input := strings.Repeat("x", 17<<20)
	begin("theseus ctl", input, endpoint, "put", "k").fails(t, "the input is larger than 16")
	begin("theseus ctl", input, endpoint, "txn").fails(t, "the input is larger than 16")
	t.Setenv("ETCDCTL_MAX_REQUEST_BYTES", "5000000")
	begin("theseus ctl", input, endpoint, "put", "k").fails(t, "message larger than max")
}
