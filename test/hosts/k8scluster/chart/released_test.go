package chart

import (
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
)

// chartReleases returns the releases that have a chart.
func chartReleases(t *testing.T) []version.Version {
	return slices.DeleteFunc(cluster.OwnReleases(t), func(v version.Version) bool { return v.Less(version.Version{Minor: 4}) })
}

// releasedChart returns a directory with the chart of a release, from the git history.
func releasedChart(t *testing.T, release version.Version) string {
	t.Helper()
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "bash", "-o", "pipefail", "-c", `git -C "$0" archive "$1" "$2" | tar -xC "$3"`,
		cluster.Root(), cluster.ReleaseCommit(release), chartPath, dir).CombinedOutput()
	if err != nil {
		cluster.Missing(t, "this test needs the git history; run `git fetch --unshallow`: %v\n%s", err, out)
	}
	return filepath.Join(dir, chartPath)
}

// intended lists, by the release that made them, the changes to what the same values render. Each is a pattern
// for "CASE added|removed|changed PATH=NEW". One that a user can notice needs an upgrade note.
var intended = map[version.Version][]string{
	{Minor: 5}: {
		`added .*\.labels\.(app\.kubernetes\.io|helm\.sh)/`,
		`added .*\.env\[(ETCD_QUOTA_BACKEND_BYTES|THESEUS_DEFAULT_RETENTION)\]`,
		`added Service/theseus\.spec\.ports\[client\]\.targetPort`,
		`/global (changed .*\.image=|added .*\.imagePullSecrets)`,
		// Without Helm, the members do the work of the hooks.
		`^template/\w+ (removed Job/|added (Role|RoleBinding|ServiceAccount)/|added .*THESEUS_SERVICE_ACCOUNT)`,
	},
	{Minor: 6}: {
		`added .*\.env\[THESEUS_BACKUP_DEFAULT_KEEP\]`,
		`added PersistentVolumeClaim/theseus-backup\.metadata\.annotations\.`,
		`added .*\.volumeClaimTemplates\[0\]\.(apiVersion|kind)`,
		// The guard is no longer in a hook that has the name of an object.
		`^(install|upgrade)/\w+ (added ConfigMap/theseus-(guard|created)|added .*\.env\[THESEUS_CLUSTER_STATE\])`,
		`^(install|upgrade)/\w+ changed .*\.env\[ETCD_INITIAL_CLUSTER_STATE\]\.valueFrom`,
		// The pods keep the default account, and mount the token for their Role.
		`added StatefulSet.*\.serviceAccountName=default$`,
		`^(template/\w+|install/role) (added Secret/theseus-member-token|added .*\[theseus-token\]|removed StatefulSet.*\.serviceAccountName)`,
		`^(template/\w+|install/role) changed StatefulSet.*(\.automountServiceAccountToken=false|THESEUS_SERVICE_ACCOUNT)`,
	},
	{Minor: 9}: {`added NetworkPolicy/theseus\.`},
}

// TestReleasedValues renders the same values with the chart of each release and with this one.
func TestReleasedValues(t *testing.T) {
	cases := map[string]string{
		"defaults": "",
		"global":   "global.imageRegistry=a.b,global.imagePullSecrets[0]=one",
		"most": "replicas=5,auth.secret=root,backup.enabled=true,backup.keep=daily=3,backup.encryptionSecret=age," +
			"prometheus.enabled=true,imagePullSecrets[0].name=own,settings.log-level=warn,storage.className=fast," +
			"nodeSelector.disk=ssd,podAnnotations.a=b,priorityClassName=high,tls.secret=tls,tls.clientCertAuth=true",
		"bucket": "backup.enabled=true,backup.bucket=s3://a,backup.credentialsSecret=b,backup.serviceAccountName=c," +
			"hooks.beforeUpgrade=false,podSecurityContext.runAsUser=null",
	}
	for _, release := range chartReleases(t) {
		t.Run(release.String(), func(t *testing.T) {
			compare := comparer(t, release)
			for name, values := range cases {
				compare("template/"+name, "--set", values)
				compare("upgrade/"+name, append(connected(t, objects{state: oldState("Update")}), "--set", values)...)
			}
			if release != (version.Version{Minor: 4}) { // it lacks many of these values
				compare("install/role", append(connected(t, objects{}), "--set", "rbac.create=true")...)
				compare("all", "-f", "test/hosts/k8scluster/chart/testdata/values.yaml")
			}
		})
	}
}

// comparer returns a function that reports the unintended changes since a release, for some arguments of Helm.
func comparer(t *testing.T, release version.Version) func(name string, args ...string) {
	old := releasedChart(t, release)
	patterns := []string{`labels\.(app\.kubernetes\.io/version|helm\.sh/chart)=`, ` PrometheusRule/[\w-]+\.spec\.`}
	for since, changes := range intended {
		if release.Less(since) {
			patterns = append(patterns, changes...)
		}
	}
	allowed := regexp.MustCompile(strings.Join(patterns, "|"))
	return func(name string, args ...string) {
		args = append(args, "--set", "image.tag=same")
		manifest, err := templateOf(t, old, args...)
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, manifest)
		}
		documents := slices.DeleteFunc(strings.Split(manifest, "\n---\n"), func(text string) bool {
			return strings.Contains(text, "name: theseus-state\n") && strings.Contains(text, "helm.sh/hook")
		})
		before := parse(t, strings.Join(documents, "\n---\n"))
		after := parse(t, render(t, args...))
		all := maps.Clone(before)
		maps.Copy(all, after)
		for _, path := range slices.Sorted(maps.Keys(all)) {
			change := name + " " + verb(before[path], after[path]) + " " + path + "=" + after.text(path)
			if before[path] != after[path] && !allowed.MatchString(change) {
				t.Errorf("%s; it was %s", change, before[path])
			}
		}
	}
}

func verb(before, after string) string {
	switch {
	case before == "":
		return "added"
	case after == "":
		return "removed"
	}
	return "changed"
}
