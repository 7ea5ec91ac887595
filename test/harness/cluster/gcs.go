package cluster

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"theseus/test/harness/short"
)

// GCS starts a server that speaks as Google Cloud Storage does, with a bucket named etcd, and has
// gs:// mean it. 'make long AREA=other-programs' builds it.
func GCS(t *testing.T) {
	t.Helper()
	short.SkipExternal(t)
	if os.Getenv("GCS_SERVER") == "" {
		t.Skip("no server for gs://: make long AREA=other-programs")
	}
	host := FreeHost(t)
	url := "http://" + host + ":9000"
	t.Setenv("STORAGE_EMULATOR_HOST", url)
	server := exec.Command(os.Getenv("GCS_SERVER"), "-scheme", "http", "-host", host, "-port", "9000", "-external-url", url,
		"-backend", "filesystem", "-filesystem-root", t.TempDir(), "-log-level", "error")
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
	if err := Eventually(t, func(ctx context.Context) error {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/storage/v1/b?project=x", strings.NewReader(`{"name": "etcd"}`))
		if err != nil {
			return err
		}
		r.Header.Set("Content-Type", "application/json")
		a, err := http.DefaultClient.Do(r)
		if err != nil {
			return err
		}
		defer a.Body.Close() //nolint:errcheck // nothing is read
		if a.StatusCode != http.StatusOK {
			return fmt.Errorf("make a bucket: %s", a.Status)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}
