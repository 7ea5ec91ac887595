package backupcmd

import (
	"context"
	"crypto/sha256"
	"maps"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/textfile"
	"theseus/internal/ops/backup/sources"
	"theseus/internal/ops/client/connect"
)

// access returns the connection settings for backup.Take and backup.Run.
func (c *call) access(ctx context.Context) (*sources.Access, error) {
	anonymous := c.conn.Options
	anonymous.Login = connect.Login{}
	v2, err := c.v2Options()
	a := &sources.Access{
		Endpoints: c.conn.Endpoints, Connect: c.connector(ctx), V2: v2,
		Anonymous: func(endpoint string) (*clientv3.Client, error) { return anonymous.Client(endpoint) },
	}
	if inv := c.conn.Inventory; inv != nil { // --endpoints may have chosen among its members
		a.Known = inv.Endpoints()
	}
	return a, err
}

// reloader returns RunOptions.Reload, or nil if a setting came from a pipe, which can be read only once.
func (c *call) reloader(ctx context.Context) func() (*sources.Access, error) {
	last := c
	seen, piped := c.fileSums()
	if piped {
		return nil
	}
	return func() (*sources.Access, error) {
		sums, _ := last.fileSums()
		if maps.Equal(sums, seen) {
			return nil, nil
		}
		conn, err := c.connFlags.Reload(last.conn)
		if err != nil {
			return nil, err
		}
		next := *last // other goroutines still use the previous settings
		next.conn = conn
		a, err := next.access(ctx)
		if err != nil {
			return nil, err
		}
		last, seen = &next, sums
		return a, nil
	}
}

// fileSums returns the checksums of the readable files that the connection depends on.
func (c *call) fileSums() (sums map[string][sha256.Size]byte, piped bool) {
	tls := c.conn.TLS
	paths := []string{
		c.conn.File, tls.TrustedCAFile, tls.CertFile, tls.KeyFile, c.conn.Login.PasswordFile, c.v2PasswordFile,
	}
	if inv := c.conn.Inventory; inv != nil {
		paths = append(paths, inv.V2.Auth.PasswordFile)
	}
	sums = map[string][sha256.Size]byte{}
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
			piped = piped || err == nil
			continue
		}
		if text, err := textfile.Read(path, textfile.Settings); err == nil {
			sums[path] = sha256.Sum256(text)
		}
	}
	return sums, piped
}
