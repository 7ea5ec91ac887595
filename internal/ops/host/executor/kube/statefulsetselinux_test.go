package kube

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/coder/websocket"

	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/volume"
	"theseus/test/harness/hosttest"
)

func TestHelperLeavesTheVolumeToItsMember(t *testing.T) {
	const selinux = "system_u:system_r:container_t:s0:c5,c26\x00"
	for _, c := range []struct {
		label, level string // of a helper, and of the member's pod
		shares       bool
	}{
		{"", "", true}, {"cri-containerd.apparmor.d (enforce)\n", "", true}, {"system_u:system_r:spc_t:s0", "", true},
		{selinux, "", false}, {selinux, "s0:c1,c2", false}, {selinux, "s0:c26,c5", true},
	} {
		const pods = "/api/v1/namespaces/prod/pods"
		k := newKubernetes(t)
		spec := k.pods["etcd-0"]["spec"].(object)
		spec["nodeName"], spec["securityContext"] = "node", object{"seLinuxOptions": object{"level": c.level}}
		var mounted atomic.Bool
		api := forwarderTo(t, map[string]http.HandlerFunc{
			"/": k.serve, podRoute: k.serve,
			"/api/v1/namespaces/prod/persistentvolumeclaims/": respond(http.StatusOK, "{}"),
			"POST " + pods: func(_ http.ResponseWriter, r *http.Request) {
				if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("claimName")) {
					mounted.Store(true)
				}
			},
			pods + "/{helper}": respond(http.StatusOK,
				`{"status": {"containerStatuses": [{"name": "volume", "state": {"running": {}}}]}}`),
			pods + "/{helper}/portforward": kubeletThat(func(ctx context.Context, conn *websocket.Conn) {
				_, _, _ = conn.Read(ctx)
				const response = "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s"
				_ = conn.Write(ctx, websocket.MessageBinary, fmt.Appendf([]byte{dataChannel}, response, len(c.label), c.label))
				_, _, _ = conn.Read(ctx)
			}),
		})
		x := k.member("etcd-0")
		x.kube = api.Proxies.all["kubectl"]
		err := x.ForRepair(executor.AllMembers).CallVolume(t.Context(), volume.Request{Op: volume.Ping}, nil, io.Discard)
		refused := strings.Contains(hosttest.ErrorText(err), "seLinuxOptions.level")
		if mounted.Load() != c.shares || refused == c.shares || (c.shares && err != nil) {
			t.Errorf("%+v: mounted: %v, error: %v", c, mounted.Load(), err)
		}
	}
}
