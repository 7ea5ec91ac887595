package cluster

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"theseus/test/harness/short"
)

// S3 starts a real S3 server with a bucket named etcd, and returns its endpoint. 'make long AREA=other-programs'
// builds the server, which takes too long for 'make test'.
func S3(t *testing.T, o minio.MakeBucketOptions) (endpoint string, api *minio.Client) {
	t.Helper()
	short.SkipExternal(t)
	if os.Getenv("S3_SERVER") == "" {
		t.Skip("no S3 server: make long AREA=other-programs")
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "theseus")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "theseus-secret")
	host := FreeHost(t) + ":9000"
	server := exec.Command(os.Getenv("S3_SERVER"), host, t.TempDir()+"/s3")
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	api, err := minio.New(host, &minio.Options{Creds: credentials.NewEnvAWS(), Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	if err := Eventually(t, func(ctx context.Context) error { return api.MakeBucket(ctx, "etcd", o) }); err != nil {
		t.Fatal(err)
	}
	return "http://" + host, api
}
