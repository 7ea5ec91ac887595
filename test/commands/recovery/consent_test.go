package recovery_test

import (
	"bytes"
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/internal/ops/client/v2client"
	"theseus/test/commands/clusterops"
	"theseus/test/harness/tier"
)

// zeroAt clears a block of the database at an offset from each occurrence of a text.
func zeroAt(t *testing.T, m *clusterops.Member, text string, offset, size int) {
	intact := readTree(t, m.DataDir)[dbFile]
	db := bytes.Clone(intact)
	for at := range db {
		if bytes.HasPrefix(intact[at:], []byte(text)) {
			clear(db[(at+offset)/size*size:][:size])
		}
	}
	check(t, os.WriteFile(filepath.Join(m.DataDir, dbFile), db, 0o600))
}

func TestRecoverTakesTheBetterCopyOfAValue(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true, etcd: "3.5"}.start(t, clusterops.Options{Size: 3})
	value, zeros := "<value>"+strings.Repeat("v", 3000), "<zeros>"+strings.Repeat("\x00", 9000)
	put(t, c.Client(), "key", value)
	put(t, c.Client(), "zeros", zeros)
	putKeys(t, c, "a", 200)
	saveSnapshot(t, c, "first.zip")
	c.MustRun("restore", "--snapshot", "first.zip", "--yes") // the log begins anew
	put(t, c.Client(), "later", "1")
	c.Healthy(all...)
	for _, m := range c.Members {
		m.Kill()
	}
	c.Members[2].Wipe()
	zeroAt(t, c.Members[0], "<value>", 1024, 512)
	zeroAt(t, c.Members[1], "value of a150", 0, os.Getpagesize())
	c.MustRun("recover", "--yes")
	want(t, c.Client(), "key", value)
	want(t, c.Client(), "zeros", zeros)

	for _, m := range c.Members {
		m.Kill()
	}
	c.Members[1].Wipe()
	c.Members[2].Wipe()
	c.MustRun("recover", "--dry-run") // a client has written the zeros
	zeroAt(t, c.Members[0], "<value>", 1024, 512)
	c.Expect(3, "--trust-db", "recover", "--yes")
	c.Exits(4, "recover", "--yes", "--trust-db")
}

func TestRestoreKeepsAuthenticationUnlessAsked(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{etcd: "3.5"}.start(t, clusterops.Options{Size: 1})
	m, client, ctx := c.Members[0], c.Client(), t.Context()
	saveSnapshot(t, c, "open.zip")
	_, addErr := client.UserAdd(ctx, "root", "password")
	_, grantErr := client.UserGrantRole(ctx, "root", "root")
	_, err := client.AuthEnable(ctx)
	check(t, errors.Join(addErr, grantErr, err))
	restore := []string{"restore", "--snapshot", "open.zip", "--yes"}
	c.Expect(3, "--allow-auth-off", restore...)
	m.Stop()
	c.Expect(3, "--allow-auth-off", restore...)
	check(t, os.Remove(filepath.Join(m.DataDir, dbFile)))
	c.Exits(3, restore...)
	c.MustRun(append(restore, "--allow-auth-off")...)
}

func TestRestoreKeepsV2KeysUnlessAsked(t *testing.T) {
	tier.Need(t, tier.Long)
	c := setup{full: true, etcd: "3.5"}.start(t, clusterops.Options{Size: 1, Args: []string{"--enable-v2"}})
	saveSnapshot(t, c, "v3.zip")
	restore := []string{"restore", "--snapshot", "v3.zip"}
	c.MustRun(append(restore, "--dry-run")...)
	v2 := v2client.Client{Endpoint: c.Members[0].ClientURL(), HTTP: http.DefaultClient}
	_, err := v2.Key(t.Context(), http.MethodPut, "/key", url.Values{"value": {"1"}})
	check(t, err)
	c.Expect(3, "--no-v2", append(restore, "--yes")...)
	c.Members[0].Stop()
	c.Expect(3, "--no-v2", append(restore, "--yes")...)
	c.MustRun(append(restore, "--yes", "--no-v2")...)
}
