package container

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/image"

	"theseus/internal/ops/host/compose"
	"theseus/internal/ops/host/executor"
	"theseus/test/harness/cluster"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/tier"
)

func TestImageIDs(t *testing.T) {
	const amd64 = `{"ID": "amd", "Kind": "image", "Available": true, "ImageData": {"Platform": {"os": "linux", "architecture": "amd64"}}}`
	arm64 := strings.ReplaceAll(amd64, "amd", "arm")
	absent := strings.Replace(amd64, "true", "false", 1)
	const attestation = `{"ID": "other", "Kind": "attestation", "Available": true}`
	for manifests, want := range map[string]string{
		"": "index", arm64 + "," + amd64: "amd", absent + "," + attestation + "," + arm64: "arm", absent: "index",
	} {
		var img image.InspectResponse
		text := `{"Id": "index", "Os": "linux", "Architecture": "amd64", "Manifests": [` + manifests + `]}`
		must(t, json.Unmarshal([]byte(text), &img))
		if got := imageIDs(img); got != (executor.ImageIDs{ID: "index", Manifest: want}) {
			t.Errorf("%s: got %+v, want %s", manifests, got, want)
		}
	}
}

// The real Compose must accept the edited file, and leave the swapped container alone.
func TestComposeRecreatesNothing(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	e := hosttest.NewEngine(t)
	ctx := t.Context()
	etcd := e.Image("a", hosttest.Sleeper(t), "/etcd", `ENTRYPOINT ["/etcd"]`)
	ours := e.Image("b", cluster.Theseus(t).Path, "/etcd", `ENTRYPOINT ["/etcd"]`)
	dir := t.TempDir()
	name := e.Name + "-c"
	file := filepath.Join(dir, "compose.yaml")
	original := "services:\n  etcd:\n    image: " + etcd + "\n    container_name: " + name +
		"\n    network_mode: none\n    env_file: etcd.env\n    volumes: [./data:/data]\n"
	hosttest.WriteFile(t, file, original)
	hosttest.WriteFile(t, filepath.Join(dir, "etcd.env"), "ETCD_DATA_DIR=/data\n")
	up := slices.Concat(composeTool(t), []string{"-p", e.Name, "-f", file, "up", "--no-start"})
	hosttest.MustCommand(t, up...)
	x := open(t, executor.Spec{Kind: "docker", Container: name}).(*docker)
	read := func() (*compose.Project, executor.Origin) {
		origin, err := x.Origin(ctx)
		must(t, err)
		project, err := compose.Read(ctx, x.host, origin.ComposeLabels)
		must(t, err)
		return project, origin
	}
	swap := func(image string, edit func(compose.Service, string, executor.Origin) compose.Edit) {
		must(t, x.Swap(ctx, executor.Program{Image: image}))
		must(t, x.Finish(ctx)) // so that the way back needs a new container too
		project, origin := read()
		hosttest.WriteFile(t, file, edit(project.Service, image, origin).Text)
		before := e.Names(name)[""].ID
		if hosttest.MustCommand(t, up...); e.Names(name)[""].ID != before {
			t.Fatalf("Compose has re-created the container of %s", image)
		}
	}
	swap(ours, compose.Service.Forward)
	swap(etcd, compose.Service.Back)

	project, _ := read()
	invalid := original + "    pull_policy: [sometimes]\n"
	if why, err := project.Obstacle(ctx, invalid); err != nil || !strings.Contains(why, "pull_policy") {
		t.Errorf("the obstacle to an invalid file is %q, %v", why, err)
	}
	err := project.Write(ctx, invalid)
	if text, _ := os.ReadFile(file); err == nil || string(text) != original {
		t.Errorf("an invalid edit gave %v, and left:\n%s", err, text)
	}

	hosttest.WriteFile(t, file, original+"    cpu_shares: 77\n")
	project, _ = read()
	if hash, err := project.HashAfter(ctx, original); hash != "" || err != nil {
		t.Errorf("the hash %q would hide a pending edit: %v", hash, err)
	}
}
