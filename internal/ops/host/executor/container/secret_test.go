package container

import (
	"slices"
	"testing"
)

func TestNerdctlGetsNoSecretAsAnArgument(t *testing.T) {
	flags, file := withoutSecrets([]string{"--env=ETCD_NAME=a", "--env=ETCD_ROOT_PASSWORD=a b", "--user=5"})
	if !slices.Equal(flags, []string{"--env=ETCD_NAME=a", "--user=5", "--env-file=/dev/stdin"}) || file != "ETCD_ROOT_PASSWORD=a b\n" {
		t.Errorf("got %q and %q", flags, file)
	}
}
