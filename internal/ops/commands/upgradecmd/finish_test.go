package upgradecmd

import (
	"strings"
	"testing"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/upgrade/rollout"
	"theseus/test/harness/cluster"
)

func TestFinishWithoutAnUpgrade(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	file := inventoryOf(t, c, "")
	expect := func(code int, text string, flags ...string) {
		t.Helper()
		var out strings.Builder
		got := runUpgrade(append([]string{"finish", "-f", file}, flags...), &out, &out)
		if got != code || !strings.Contains(out.String(), text) {
			t.Errorf("exit code %d, want %d and %q\n%s", got, code, text, &out)
		}
	}
	expect(0, "nothing to do")
	expect(0, `"outcome":"complete"`, "-o", "json")
	if err := rollout.BeginHold(t.Context(), c.Client(), 0); err != nil {
		t.Fatal(err)
	}
	expect(command.CodeFailure, "not all members are upgraded")
	c.Members[0].Kill()
	expect(command.CodeFailure, "cannot tell")
}
