package packages

import (
	"encoding/json"
	"slices"
	"testing"

	"theseus/embed"
	"theseus/internal/etcd/version"
)

// TestImageNames checks the name that kubeadm, Cluster API and etcd-operator read as etcd's. Its tag is a
// semantic version without a "v", of the etcd release that Theseus implements.
func TestImageNames(t *testing.T) {
	var manifest []struct{ RepoTags []string }
	check(t, json.Unmarshal([]byte(run(t, "tar", "-xOf", made(t, "amd64.image.tar"), "manifest.json")), &manifest))
	want := []string{"theseus:" + embed.Version, "theseus/etcd:" + version.Current.String() + "-theseus." + embed.Version}
	if len(manifest) != 1 || !slices.Equal(manifest[0].RepoTags, want) {
		t.Errorf("the image is named %v, want %v", manifest, want)
	}
}
