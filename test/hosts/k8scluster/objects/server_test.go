package objects

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/hosts/k8scluster"
)

// root is not the default, and looks like the name of a resource.
const root = "/k8s/"

// plane is a member with an API server and a continuous backup.
type plane struct {
	store                     *cluster.Cluster
	program, kubectlPath      string
	endpointFlag, archiveFlag string
	kubectlFlags              []string
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func boot(t *testing.T) *plane {
	programs := os.Getenv("THESEUS_KUBERNETES")
	if programs == "" {
		t.Skip("needs a real kube-apiserver: run `make long AREA=kubernetes-kubeadm`")
	}
	bin := filepath.Join(programs, k8scluster.Version, "bin")
	store := cluster.New(t, cluster.Options{Binary: cluster.Theseus(t)})
	host := cluster.FreeHost(t)
	ca := cluster.NewAuthority(t)
	ca.Issue("server", "server", 2, host)
	must(t, os.WriteFile(ca.Path("tokens"), []byte("token,admin,1,system:masters\n"), 0o600))
	p := &plane{
		store: store, program: cluster.Theseus(t).Path, kubectlPath: filepath.Join(bin, "kubectl"),
		endpointFlag: "--endpoints=" + store.Endpoints()[0], archiveFlag: "--archive=" + t.TempDir(),
		kubectlFlags: []string{
			"--kubeconfig=" + os.DevNull, "--server=https://" + host + ":6443", "--certificate-authority=" + ca.Path("ca.pem"),
			"--token=token", "--cache-dir=" + t.TempDir(), "--namespace=shop",
		},
	}
	start(t, p.program, "backup", "run", p.endpointFlag, p.archiveFlag, "--cluster=c")
	start(t, filepath.Join(bin, "kube-apiserver"), "--etcd-servers="+store.Endpoints()[0], "--etcd-prefix="+root,
		"--bind-address="+host, "--advertise-address="+host, "--endpoint-reconciler-type=none",
		"--tls-cert-file="+ca.Path("server.pem"), "--tls-private-key-file="+ca.Path("server.key"),
		"--service-cluster-ip-range=10.96.0.0/16", "--authorization-mode=RBAC", "--token-auth-file="+ca.Path("tokens"),
		"--service-account-issuer=https://kubernetes.default.svc", "--disable-admission-plugins=ServiceAccount",
		"--service-account-key-file="+ca.Path("server.key"), "--service-account-signing-key-file="+ca.Path("server.key"),
		"--encryption-provider-config=testdata/encryption.yaml", "--etcd-compaction-interval=0")
	for _, command := range []string{"get --raw /readyz", "apply -f testdata/definitions.yaml", "apply -f testdata/objects.yaml"} {
		must(t, cluster.Eventually(t, func(context.Context) error {
			_, err := run(t, "", p.kubectlPath, append(strings.Fields(command), p.kubectlFlags...)...)
			return err
		}))
	}
	return p
}

// start runs a program until the test ends.
func start(t *testing.T, program string, args ...string) {
	var log strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait() // it was killed
		if t.Failed() {
			t.Logf("the log of %s ends with:\n%s", program, log.String()[max(log.Len()-2000, 0):])
		}
	})
}

func run(t *testing.T, input, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin = strings.NewReader(input)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %q: %w: %s", filepath.Base(program), args, err, &stderr)
	}
	return string(out), err
}

func (p *plane) kubectl(t *testing.T, input string, args ...string) string {
	t.Helper()
	out, err := run(t, input, p.kubectlPath, append(args, p.kubectlFlags...)...)
	must(t, err)
	return out
}

func (p *plane) theseus(t *testing.T, args ...string) string {
	t.Helper()
	out, err := run(t, "", p.program, args...)
	must(t, err)
	return out
}
