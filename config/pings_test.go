package config

import (
	"testing"
	"time"
)

func TestPingLimitOnlyIfSet(t *testing.T) {
	file := func(string) ([]byte, error) { return []byte("grpc-keepalive-min-time: 5000000000\n"), nil }
	for _, c := range []struct {
		args, environ []string
		want          time.Duration
	}{
		{},
		{args: []string{"--grpc-keepalive-min-time=0s"}},
		{args: []string{"--grpc-keepalive-min-time=5s"}, want: 5 * time.Second},
		{args: []string{"--config-file=etcd.yml"}, want: 5 * time.Second},
		{environ: []string{"ETCD_GRPC_KEEPALIVE_MIN_TIME=5s"}, want: 5 * time.Second},
	} {
		cfg, err := Parse(c.args, c.environ, file)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.PingLimit(); got != c.want {
			t.Errorf("%v %v: %s, want %s", c.args, c.environ, got, c.want)
		}
	}
	if got := (&Config{KeepAliveMinTime: time.Second}).PingLimit(); got != time.Second {
		t.Errorf("a changed field gives %s", got)
	}
}
