package top

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"theseus/internal/base/advice"
	"theseus/internal/base/lists"
	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// These tests follow the advice that the commands' simulator cannot, because it has no archive files and no ctl.

func TestArchiveAdviceWorks(t *testing.T) {
	short.SkipSlow(t)
	archive := inventory.Archive{URL: "dir:" + t.TempDir(), Cluster: "prod"}
	for _, verdict := range []string{"the archive has no backup", "the last backup is of another cluster"} {
		c := cluster.New(t, cluster.Options{})
		follow(t, inventory.Reach{Endpoints: c.Endpoints(), Archive: archive}, verdict)
	}
}

func TestNoSpaceAdviceWorks(t *testing.T) {
	short.SkipSlow(t)
	for _, binary := range []cluster.Binary{cluster.Theseus(t), cluster.Etcd(t, "3.5")} {
		c := cluster.New(t, cluster.Options{Binary: binary, Args: []string{"--quota-backend-bytes=4194304"}})
		client := c.Client()
		for range 1000 {
			if _, err := client.Put(t.Context(), "key", strings.Repeat("x", 256<<10)); err != nil {
				break
			}
		}
		follow(t, inventory.Reach{Endpoints: c.Endpoints()}, "alarm NOSPACE")
	}
}

// follow waits for a verdict, runs the commands of its first fix, and requires a healthy cluster.
func follow(t *testing.T, r inventory.Reach, verdict string) {
	t.Helper()
	shown := unwell{cluster: awaitVerdict(t, r, verdict)}
	commands := firstWay(shown.Advice()[0])
	if len(commands) > 2 {
		t.Errorf("the fix takes more than two commands: %v", commands)
	}
	for _, command := range commands {
		if out, err := exec.Command(cluster.Theseus(t).Path, command.Args()...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	awaitVerdict(t, r, "healthy")
}

func awaitVerdict(t *testing.T, r inventory.Reach, prefix string) (c Cluster) {
	t.Helper()
	sees(t, func() error {
		eye, err := New(r)
		if err != nil {
			return err
		}
		defer eye.Close()
		if c = eye.Look(t.Context()); !strings.HasPrefix(c.Verdict, prefix) {
			return fmt.Errorf("want %q in:\n%s", prefix, c.text(layout{}))
		}
		return nil
	})
	return c
}

// firstWay returns the commands of the first choice that has any.
func firstWay(n advice.Next) []advice.Next {
	parts := lists.Map(n.Parts(), firstWay)
	switch n.Kind() {
	case advice.KindCommand:
		return []advice.Next{n}
	case advice.KindChoice:
		return lists.First(parts, func(commands []advice.Next) bool { return len(commands) > 0 })
	}
	return slices.Concat(parts...)
}
