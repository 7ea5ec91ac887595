package objects

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer/json"
	"k8s.io/apimachinery/pkg/runtime/serializer/protobuf"
	"k8s.io/apimachinery/pkg/util/diff"
	"k8s.io/client-go/kubernetes/scheme"

	"theseus/internal/ops/output/kubeobject"
)

var (
	storage = protobuf.NewSerializer(scheme.Scheme, scheme.Scheme)
	kubectl = json.NewSerializerWithOptions(json.DefaultMetaFactory, scheme.Scheme, scheme.Scheme,
		json.SerializerOptions{Yaml: true})
)

// TestDecodeFull decodes the samples in the module k8s.io/api, which set every field of every kind, as the
// current and two earlier releases encode them.
func TestDecodeFull(t *testing.T) {
	dir, err := exec.Command("go", "list", "-mod=mod", "-m", "-f", "{{.Dir}}", "k8s.io/api").Output()
	if err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(strings.TrimSpace(string(dir)) + "/testdata/*/*.pb")
	compared := 0
	for _, file := range files {
		value, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if compare(t, file, value) {
			compared++
		}
	}
	t.Logf("compared %d objects of %d kinds", compared, len(kinds()))
	if compared < len(kinds()) {
		t.Error("some kinds have no sample")
	}
}

func TestDecodeEmpty(t *testing.T) {
	for kind := range kinds() {
		object, err := scheme.Scheme.New(kind)
		if err != nil {
			t.Fatal(err)
		}
		object.GetObjectKind().SetGroupVersionKind(kind)
		if !compare(t, kind.String(), []byte(runtime.EncodeOrDie(storage, object))) {
			t.Errorf("%s was not compared", kind)
		}
	}
}

// compare returns false for a value that is not of a stored kind.
func compare(t *testing.T, name string, value []byte) bool {
	object, _, _ := storage.Decode(value, nil, nil)
	metadata, ok := object.(metav1.Object)
	if !ok {
		return false
	}
	metadata.SetManagedFields(nil)
	want := runtime.EncodeOrDie(kubectl, object)
	decoded, err := kubeobject.Decode(value, kubeobject.CommandLimitBytes)
	// An earlier release may have had a field that this one lacks.
	got := strings.SplitN(decoded.YAML, "\n", len(decoded.Unknown)+1)[len(decoded.Unknown)]
	if got != want {
		t.Errorf("%s: %v\n%s", name, err, diff.Diff(strings.Split(want, "\n"), strings.Split(got, "\n")))
	}
	return true
}
