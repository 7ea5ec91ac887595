package apiserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"

	"theseus/test/harness/cluster"
)

const space = "prod"

// TestStatefulSet moves a cluster that runs in a StatefulSet to Theseus and back, by the
// command line. API server, controllers and members are real; scheduler and kubelet are not.
func TestStatefulSet(t *testing.T) {
	names := strings.Fields(os.Getenv("APISERVERS"))
	if len(names) == 0 {
		t.Fatal("APISERVERS names no version: run make long AREA=kubernetes-apiserver")
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) { newSet(t, programsOf(name)).all() })
	}
}

// set is a StatefulSet of etcd, and the tool's files.
type set struct {
	t     *testing.T
	api   *kubernetes.Clientset
	dir   string
	hosts map[string]string // addresses of the pods
}

func newSet(t *testing.T, programs string) *set {
	store := cluster.New(t, cluster.Options{Size: 1, Binary: cluster.Etcd(t, "3.5")})
	server := startServer(t, filepath.Join(programs, "kube-apiserver"), 1, store.Endpoints())
	s := &set{t: t, api: server.client(nil), dir: t.TempDir()}
	config := fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: admin}}],
  clusters: [{name: test, cluster: {server: "https://%s:6443", insecure-skip-tls-verify: true}}], users: [{name: admin, user: {token: %s}}]}`, server.host, token)
	s.write("kubeconfig", config)
	s.controllers(filepath.Join(programs, "kube-controller-manager"))
	s.hosts = map[string]string{}
	k := &kubelet{t: t, api: s.api, space: space, dir: t.TempDir(), hosts: s.hosts,
		images: map[string]string{"etcd:v3.5": cluster.Etcd(t, "3.5").Path, "theseus:0.4.0": s.named("etcd", cluster.Theseus(t).Path)}}
	var initial []string
	for i := range 3 {
		name := fmt.Sprint("etcd-", i)
		s.hosts[name] = cluster.FreeHost(t)
		initial = append(initial, fmt.Sprintf("%s=http://%s:2380", name, s.hosts[name]))
	}
	s.must(create(t.Context(), s.api, strings.Join(initial, ",")))
	k.start()
	s.inventory("prod.yaml", "theseus:0.4.0")
	s.inventory("typo.yaml", "theseus:2.0")
	s.inventory("stranger.yaml", "theseus:0.4.0", "--as", "bob")
	return s
}

func (s *set) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *set) write(name, text string) {
	s.must(os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
}

// inventory writes one with this target, and more arguments for kubectl.
func (s *set) inventory(file, image string, more ...string) {
	text := "cluster: prod\nbackup: {archive: 'dir:backups'}\ntarget: {image: '" + image + "'}\nmembers:\n"
	kubectl := strings.Join(append([]string{"kubectl", "--kubeconfig", filepath.Join(s.dir, "kubeconfig")}, more...), ", ")
	for _, pod := range slices.Sorted(maps.Keys(s.hosts)) {
		text += fmt.Sprintf("  - {name: %s, endpoint: 'http://%s:2379', host: {kind: statefulset, namespace: %s, pod: %s, kubectl: [%s]}}\n", pod, s.hosts[pod], space, pod, kubectl)
	}
	s.write(file, text)
}

// named is a program by another name, as Theseus's image has it.
func (s *set) named(name, program string) string {
	link := filepath.Join(s.t.TempDir(), name)
	s.must(os.Symlink(program, link))
	return link
}

// controllers runs those that StatefulSets and disruption budgets need.
func (s *set) controllers(program string) {
	log, err := os.Create(filepath.Join(s.t.TempDir(), "log"))
	s.must(err)
	cmd := exec.Command(program, "--kubeconfig="+filepath.Join(s.dir, "kubeconfig"), "--controllers=statefulset-controller,disruption-controller",
		"--leader-elect=false", "--secure-port=0", "--cert-dir="+s.t.TempDir())
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	s.must(cmd.Start())
	s.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if text, _ := os.ReadFile(log.Name()); s.t.Failed() {
			s.t.Logf("--- log of kube-controller-manager\n%s", text[max(0, len(text)-4000):])
		}
	})
}

// create makes the namespace, a budget of one member, and the members.
func create(ctx context.Context, api *kubernetes.Clientset, initial string) error {
	if _, err := api.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: space}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	labels, one, three := map[string]string{"app": "etcd"}, intstr.FromInt32(1), int32(3)
	meta, selector := metav1.ObjectMeta{Name: "etcd", Labels: labels}, &metav1.LabelSelector{MatchLabels: labels}
	if _, err := api.PolicyV1().PodDisruptionBudgets(space).Create(ctx, &policyv1.PodDisruptionBudget{ObjectMeta: meta,
		Spec: policyv1.PodDisruptionBudgetSpec{Selector: selector, MaxUnavailable: &one}}, metav1.CreateOptions{}); err != nil {
		return err
	}
	field := func(name, path string) corev1.EnvVar {
		return corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{FieldRef: &corev1.ObjectFieldSelector{FieldPath: path}}}
	}
	_, err := api.AppsV1().StatefulSets(space).Create(ctx, &appsv1.StatefulSet{ObjectMeta: meta, Spec: appsv1.StatefulSetSpec{
		ServiceName: "etcd", Replicas: &three, Selector: selector, PodManagementPolicy: appsv1.ParallelPodManagement,
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: corev1.PodSpec{Containers: []corev1.Container{{
			Name: "etcd", Image: "etcd:v3.5", Command: []string{"etcd"}, Env: []corev1.EnvVar{field("POD_NAME", "metadata.name"), field("POD_IP", "status.podIP")},
			Args: []string{"--name=$(POD_NAME)", "--data-dir=/data/etcd", "--listen-client-urls=http://$(POD_IP):2379", "--advertise-client-urls=http://$(POD_IP):2379",
				"--listen-peer-urls=http://$(POD_IP):2380", "--initial-advertise-peer-urls=http://$(POD_IP):2380", "--initial-cluster=" + initial},
			VolumeMounts: []corev1.VolumeMount{{Name: "data", MountPath: "/data"}},
		}}}},
		VolumeClaimTemplates: []corev1.PersistentVolumeClaim{{ObjectMeta: metav1.ObjectMeta{Name: "data"}, Spec: corev1.PersistentVolumeClaimSpec{
			AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources:   corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}}}}},
	}}, metav1.CreateOptions{})
	return err
}

// theseus runs the command line, which must end with code.
func (s *set) theseus(code int, args ...string) string {
	s.t.Helper()
	cmd := exec.Command(cluster.Theseus(s.t).Path, append([]string{"upgrade"}, args...)...)
	cmd.Dir = s.dir
	out, _ := cmd.CombinedOutput()
	s.t.Logf("$ theseus upgrade %s\n%s", strings.Join(args, " "), out)
	if got := cmd.ProcessState.ExitCode(); got != code {
		s.t.Fatalf("it ended with %d, want %d", got, code)
	}
	return string(out)
}

// runs waits until all pods are Ready with an image, and the StatefulSet is its owner's again.
func (s *set) runs(image string) {
	s.t.Helper()
	s.must(cluster.Eventually(s.t, func(ctx context.Context) error {
		pods, err := s.api.CoreV1().Pods(space).List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		ready := 0
		for _, p := range pods.Items {
			if p.Spec.Containers[0].Image == image && len(p.Finalizers) == 0 && len(p.Status.Conditions) > 0 && p.Status.Conditions[0].Status == corev1.ConditionTrue {
				ready++
			}
		}
		of, err := s.api.AppsV1().StatefulSets(space).Get(ctx, "etcd", metav1.GetOptions{})
		if err == nil && (ready != 3 || len(pods.Items) != 3 || of.Spec.UpdateStrategy.Type != appsv1.RollingUpdateStatefulSetStrategyType || len(of.Annotations) > 0) {
			err = fmt.Errorf("%d of %d pods are Ready with %s, the strategy is %s, the annotations %v", ready, len(pods.Items), image, of.Spec.UpdateStrategy.Type, of.Annotations)
		}
		return err
	}))
}

// founded waits until every member has the cluster's version, which is 3.0 at first.
func (s *set) founded() {
	s.t.Helper()
	s.must(cluster.Eventually(s.t, func(ctx context.Context) error {
		for _, host := range s.hosts {
			r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+host+":2379/version", nil)
			if err != nil {
				return err
			}
			r.Close = true // an open connection makes etcd end late
			resp, err := http.DefaultClient.Do(r)
			if err != nil {
				return err
			}
			text, err := io.ReadAll(resp.Body)
			if err = errors.Join(err, resp.Body.Close()); err != nil {
				return err
			}
			if !strings.Contains(string(text), `"etcdcluster":"3.5.`) {
				return fmt.Errorf("%s has %s", host, text)
			}
		}
		return nil
	}))
}

func (s *set) all() {
	s.runs("etcd:v3.5")
	s.founded()
	for file, want := range map[string]string{"typo.yaml": "cannot pull image theseus:2.0", "stranger.yaml": "you are not allowed to create pods, create pods/eviction"} {
		if out := s.theseus(3, "check", "-f", file); !strings.Contains(out, want) {
			s.t.Errorf("%s does not say %q", file, want)
		}
	}
	s.theseus(0, "check", "-f", "prod.yaml")
	s.theseus(0, "apply", "-f", "prod.yaml")
	s.runs("theseus:0.4.0")
	s.theseus(0, "rollback", "-f", "prod.yaml", "--member", "etcd-1")
	s.theseus(0, "status", "-f", "prod.yaml")
	s.theseus(0, "rollback", "-f", "prod.yaml")
	s.runs("etcd:v3.5")
}
