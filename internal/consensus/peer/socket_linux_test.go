//go:build !portable

package peer

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"theseus/test/harness/short"
)

// A filter on the writer's socket drops the acknowledgements, as a firewall in front of the peer port does.
func TestUnacknowledgedStreamIsGivenUp(t *testing.T) {
	short.SkipSlow(t)
	t.Parallel()
	a := listen(t, 1, nil)
	a.AddPeer(2, []string{"unix://" + t.TempDir() + "/none"})
	reader, err := net.Dial("tcp", a.url[len("http://"):])
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	_, err = reader.Write([]byte("GET /raft/stream/message/2 HTTP/1.1\r\nHost: a\r\nX-Raft-To: 1\r\nX-Server-From: 2\r\n" +
		"X-Etcd-Cluster-ID: c1\r\nX-Server-Version: 3.7.3\r\nX-Min-Cluster-Version: 3.0.0\r\n\r\n"))
	if err != nil {
		t.Fatal(err)
	}
	out := &a.peer(2).msg
	waitFor(t, "stream", out.attached)
	dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	controlErr := out.writer.socket.raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
	})
	if err != nil || controlErr != nil {
		t.Fatal(err, controlErr)
	}
	out.put(&linkBeat)
	waitFor(t, "end of the stream", func() bool { return !out.attached() })
}
