package config

import "time"

// PingLimit returns KeepAliveMinTime if --grpc-keepalive-min-time was given or the field was changed
// from its default. Otherwise it returns 0, for no limit: etcd's usual TLS port does not enforce the
// default either, and clients rely on that.
func (c *Config) PingLimit() time.Duration {
	if c.set["grpc-keepalive-min-time"] || c.KeepAliveMinTime != New().KeepAliveMinTime {
		return c.KeepAliveMinTime
	}
	return 0
}
