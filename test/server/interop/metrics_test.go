package interop

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/promtext"
	"theseus/test/harness/cluster"
	"theseus/test/harness/compat"
	"theseus/test/harness/tier"
)

// moved reads a page of metrics: each family by name and type, and whether anything of it
// is not zero; and each gRPC method, as service/method.
func moved(t *testing.T, text string) map[string]bool {
	t.Helper()
	parser := expfmt.NewTextParser(model.UTF8Validation) // promtext does not keep types
	families, err := parser.TextToMetricFamilies(strings.NewReader(text))
	must(t, err)
	page, err := promtext.Parse([]byte(text), slices.Collect(maps.Keys(families))...)
	must(t, err)
	all := map[string]bool{}
	for _, s := range page["grpc_server_started_total"] {
		all[s.Label("grpc_service")+"/"+s.Label("grpc_method")] = false
	}
	for name, family := range families {
		series := slices.Concat(page[name], page[name+"_count"])
		all[name+" "+strings.ToLower(family.GetType().String())] = slices.ContainsFunc(series, func(s promtext.Series) bool { return s.Value != 0 })
	}
	return all
}

// work does a little of everything that has a metric, and returns the page after it.
func work(t *testing.T, b cluster.Binary) map[string]bool {
	t.Helper()
	args := []string{"--snapshot-count=10"}
	if b.Minor() == 4 {
		args = append(args, "--logger=zap")
	}
	c := cluster.New(t, cluster.Options{Binary: b, Args: args})
	cli, ctx, ep := c.Client(0), t.Context(), c.Members[0].ClientURL()
	watched := cli.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithCreatedNotify())
	<-watched
	for range 30 {
		_, err := cli.Put(ctx, "k", "v")
		must(t, err)
	}
	must(t, cli.RequestProgress(ctx))
	_, err := cli.Txn(ctx).Then(clientv3.OpGet("k")).Commit()
	must(t, err)
	_, err = cli.Delete(ctx, "k")
	must(t, err)
	lease, err := cli.Grant(ctx, 1)
	must(t, err)
	_, err = cli.KeepAliveOnce(ctx, lease.ID)
	must(t, err)
	_, err = cli.Compact(ctx, 20, clientv3.WithCompactPhysical())
	must(t, err)
	_, err = cli.HashKV(ctx, ep, 0)
	must(t, err)
	image, err := cli.Snapshot(ctx)
	must(t, err)
	_, err = io.Copy(io.Discard, image)
	must(t, err)
	_, err = cli.Defragment(ctx, ep)
	must(t, err)
	for _, path := range []string{"/health", "/readyz"} {
		_, err = c.Members[0].HTTP(path)
		must(t, err)
	}
	var all map[string]bool
	must(t, cluster.Eventually(t, func(context.Context) error {
		page, err := c.Members[0].HTTP("/metrics")
		if all = moved(t, page); err == nil && !(all["etcd_debugging_server_lease_expired_total counter"] && all["etcd_cluster_version gauge"]) {
			err = errors.New("the lease has not expired yet")
		}
		return err
	}))
	return all
}

// TestSameMetrics: every metric and every call of etcd 3.4 to 3.7 is there after the same
// work, and each metric has moved where etcd's has.
func TestSameMetrics(t *testing.T) {
	tier.Need(t, tier.Long)
	// What moves by chance, or by what only etcd's way of working has.
	chance := []string{"etcd_server_slow_apply_total", "etcd_server_slow_read_indexes_total", "etcd_server_heartbeat_send_failures_total", "etcd_server_proposals_pending"}
	ours := work(t, cluster.Theseus(t))
	tables := map[bool]map[string]compat.Row{true: {}, false: {}} // of metrics, and of calls
	for _, minor := range []string{"3.4", "3.5", "3.6", "3.7"} {
		for family, did := range work(t, cluster.Etcd(t, minor)) {
			name, _, metric := strings.Cut(family, " ")
			row := compat.Row{Name: name, Is: compat.Same}
			does, known := ours[family]
			switch {
			case strings.HasPrefix(name, "go_"):
				continue // the Go release's
			case !known:
				t.Errorf("%s of etcd %s is missing", family, minor)
			case did && !does && !slices.Contains(chance, name):
				t.Errorf("%s of etcd %s does not move", family, minor)
			}
			tables[metric][name] = row
		}
	}
	for metric, table := range map[bool]string{true: "metrics", false: "calls"} {
		var rows []compat.Row
		for _, name := range slices.Sorted(maps.Keys(tables[metric])) {
			rows = append(rows, tables[metric][name])
		}
		compat.Table(t, table, strings.TrimSuffix(table, "s"), rows)
	}
}
