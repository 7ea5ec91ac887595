package manual

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/podimage"
)

const (
	rke2Settings = "/etc/rancher/rke2/config.yaml.d"
	rke2Socket   = "/run/k3s/containerd/containerd.sock"
)

// rke2Dir returns RKE2's own directory, if RKE2 writes the member's manifest.
func rke2Dir(spec executor.Spec) (string, bool) {
	return strings.CutSuffix(path.Dir(spec.Manifest), "/agent/pod-manifests")
}

// rke2Instructions set etcd-image in the file that RKE2 reads last. An image that no registry has also goes into the
// directory that RKE2 imports at each start.
func rke2Instructions(top, image string) (lines []string) {
	file := rke2Settings + "/zz-etcd-image.yaml"
	archive := top + "/agent/images/theseus.tar"
	const restart = "run: systemctl restart rke2-server  # go on to another node only when this has returned"
	if strings.Contains(image, "hardened-etcd:") {
		return []string{"run: " + shellquote.Join("rm", "-f", file, archive) + "  # RKE2 must then use " + image, restart}
	}
	if podimage.IsBuilt(image) {
		lines = append(lines, "run: "+shellquote.Join("mkdir", "-p", path.Dir(archive))+" && "+
			shellquote.Join(top+"/bin/ctr", "-a", rke2Socket, "-n", "k8s.io", "images", "export", archive, image))
	}
	return append(lines, writeCommand(rke2Settings, file, "etcd-image: "+image), restart)
}

// NeedsPin implements [executor.Instructor].
func (x *manual) NeedsPin(ctx context.Context) (executor.PinNeed, error) {
	if _, isRKE2 := rke2Dir(x.host.Spec); !isRKE2 {
		return executor.PinNeed{}, nil
	}
	const script = `PATH=$PATH:/usr/local/bin:/opt/rke2/bin
rke2=$(command -v rke2) && (exec_trial root host "$rke2" --version) || true`
	out, err := x.host.Script(ctx, executor.TrialFunctions+script)
	if err != nil {
		return executor.PinNeed{}, fmt.Errorf("get the version of RKE2: %w", err)
	}
	return rke2Need(out), nil
}

var rke2Version = lazy.Regexp(`v1\.(\d+)\.(\d+)\+rke2r(\d+)`)

// lastWithBuiltInEtcd has, by minor version, the patch and revision of RKE2's last release of 2025.
var lastWithBuiltInEtcd = map[int][]int{32: {11, 1}, 33: {7, 1}, 34: {3, 1}, 35: {0, 1}}

// rke2Need judges the output of "rke2 --version". A version that cannot be read counts as an old one.
func rke2Need(printed string) executor.PinNeed {
	name := "of an unknown release"
	release := make([]int, 3)
	if m := rke2Version().FindStringSubmatch(printed); m != nil {
		name = m[0]
		for i := range release {
			release[i], _ = strconv.Atoi(m[i+1]) // they are digits
		}
	}
	if release[0] >= 32 && slices.Compare(release[1:], lastWithBuiltInEtcd[release[0]]) > 0 {
		return executor.PinNeed{
			Why:  "RKE2 " + name + " reads the data with its own etcd libraries, which is untested without the version pin",
			Next: "keep the version pin",
		}
	}
	return executor.PinNeed{
		Certain: true,
		Why: "RKE2 " + name + " starts its built-in etcd on a copy of the data, " +
			"so rke2-server would fail at its next start without the version pin",
		Next: "keep the version pin for as long as RKE2 is from before 2026",
	}
}
