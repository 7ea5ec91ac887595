package takeover

import (
	"maps"
	"strings"
	"testing"

	"theseus/test/hosts/k8scluster"
)

func TestRollback(t *testing.T) {
	c := k8scluster.Shared(t)
	for name, values := range map[string]struct{ install, takeover string }{
		"Milvus's image":       {install: "beforeChart11=true"},
		"chart 10":             {install: "beforeChart11=true,tracksMember=true"},
		"chart 10, hook off":   {install: "beforeChart11=true,tracksMember=true", takeover: ",preStop=false"},
		"no user, no fsGroup":  {install: "securityContexts=false"},
		"disaster recovery on": {install: "disasterRecovery=true"},
	} {
		t.Run(name, func(t *testing.T) {
			r := install(t, c, false, "--set", values.install)
			r.write()
			r.helm("upgrade", "store", chart, "--reuse-values", "--set", "image="+r.newImage+values.takeover)
			r.rolledOut(r.newImage)
			if strings.Contains(values.install, "tracksMember") { // the old image's hook removes each member
				before := r.ids
				if r.ids = r.members(); maps.Equal(before, r.ids) {
					t.Error("no member was replaced, so the rollback does not depend on the marker files")
				}
			}
			r.verify()
			r.helm("rollback", "store")
			r.rolledOut(r.oldImage)
			r.verify()
			data := c.VolumeDir(t, r.namespace, "data-store-2") + "/data"
			if files := c.Nodes[0].Run(t, "find "+data+" ! -uid 1001"); files != "" {
				t.Errorf("user 1001 does not own:\n%s", files)
			}
		})
	}
}
