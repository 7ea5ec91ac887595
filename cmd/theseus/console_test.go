package main

import (
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"theseus/config"
)

func TestConsoleLogsNoToken(t *testing.T) {
	cfg := config.New()
	cfg.DataDir = t.TempDir()
	cfg.Console = "127.0.0.1:0"
	cfg.AdvertiseClientURLs = []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	closeIt, err := openConsole(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer closeIt()
	files, _ := filepath.Glob(filepath.Join(cfg.DataDir, ".theseus-console-*"))
	if len(files) != 1 {
		t.Fatalf("token files: %q", files)
	}
	saved, _ := os.ReadFile(files[0])
	_, token, _ := strings.Cut(strings.TrimSpace(string(saved)), "token=")
	if logged := fmt.Sprint(cfg.Warnings); strings.Contains(logged, token) || !strings.Contains(logged, files[0]) {
		t.Errorf("the token is %q, and the log has %s", token, logged)
	}
}
