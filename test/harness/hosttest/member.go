package hosttest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"theseus/test/harness/cluster"
)

// Sleeper returns a small static program that stands for a member: it tells a version and
// ends on SIGTERM.
func Sleeper(t *testing.T) string {
	t.Helper()
	program, err := buildSleeper()
	must(t, err)
	// A shell writes the file: one that this process had open during a fork could not be executed.
	file := filepath.Join(t.TempDir(), "etcd")
	write := exec.Command("sh", "-ec", `cat >"$0"; chmod 755 "$0"`, file)
	write.Stdin = bytes.NewReader(program)
	must(t, write.Run())
	return file
}

const sleeperSource = `package main

import ("fmt"; "os"; "os/signal"; "syscall"; "time")

func main() {
	for _, arg := range os.Args { if arg == "--version" { fmt.Println("etcd Version: 3.9.9"); return } }
	if len(os.Args) > 1 && os.Args[len(os.Args)-1] == "--crash" { fmt.Println("bad flag"); os.Exit(7) }
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGTERM)
	if len(os.Args) > 1 && os.Args[len(os.Args)-1] == "--late" { <-c }
	fmt.Println("ready")
	if len(os.Args) > 1 && os.Args[len(os.Args)-1] == "--deaf" { <-c; time.Sleep(time.Hour) }
	<-c
	fmt.Println("ended")
}
`

var buildSleeper = sync.OnceValues(func() ([]byte, error) {
	dir, err := os.MkdirTemp("", "sleeper")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(sleeperSource), 0o600); err != nil {
		return nil, err
	}
	cmd := exec.Command("go", "build", "-o", filepath.Join(dir, "etcd"), filepath.Join(dir, "main.go"))
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GO111MODULE=off")
	if text, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("build the sleeper: %w\n%s", err, text)
	}
	return os.ReadFile(filepath.Join(dir, "etcd"))
})

func FreeURL(t *testing.T) string {
	t.Helper()
	return "http://" + cluster.FreeHost(t) + ":2379"
}

// PutNth writes key n and reads all before it.
func PutNth(t *testing.T, url string, n int) {
	t.Helper()
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{url}, Logger: zap.NewNop()})
	must(t, err)
	defer func() { _ = c.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = c.Put(ctx, "key"+strconv.Itoa(n), "v")
	must(t, err)
	got, err := c.Get(ctx, "key", clientv3.WithPrefix())
	must(t, err)
	if int(got.Count) != n+1 {
		t.Fatalf("%d keys after %d puts", got.Count, n+1)
	}
}

// Crashing tells its version, and ends at once when it is to be a member.
const Crashing = "#!/bin/sh\n[ \"$1\" = --version ] && { echo 'etcd Version: 3.6.0'; exit 0; }\necho 'no member today' >&2\nexit 3\n"
