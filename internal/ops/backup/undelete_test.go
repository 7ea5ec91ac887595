package backup_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/ops/backup"
	"theseus/internal/ops/backup/undelete"
	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/commands/backupcmd"
	"theseus/test/harness/cluster"
)

// succeeds runs a command and returns its standard output.
func succeeds(t *testing.T, args ...string) string {
	t.Helper()
	var out, errs strings.Builder
	if code := command.Main(backupcmd.Command(), args, &out, &errs); code != 0 {
		t.Fatalf("%q: exit code %d\n%s%s", args, code, &out, &errs)
	}
	return out.String()
}

func TestUndeleteDryRun(t *testing.T) {
	t.Parallel()
	c := cluster.New(t, cluster.Options{})
	cli, ctx, o := c.Client(), t.Context(), options(t, c)
	ok := okay(t)
	ok(cli.Txn(ctx).Then(clientv3.OpPut("q/gone", "12"), clientv3.OpPut("q/line\nbreak", "1"), clientv3.OpPut("q/other", "1"), clientv3.OpPut("q/same", "1")).Commit())
	ok(backup.Take(ctx, o))
	ok(cli.Txn(ctx).Then(clientv3.OpDelete("q/gone"), clientv3.OpDelete("q/line\nbreak"), clientv3.OpPut("q/other", "2"), clientv3.OpPut("q/new", "1")).Commit())
	args := []string{"undelete", "--archive", o.Archive, "--endpoints", o.Endpoint, "--revision", "2", "--prefix", "q/"}

	const want = `create     q/gone  (2 B from revision 2)
create     "q/line\nbreak"  (1 B from revision 2)
skip       q/other  (has a different value; --overwrite replaces it)
same       q/same  (already has that value)
--dry-run: nothing was written; would restore 2 keys as of revision 2; 1 already have that value, and 1 have a different value and would be skipped
`
	if got := succeeds(t, append(args, "--dry-run")...); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	var plan, done backup.Undeleted
	ok(nil, json.Unmarshal([]byte(succeeds(t, append(args, "--dry-run", "--overwrite", "-o", "json")...)), &plan))
	var actions []undelete.Action
	for _, k := range plan.Keys {
		actions = append(actions, k.Action)
	}
	if !plan.DryRun || fmt.Sprint(actions) != "[create create overwrite same]" {
		t.Errorf("with --overwrite: %+v", plan)
	}
	if r, err := cli.Get(ctx, "q/gone"); err != nil || r.Header.Revision != 3 {
		t.Fatalf("a dry run changed the cluster: %v, %v", r, err)
	}
	ok(nil, json.Unmarshal([]byte(succeeds(t, append(args, "--overwrite", "-o", "json")...)), &done))
	if done.Put != plan.Put || done.Same != plan.Same || done.Other != plan.Other || done.DryRun || done.Keys != nil {
		t.Errorf("the plan was %+v, but the result is %+v", plan, done)
	}
}
