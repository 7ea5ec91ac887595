package salvage

import (
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestAuthTrace(t *testing.T) {
	put := func(user string, authRevision uint64) *pb.InternalRaftRequest {
		return &pb.InternalRaftRequest{Header: &pb.RequestHeader{Username: user, AuthRevision: authRevision}, Put: &pb.PutRequest{}}
	}
	type log map[uint64]*pb.InternalRaftRequest
	off := authTrace{setting: authOff, index: 1, unbroken: true, hasUsers: true}
	for name, c := range map[string]struct {
		from authTrace
		log  log
		want authSetting
	}{
		"a write without a login":      {log: log{2: put("", 0)}, want: authOff},
		"a login":                      {log: log{2: put("", 0), 3: put("root", 4)}, want: authOn},
		"a certificate, and no users":  {log: log{2: put("kube-apiserver", 1)}, want: authOff},
		"a certificate, and no hole":   {from: off, log: log{2: put("kube-apiserver", 4)}, want: authOff},
		"a login after a hole":         {from: off, log: log{3: put("root", 4)}, want: authOn},
		"a hole that may have enabled": {from: off, log: log{3: nil}, want: authUnknown},
		"enabled in the log":           {from: off, log: log{2: {AuthEnable: &pb.AuthEnableRequest{}}}, want: authOn},
		"disabled in the log":          {log: log{2: put("root", 4), 3: {AuthDisable: &pb.AuthDisableRequest{}}}, want: authOff},
	} {
		for index := range uint64(4) {
			if r, readable := c.log[index]; readable {
				c.from.add(index, r)
			}
		}
		if c.from.setting != c.want {
			t.Errorf("%s: got %d, want %d", name, c.from.setting, c.want)
		}
	}
}
