module theseus/test/harness/peers/v23

go 1.27.3

require github.com/coreos/etcd v2.3.8+incompatible

tool (
	github.com/coreos/etcd
	github.com/coreos/etcd/etcdctl
)
