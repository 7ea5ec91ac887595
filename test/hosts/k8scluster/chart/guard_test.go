package chart

import (
	"fmt"
	"testing"
)

const (
	stateKey  = "ETCD_INITIAL_CLUSTER_STATE"
	memberPod = "StatefulSet/theseus.spec.template.spec"
	// everything turns on each optional object.
	everything = "backup.enabled=true,prometheus.enabled=true,networkPolicy.enabled=true"
)

func configMap(key, value string) string {
	return fmt.Sprintf(`"kind": "ConfigMap", "data": {%q: %q}`, key, value)
}

// oldState is what the hook of the 0.4.0 and 0.5.0 charts left. Helm 3's operation is Update, and Helm 4's is Apply.
func oldState(operation string) string {
	return configMap(stateKey, "existing") + fmt.Sprintf(`, "metadata": {"managedFields": [{"operation": %q, "fieldsV1":
		{"f:data": {"f:%s": {}}, "f:metadata": {"f:annotations": {"f:meta.helm.sh/release-name": {}}}}}]}`, operation, stateKey)
}

func setWithVariable(name string) string {
	return fmt.Sprintf(`"kind": "StatefulSet", "spec": {"replicas": 3,
		"template": {"spec": {"containers": [{"name": "theseus", "env": [{"name": %q}]}]}}}`, name)
}

// TestGuard checks where the members look for the record that the cluster exists, and who writes it.
// In no case may a hook have the name of an object.
func TestGuard(t *testing.T) {
	first := configMap("installation", "1")
	ran := configMap("1", "existing")
	withRole := objects{state: oldState("Apply"), setPath: setWithVariable("THESEUS_SERVICE_ACCOUNT")}
	withoutRole := objects{state: oldState("Apply"), setPath: setWithVariable(stateKey)}
	for name, c := range map[string]struct {
		objects          objects
		rbac             string
		source           string
		rendered, oldKey bool // whether the output has the source, and the key of the earlier charts
		role             bool
	}{
		"new":                  {objects{}, "auto", "created.data.1", true, false, false},
		"new without a Role":   {objects{}, "false", "created.data.1", true, false, false},
		"new with a Role":      {objects{}, "true", "created.data.1", true, false, true},
		"failed installation":  {objects{guard: first}, "auto", "created.data.1", true, false, false},
		"upgrade":              {objects{guard: first, created: ran}, "auto", "created.data.1", false, false, false},
		"upgrade with a Role":  {objects{guard: first, created: ran, state: configMap(stateKey, "existing")}, "true", "created.data.1", false, false, true},
		"installed again":      {objects{created: ran}, "auto", "created.data.2", true, false, false},
		"old chart, Helm 3":    {objects{state: oldState("Update")}, "auto", "guard.data.cluster", true, false, false},
		"old chart, Helm 4":    {objects{state: oldState("Apply")}, "auto", "guard.data.cluster", true, true, false},
		"Role of 0.6.0":        {withRole, "auto", "guard.data.cluster", true, true, true},
		"pods without a Role":  {withoutRole, "auto", "guard.data.cluster", true, true, false},
		"Helm 4 and no Role":   {objects{state: oldState("Apply")}, "false", "guard.data.cluster", true, true, false},
		"old key was replaced": {objects{guard: configMap("cluster", "existing")}, "auto", "guard.data.cluster", true, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			f := parse(t, render(t, append(connected(t, c.objects), "--set", everything+",rbac.create="+c.rbac)...))
			const ref = memberPod + ".containers[theseus].env[" + stateKey + "].valueFrom.configMapKeyRef"
			if got := f.text(ref+".name") + ".data." + f.text(ref+".key"); got != "theseus-"+c.source {
				t.Errorf("the members read %s, want %s", got, c.source)
			}
			present := func(path string, want bool) {
				if got := f[path] != ""; got != want {
					t.Errorf("%s is rendered: %v, want %v", path, got, want)
				}
			}
			present("ConfigMap/theseus-"+c.source, c.rendered)
			present("ConfigMap/theseus-state.data."+stateKey, c.oldKey)
			present("Role/theseus-member.kind", c.role)
			present("Secret/theseus-member-token.kind", c.role)
			present("ServiceAccount/theseus.kind", c.role)
			f.want(t, memberPod+".containers[theseus].env[THESEUS_CLUSTER_STATE].valueFrom.configMapKeyRef.name", "theseus-state")
		})
	}
}
