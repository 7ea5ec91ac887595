package proxy_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/test/harness/cluster"
)

// Vitess tells a held lock from other keys by the lease in a keys-only response.
func TestKeysOnlyRangeReturnsTheLease(t *testing.T) {
	c := cluster.New(t, cluster.Options{})
	direct, ctx := c.Client(), t.Context()
	lease := must[*clientv3.LeaseGrantResponse](t)(direct.Grant(ctx, 600)).ID
	put := must[*clientv3.PutResponse](t)
	first := put(direct.Put(ctx, "locks/1", "a", clientv3.WithLease(lease))).Header.Revision
	put(direct.Put(ctx, "locks/1", "b", clientv3.WithLease(lease)))
	prefix := clientv3.WithPrefix()
	for route, client := range map[string]*clientv3.Client{"member": direct, "proxy": dial(t, start(t, c, nil))} {
		for name, options := range map[string][]clientv3.OpOption{
			"one key":      nil,
			"prefix":       {prefix},
			"serializable": {prefix, clientv3.WithSerializable()},
			"old revision": {prefix, clientv3.WithRev(first)},
			"filtered":     {prefix, clientv3.WithMinModRev(first)},
			"descending":   {prefix, clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend)},
			"by creation":  {prefix, clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend)},
			"by value":     {prefix, clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend)},
		} {
			get := clientv3.OpGet("locks/1", append(options, clientv3.WithKeysOnly())...)
			inTxn := func(more ...clientv3.Op) *clientv3.GetResponse {
				r := must[*clientv3.TxnResponse](t)(client.Txn(ctx).Then(append([]clientv3.Op{get}, more...)...).Commit())
				return (*clientv3.GetResponse)(r.Responses[0].GetResponseRange())
			}
			for call, r := range map[string]*clientv3.GetResponse{
				"range":             must[clientv3.OpResponse](t)(client.Do(ctx, get)).Get(),
				"read transaction":  inTxn(),
				"write transaction": inTxn(clientv3.OpPut("other", "")),
			} {
				if len(r.Kvs) != 1 || r.Kvs[0].Lease != int64(lease) || len(r.Kvs[0].Value) > 0 {
					t.Errorf("%s, %s, %s: got %v, want lease %d and no value", route, call, name, r.Kvs, lease)
				}
			}
		}
	}
	request := strings.NewReader(`{"key":"bG9ja3MvMQ==","keys_only":true}`)
	resp := must[*http.Response](t)(http.Post(c.Members[0].ClientURL()+"/v3/kv/range", "application/json", request))
	defer func() { _ = resp.Body.Close() }()
	if body := must[[]byte](t)(io.ReadAll(resp.Body)); !strings.Contains(string(body), fmt.Sprintf(`"lease":"%d"`, lease)) {
		t.Errorf("JSON gateway: got %s, want lease %d", body, lease)
	}
}
