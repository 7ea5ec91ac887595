package chart

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"theseus/test/harness/cluster"
)

// The test cluster enforces no NetworkPolicy, so these tests evaluate the rendered one by the rules of Kubernetes.

const clientPort, peerPort, metricsPort, sidecarPort = 2379, 2380, 2381, 15008

type labels map[string]string

type selector struct {
	MatchLabels      labels
	MatchExpressions []struct {
		Key, Operator string
		Values        []string
	}
}

func (s selector) matches(pod labels) bool {
	for key, value := range s.MatchLabels {
		if pod[key] != value {
			return false
		}
	}
	for _, e := range s.MatchExpressions {
		if e.Operator != "In" || !slices.Contains(e.Values, pod[e.Key]) {
			return false
		}
	}
	return true
}

type (
	portRange struct{ Port, EndPort int }
	source    struct{ PodSelector *selector }
)

// manifest has the NetworkPolicies of a rendered chart, and the labels of its pods, all in one namespace.
type manifest struct {
	policies     []spec
	member       labels
	jobsOrBackup []labels
}

// spec has the fields of a NetworkPolicy and of the objects that make pods.
type spec struct {
	PodSelector selector
	PolicyTypes []string
	Ingress     []struct {
		Ports []portRange
		From  []source
	}
	Template struct{ Metadata struct{ Labels labels } }
}

func readManifest(t *testing.T, text string) (m manifest) {
	t.Helper()
	for document := range strings.SplitSeq(text, "\n---\n") {
		var object struct {
			Kind string
			Spec spec
		}
		must(t, yaml.Unmarshal([]byte(document), &object))
		switch pod := object.Spec.Template.Metadata.Labels; object.Kind {
		case "NetworkPolicy":
			if !slices.Equal(object.Spec.PolicyTypes, []string{"Ingress"}) {
				t.Errorf("the policy restricts %v", object.Spec.PolicyTypes)
			}
			m.policies = append(m.policies, object.Spec)
		case "StatefulSet":
			m.member = pod
		case "Job", "Deployment":
			m.jobsOrBackup = append(m.jobsOrBackup, pod)
		}
	}
	if len(m.member) == 0 {
		t.Fatalf("no StatefulSet in:\n%.500s", text)
	}
	return m
}

// allows reports whether a pod may connect to a port of another.
func (m manifest) allows(from, to labels, port int) bool {
	hasPort := func(r portRange) bool { return r.Port <= port && port <= max(r.Port, r.EndPort) }
	hasPod := func(s source) bool { return s.PodSelector != nil && s.PodSelector.matches(from) }
	isolated := false
	for _, p := range m.policies {
		if !p.PodSelector.matches(to) {
			continue
		}
		isolated = true
		for _, rule := range p.Ingress {
			if (len(rule.Ports) == 0 || slices.ContainsFunc(rule.Ports, hasPort)) && (len(rule.From) == 0 || slices.ContainsFunc(rule.From, hasPod)) {
				return true
			}
		}
	}
	return !isolated
}

func (m manifest) want(t *testing.T, allowed bool, from, to labels, ports ...int) {
	t.Helper()
	for _, port := range ports {
		if m.allows(from, to, port) != allowed {
			t.Errorf("port %d of %v is open to %v: %t, want %t", port, to, from, !allowed, allowed)
		}
	}
}

var stranger = labels{"app": "other"}

// checkRollout checks the policy of after while the pods of both manifests run.
func checkRollout(t *testing.T, before, after manifest) {
	t.Helper()
	members := []labels{before.member, after.member}
	for _, to := range members {
		for _, from := range members {
			after.want(t, true, from, to, peerPort, clientPort)
		}
		for _, from := range slices.Concat(before.jobsOrBackup, after.jobsOrBackup, []labels{stranger}) {
			after.want(t, true, from, to, clientPort, metricsPort, sidecarPort)
			after.want(t, false, from, to, peerPort)
		}
	}
}

// reusing returns this chart with the default values of an older one, which is what `helm upgrade --reuse-values` renders.
func reusing(t *testing.T, old string) string {
	dir := filepath.Join(t.TempDir(), "theseus")
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join(cluster.Root(), chartPath))))
	write(t, dir, "values.yaml", read(t, old, "values.yaml"))
	return dir
}

func manifestOf(t *testing.T, chart string, args ...string) manifest {
	t.Helper()
	out, err := templateOf(t, chart, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return readManifest(t, out)
}

func TestUpgradeClosesThePeerPortAndKeepsTheQuorum(t *testing.T) {
	args := append(connected(t, objects{}), "--set", "backup.enabled=true")
	current := manifestOf(t, chartPath, args...)
	for _, release := range chartReleases(t) {
		t.Run(release.String(), func(t *testing.T) {
			old := releasedChart(t, release)
			before := manifestOf(t, old, args...)
			checkRollout(t, before, current)
			checkRollout(t, before, manifestOf(t, reusing(t, old), args...))
		})
	}
	t.Run("without Helm", func(t *testing.T) {
		before := readManifest(t, read(t, "testdata/statefulset-0.3.0.yaml"))
		checkRollout(t, before, current)
		checkRollout(t, before, readManifest(t, read(t, cluster.Root(), samplePath)))
	})
}

func TestNetworkPolicyValues(t *testing.T) {
	const (
		peers   = "networkPolicy.peers[0].podSelector.matchLabels.app=outside"
		clients = "networkPolicy.clients[0].podSelector.matchLabels.app=client"
	)
	outside, client := labels{"app": "outside"}, labels{"app": "client"}
	m := manifestOf(t, chartPath, append(connected(t, objects{}), "--set", peers+","+clients+",backup.enabled=true")...)
	m.want(t, true, outside, m.member, peerPort)
	m.want(t, false, client, m.member, peerPort)
	m.want(t, false, stranger, m.member, clientPort, peerPort, metricsPort)
	for _, from := range append(m.jobsOrBackup, m.member, client) {
		m.want(t, true, from, m.member, clientPort, metricsPort)
	}
	if m = manifestOf(t, chartPath, "--set", "networkPolicy.enabled=false"); len(m.policies) > 0 {
		t.Error("the policy cannot be turned off")
	}

	old := t.TempDir()
	write(t, old, "values.yaml", strings.NewReplacer("  enabled: true\n", "  enabled: false\n", "  peers: []\n", "").
		Replace(read(t, cluster.Root(), chartPath, "values.yaml")))
	m = manifestOf(t, reusing(t, old), "--set", clients) // they had no effect while the policy was off
	checkRollout(t, m, m)
	m = manifestOf(t, reusing(t, old), "--set", peers)
	m.want(t, true, outside, m.member, peerPort)
	m.want(t, false, stranger, m.member, peerPort)
}

// Policies add up, so the chart's must not admit clients that another one keeps out.
func TestOtherNetworkPolicies(t *testing.T) {
	policy := func(name, spec string) string {
		return `{"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "` + name + `"}, "spec": {` + spec + `}}`
	}
	ingress := func(selector string) string {
		return policy("other", `"policyTypes": ["Ingress"], "podSelector": {`+selector+`}`)
	}
	expression := func(fields string) string { return ingress(`"matchExpressions": [{"key": "app", ` + fields + `}]`) }
	for name, c := range map[string]struct {
		items string
		open  bool
	}{
		"none":            {"", true},
		"default deny":    {ingress(""), false},
		"for the members": {ingress(`"matchLabels": {"app": "theseus"}`), false},
		"for other pods":  {ingress(`"matchLabels": {"app": "web"}`), true},
		"In":              {expression(`"operator": "In", "values": ["theseus"]`), false},
		"NotIn":           {expression(`"operator": "NotIn", "values": ["theseus"]`), true},
		"Exists":          {expression(`"operator": "Exists"`), false},
		"egress only":     {policy("other", `"policyTypes": ["Egress"], "podSelector": {}`), true},
		"already open":    {ingress("") + "," + policy("theseus", `"ingress": [{"ports": [{"port": 2379}]}]`), true},
	} {
		t.Run(name, func(t *testing.T) {
			api := connected(t, objects{policies: `"kind": "NetworkPolicyList", "items": [` + c.items + "]"})
			m := manifestOf(t, chartPath, append(api, "--api-versions", "networking.k8s.io/v1/NetworkPolicy")...)
			m.want(t, c.open, stranger, m.member, clientPort)
			m.want(t, true, m.member, m.member, clientPort, peerPort)
		})
	}
}
