package container

import (
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
)

func TestNeedsRebuild(t *testing.T) {
	t.Parallel()
	e := hosttest.NewEngine(t)
	present := e.Image("present", hosttest.Sleeper(t), "/etcd", `ENTRYPOINT ["/etcd"]`)
	absent := e.Name + ":absent"
	for name, c := range map[string]struct {
		base, ref    string
		needs, fails bool
	}{
		"the image is there":    {ref: present},
		"only its base is":      {base: present, ref: absent, needs: true},
		"the base is not known": {ref: absent, fails: true},
		"the base is gone too":  {base: absent, ref: absent, fails: true},
	} {
		needs, err := NeedsRebuild(t.Context(), executor.Spec{Kind: "docker", Container: e.Name + "-gone"}, c.base, c.ref)
		if needs != c.needs || (err != nil) != c.fails {
			t.Errorf("%s: %t, %v", name, needs, err)
		}
	}
}
