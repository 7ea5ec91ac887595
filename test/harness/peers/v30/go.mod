module theseus/test/harness/peers/v30

go 1.27.3

require github.com/coreos/etcd v3.0.17+incompatible // indirect

require github.com/stretchr/testify v1.12.1 // indirect

require (
	github.com/beorn7/perks v0.0.0-20160804104726-4c0e84591b9a // indirect
	github.com/bgentry/speakeasy v0.0.0-20150902231413-36e9cfdd6909 // indirect
	github.com/boltdb/bolt v1.3.1 // indirect
	github.com/cockroachdb/cmux v0.0.0-20160228191917-112f0506e774 // indirect
	github.com/coreos/go-semver v0.0.0-20150304020126-568e959cd898 // indirect
	github.com/coreos/go-systemd v0.0.0-20161114122254-48702e0da86b // indirect
	github.com/coreos/pkg v0.0.0-20160727233714-3ac0863d7acf // indirect
	github.com/cpuguy83/go-md2man v1.0.6 // indirect
	github.com/dustin/go-humanize v0.0.0-20151125214831-8929fe90cee4 // indirect
	github.com/ghodss/yaml v0.0.0-20150909031657-73d445a93680 // indirect
	github.com/gogo/protobuf v0.0.0-20160824171236-909568be09de // indirect
	github.com/golang/protobuf v1.2.0 // indirect
	github.com/google/btree v1.0.0 // indirect
	github.com/grpc-ecosystem/grpc-gateway v1.1.1-0.20161105223513-84398b94e188 // indirect
	github.com/inconshreveable/mousetrap v1.0.0 // indirect
	github.com/jonboulle/clockwork v0.1.0 // indirect
	github.com/mattn/go-runewidth v0.0.2-0.20161012013512-737072b4e32b // indirect
	github.com/matttproud/golang_protobuf_extensions v1.0.1 // indirect
	github.com/olekukonko/tablewriter v0.0.0-20160115111002-cca8bbc07984 // indirect
	github.com/prometheus/client_golang v0.8.0 // indirect
	github.com/prometheus/client_model v0.0.0-20190812154241-14fe0d1b01d4 // indirect
	github.com/prometheus/common v0.0.0-20161201123508-195bde7883f7 // indirect
	github.com/prometheus/procfs v0.0.0-20161206222141-fcdb11ccb438 // indirect
	github.com/russross/blackfriday v0.0.0-20161003162722-5f33e7b78783 // indirect
	github.com/shurcooL/sanitized_anchor_name v0.0.0-20160918041101-1dba4b3954bc // indirect
	github.com/spf13/cobra v0.0.0-20151124153217-1c44ec8d3f15 // indirect
	github.com/spf13/pflag v0.0.0-20151013200643-08b1a584251b // indirect
	github.com/ugorji/go v0.0.0-20170107133203-ded73eae5db7 // indirect
	github.com/urfave/cli v1.18.0 // indirect
	github.com/xiang90/probing v0.0.0-20160813154853-07dd2e8dfe18 // indirect
	golang.org/x/crypto v0.0.0-20200622213623-75b288015ac9 // indirect
	golang.org/x/net v0.0.0-20200822124328-c89045814202 // indirect
	golang.org/x/sys v0.45.0 // indirect
	golang.org/x/text v0.3.0 // indirect
	google.golang.org/grpc v1.2.1 // indirect
	gopkg.in/yaml.v2 v2.2.2 // indirect
)

tool (
	github.com/coreos/etcd
	github.com/coreos/etcd/etcdctl
)
