package backup_test

import (
	"strings"
	"testing"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
)

func TestGetAndDiffDecode(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	o := options(t, c)
	ok := okay(t)
	for _, node := range []string{"n1", "n2"} {
		ok(c.Client().Put(t.Context(), "pod", "k8s\x00\x0a\x09\x0a\x02v1\x12\x03Pod\x12\x06\x12\x04\x52\x02"+node))
		ok(backup.Take(t.Context(), o))
	}
	got := succeeds(t, "get", "pod", "--archive", o.Archive, "--revision", "2", "--decode")
	if !strings.HasPrefix(got, "---\n# pod\napiVersion: v1\n") || !strings.Contains(got, "  nodeName: n1\n") {
		t.Errorf("get prints\n%s", got)
	}
	got = succeeds(t, "diff", "rev:2", "rev:3", "--archive", o.Archive, "--decode")
	if !strings.Contains(got, "\n-  nodeName: n1\n+  nodeName: n2\n") {
		t.Errorf("diff prints\n%s", got)
	}
	ok(c.Client().Delete(t.Context(), "pod"))
	ok(backup.Take(t.Context(), o))
	got = succeeds(t, "get", "pod", "--archive", o.Archive, "--manifest")
	if !strings.Contains(got, "  nodeName: n2\n") || strings.Contains(got, "resourceVersion") {
		t.Errorf("the manifest of the deleted pod is\n%s", got)
	}
	for key, want := range map[string]string{"pod": "in a full backup, as written at revision 3", "pdo": "key pdo was not found"} {
		var out strings.Builder
		command.Main(backupcmd.Command(), []string{"get", key, "--archive", o.Archive, "--manifest"}, &out, &out)
		if got = out.String(); !strings.Contains(got, want) || strings.Contains(got, "set --archive") {
			t.Errorf("get %s prints\n%s", key, got)
		}
	}
}
