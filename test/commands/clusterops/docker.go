package clusterops

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/ops/host"
	"theseus/test/harness/cluster"
)

func docker(args ...string) (string, error) {
	out, err := exec.Command("docker", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

func uniqueName() string { return fmt.Sprintf("theseus-ops-%d-%d", os.Getpid(), time.Now().UnixNano()) }

// image returns the image that the project ships, or one that holds a real etcd.
func image(t testing.TB, b cluster.Binary) string {
	t.Helper()
	if b.Ours() {
		return cluster.Image(t)
	}
	if _, err := docker("version"); err != nil {
		cluster.Missing(t, "no container engine is running: %v", err)
	}
	name, file := uniqueName(), filepath.Join(t.TempDir(), "etcd.tar")
	if out, err := exec.Command("tar", "-chf", file, "-C", filepath.Dir(b.Path), "etcd").CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	if _, err := docker("import", file, name); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if _, err := docker("rmi", "--force", name); err != nil {
			t.Error(err)
		}
	})
	return name
}

// createContainer creates the member's container on the host's network, with a restart policy.
func (m *Member) createContainer(flags []string) {
	c := m.c
	c.t.Helper()
	name, program := uniqueName(), "/etcd"
	if c.o.Binary.Ours() {
		program = "etcd"
	}
	args := []string{"create", "--name", name, "--network", "host", "--restart", "unless-stopped",
		"--user", fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid()), "--volume", m.dir + ":" + m.dir}
	if c.CA != nil {
		args = append(args, "--volume", c.CA.Path("")+":"+c.CA.Path("")+":ro")
	}
	_, err := docker(slices.Concat(args, []string{c.image, program}, flags)...)
	c.must(err)
	m.Spec = host.Spec{Kind: "docker", Container: name}
	c.t.Cleanup(func() {
		// The executor keeps notes in containers whose names begin with the member's.
		all, err := docker("ps", "--all", "--quiet", "--filter", "name="+name)
		if err == nil && all != "" {
			_, err = docker(append([]string{"rm", "--force", "--volumes"}, strings.Fields(all)...)...)
		}
		if err != nil {
			c.t.Error(err)
		}
	})
}
