package chart

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"theseus/test/harness/cluster"
)

const (
	chartPath  = "packaging/chart/theseus"
	samplePath = "packaging/kubernetes/statefulset.yaml"
	sampleHead = `# A three-member cluster for applications in Kubernetes, with one volume per member. Clients
# connect to http://theseus:2379. There is no TLS, so a NetworkPolicy lets only the members reach
# port 2380. It opens all other ports: if your own policies restrict them, delete its second rule.
# docs/operate/helm.md has a step for after the first start.
#
# Generated from packaging/chart/theseus by TestSample in test/hosts/k8scluster/chart.
`
)

// template renders the chart without a cluster. After an error, it returns Helm's message.
func template(t *testing.T, args ...string) (string, error) {
	t.Helper()
	return templateOf(t, chartPath, args...)
}

func templateOf(t *testing.T, chart string, args ...string) (string, error) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), cluster.Helm(t),
		append([]string{"template", "theseus", chart, "--namespace=prod"}, args...)...)
	cmd.Env = []string{"HOME=" + t.TempDir()} // no kubeconfig
	var stderr strings.Builder
	cmd.Dir, cmd.Stderr = cluster.Root(), &stderr
	out, err := cmd.Output()
	if err != nil {
		return stderr.String(), err
	}
	return string(out), nil
}

func render(t *testing.T, args ...string) string {
	t.Helper()
	out, err := template(t, args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	parse(t, out) // whatever the values, Kustomize must take the output
	return out
}

func TestSample(t *testing.T) {
	objects := regexp.MustCompile(`(?m)^# Source: .*\n`).ReplaceAllString(render(t, "--set", "rbac.create=false"), "")
	// The sample is not Helm's, and names its version only in the image.
	objects = regexp.MustCompile(`(?m)^ *\S+/(managed-by|version|chart): .*\n`).ReplaceAllString(objects, "")
	generated(t, samplePath, sampleHead+strings.TrimPrefix(objects, "---\n"))
}

func generated(t *testing.T, path, want string) {
	t.Helper()
	file := filepath.Join(cluster.Root(), path)
	if os.Getenv("THESEUS_REWRITE") != "" {
		must(t, os.WriteFile(file, []byte(want), 0o644))
	}
	if diff := cmp.Diff(read(t, file), want); diff != "" {
		t.Errorf("%s is out of date; run this test with THESEUS_REWRITE=1:\n%s", path, diff)
	}
}

// TestWithoutHelm renders the chart as Kustomize and Argo CD do.
func TestWithoutHelm(t *testing.T) {
	expect(t, render(t),
		[]string{"kind: RoleBinding", "kind: ServiceAccount\n", "THESEUS_SERVICE_ACCOUNT", `"4294967296"`},
		[]string{"helm.sh/hook", "STATE: existing", `RETENTION: "`})
	expect(t, render(t, "--set", "serviceAccount.name=own,storage.size=1.5T,global.imageRegistry=a,image.repository=b.c/d"),
		[]string{`serviceAccountName: "own"`, "Token: true", `"8589934592"`, "image: b.c/d:"},
		[]string{"kind: ServiceAccount\n", "kind: Secret"})
}

// The pods keep the default account for its pull secrets, but that account gets no rights.
func TestDefaultAccount(t *testing.T) {
	f := parse(t, render(t))
	f.want(t, memberPod+".serviceAccountName", "")
	f.want(t, memberPod+".automountServiceAccountToken", "false")
	f.want(t, memberPod+".volumes[theseus-token].secret.secretName", "theseus-member-token")
	f.want(t, "Secret/theseus-member-token.metadata.annotations.kubernetes.io/service-account.name", "theseus")
	f.want(t, "RoleBinding/theseus-member.subjects[theseus].kind", "ServiceAccount")
}

func TestClaimsUnderGitOps(t *testing.T) {
	f := parse(t, render(t, "--set", everything))
	const annotations = "PersistentVolumeClaim/theseus-backup.metadata.annotations."
	f.want(t, annotations+"argocd.argoproj.io/sync-options", "Prune=false,Delete=false")
	f.want(t, annotations+"kustomize.toolkit.fluxcd.io/prune", "disabled")
	f.want(t, "StatefulSet/theseus.spec.volumeClaimTemplates[0].apiVersion", "v1")
	f.want(t, "StatefulSet/theseus.spec.volumeClaimTemplates[0].kind", "PersistentVolumeClaim")
}

func TestOpenShift(t *testing.T) {
	expect(t, render(t, append(connected(t, objects{}), "--set", everything+",openShift=true")...),
		[]string{"kind: Job", "runAsNonRoot: true"}, []string{"runAsUser", "runAsGroup", "fsGroup:"})
}

func TestGlobalPullSecrets(t *testing.T) {
	const global = "global.imageRegistry=a.b,global.imagePullSecrets[0]=one,global.imagePullSecrets[1].name=two"
	both := []string{`- {"name":"one"}`, `- {"name":"two"}`}
	expect(t, render(t, "--set", global), both, nil)
	expect(t, render(t, "--set", global+",imagePullSecrets[0].name=own"), []string{"- name: own"}, both)
}

func TestBadValues(t *testing.T) {
	for set, want := range map[string]string{
		"replica=5":                       "replica",
		"replicas=4":                      "replicas",
		"replicas=0":                      "replicas",
		"image.repository=theseus:1":      "repository",
		"storage.size=8GB":                "size",
		"tls.enabled=true":                "enabled",
		"tls.clientCertAuth=true":         "secret",
		"auth.password=word":              "password",
		"auth.secret=Not a name":          "secret",
		"backup.bucket=backups":           "bucket",
		"backup.keep=30":                  "keep",
		"backup.fullEvery=daily":          "fullEvery",
		"prometheus.enabled=on":           "enabled",
		"settings.ETCD_LOG_LEVEL=warn":    "ETCD_LOG_LEVEL",
		"settings.data-dir=/tmp":          "settings.data-dir",
		"settings.force-new-cluster=true": "settings.force-new-cluster",
		"settings.quota-backend-byte=1":   "settings.quota-backend-byte is not a server flag",
		"extraEnvVars[0].name=ETCD_NAME":  "ETCD_NAME",
		"podLabels.app=etcd":              "podLabels",
		"service.type=Headless":           "type",
		"fullnameOverride=1st":            "fullnameOverride",
	} {
		if out, err := template(t, "--set", set); err == nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v, want an error about %s:\n%.500s", set, err, want, out)
		}
	}
}

// TestOtherValues renders what the tests on the cluster do not install.
func TestOtherValues(t *testing.T) {
	out := render(t, "-f", "test/hosts/k8scluster/chart/testdata/values.yaml")
	expect(t, out, []string{
		`{name: ETCD_QUOTA_BACKEND_BYTES, value: "8589934592"}`, `{name: ETCD_LOG_LEVEL, value: "warn"}`,
		`"--archive=s3://backups/prod?region=a&sse=AES256"`, `secretRef: {name: "aws"}`, `secretName: "age"`,
		`storageClassName: "fast"`, "priorityClassName: high", "topologyKey: zone",
		"image: registry.example/theseus:", `azure.workload.identity/use: "true"`, "owner: ops", "logs: kept",
		"type: NodePort", "nodePort: 31379", "role: member", `{"name":"GOGC","value":"50"}`, "mountPath: /jwt",
		"secretName: jwt", "kind: NetworkPolicy", "client: app",
	}, []string{"\nkind: PersistentVolumeClaim", "runAsUser", "podAntiAffinity"})
}

func expect(t *testing.T, out string, want, absent []string) {
	t.Helper()
	for _, text := range want {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q:\n%.300s", text, out)
		}
	}
	for _, text := range absent {
		if strings.Contains(out, text) {
			t.Errorf("the output has %q", text)
		}
	}
}

func TestAlerts(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		cluster.Missing(t, "this test needs Prometheus: %v", err)
	}
	out := render(t, "--set", "prometheus.enabled=true,backup.enabled=true,prometheus.labels.release=main")
	jobs := map[string]bool{}
	for text := range strings.SplitSeq(out, "\n---\n") {
		var object struct {
			Kind     string
			Metadata struct {
				Name   string
				Labels map[string]string
			}
			Spec map[string]any
		}
		must(t, yaml.Unmarshal([]byte(text), &object))
		if object.Kind != "PrometheusRule" {
			continue
		}
		rules, err := yaml.Marshal(object.Spec)
		must(t, err)
		check := exec.CommandContext(t.Context(), "promtool", "check", "rules", write(t, t.TempDir(), "rules", string(rules)))
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		job := "prod/" + object.Metadata.Name
		jobs[job] = object.Metadata.Labels["release"] == "main" &&
			strings.Contains(text, `{job="`+job+`"}`) && strings.Contains(out, `replacement: "`+job+`"`)
	}
	if diff := cmp.Diff(jobs, map[string]bool{"prod/theseus": true, "prod/theseus-backup": true}); diff != "" {
		t.Errorf("each job needs a PodMonitor, and labeled rules that select it:\n%s", diff)
	}
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	return filepath.Join(dir, name)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
