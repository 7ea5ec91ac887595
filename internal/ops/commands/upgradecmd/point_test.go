package upgradecmd

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// TestPointOfNoReturn uses etcd 3.3, to which the cluster version cannot be downgraded.
func TestPointOfNoReturn(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{Binary: cluster.Etcd(t, "3.3")})
	file := inventoryOf(t, c, fmt.Sprintf("target: {binary: %q}\n", cluster.Theseus(t).Path))
	point := regexp.MustCompile(`after step \S+`)
	check, plan := point.FindString(mustRun(t, 0, "check", "-f", file)), point.FindString(mustRun(t, 0, "plan", "-f", file))
	if check != plan || !strings.HasSuffix(check, "-release") {
		t.Errorf("check says %q and plan says %q, want the step that removes the pin", check, plan)
	}
}
