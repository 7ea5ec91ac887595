// Command s3 is an S3 server for the archive tests: s3 127.0.0.1:9000 DIR. Each directory
// in DIR is a bucket. It supports object locks, and keeps object versions beside DIR. The
// access key is "theseus" and the secret key is "theseus-secret".
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/versity/versitygw/backend/meta"
	"github.com/versity/versitygw/backend/posix"
	"github.com/versity/versitygw/embedgw"
)

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: s3 HOST:PORT DIR")
		os.Exit(2)
	}
	if err := serve(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, "s3:", err)
		os.Exit(1)
	}
}

func serve(address, dir string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	versions := dir + ".versions"
	for _, d := range []string{dir, versions} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return err
		}
	}
	be, err := posix.New(dir, meta.XattrMeta{}, posix.PosixOpts{VersioningDir: versions})
	if err != nil {
		return err
	}
	return embedgw.RunVersityGW(ctx, be, &embedgw.Config{RootUserAccess: "theseus", RootUserSecret: "theseus-secret",
		Ports: []string{address}, MaxConnections: 1000, MaxRequests: 1000, MultipartMaxParts: 10000, Quiet: true, KeepAlive: true})
}
