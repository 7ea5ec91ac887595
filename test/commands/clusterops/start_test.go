package clusterops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// TestStartSpreadsNoChangedValue starts a sound member, one with a changed value, and an emptied one, which would copy
// the database of whichever of them leads.
func TestStartSpreadsNoChangedValue(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	c := New(t, Options{Binary: cluster.Etcd(t, "3.5"), Args: []string{"--snapshot-count", "5"}})
	const right = "the right value"
	for i := range 20 {
		_, err := c.Client().Put(t.Context(), fmt.Sprint("key", i), fmt.Sprint(right, i, "."))
		c.must(err)
	}
	c.MustRun("stop", "--yes")
	file := filepath.Join(c.Member("m2").DataDir, "member", "snap", "db")
	db, err := os.ReadFile(file)
	c.must(err)
	c.must(os.WriteFile(file, bytes.ReplaceAll(db, []byte(right+"0."), []byte(strings.ToUpper(right)+"0.")), 0o600))
	emptied := c.Member("m3")
	emptied.Wipe()
	emptied.Start()
	c.must(cluster.Eventually(t, func(context.Context) error {
		if !strings.Contains(emptied.Log(), "is starting a new election") {
			return errors.New("it has not begun its log")
		}
		return nil
	}))
	emptied.Stop()

	refusal := c.Exits(3, "start", "--yes")
	if emptied.Running() || strings.Contains(refusal.Stdout+refusal.Stderr, "fix:") {
		t.Fatal("the emptied member was started, or the advice would start it")
	}
	advised := regexp.MustCompile(`theseus cluster (abandon|stop|recover)(?: -f \S+)?((?: --[\w-]+| NAME)*)`)
	for _, command := range advised.FindAllStringSubmatch(regexp.MustCompile(`next:.*--exact`).FindString(refusal.Stdout+refusal.Stderr), -1) {
		c.Run(strings.Fields(command[1] + strings.ReplaceAll(command[2], "NAME", "m1") + " --yes")...)
	}
	c.Healthy("m1", "m2", "m3")
	for _, m := range c.Members {
		if got, err := c.Client(m).Get(t.Context(), "key0"); err != nil || string(got.Kvs[0].Value) != right+"0." {
			t.Errorf("%s has %v: %v", m.Name, got, err)
		}
	}
}
