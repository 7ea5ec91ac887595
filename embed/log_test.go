package embed

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"theseus/config"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// journalSocket is where systemd takes log entries.
const journalSocket = "/run/systemd/journal/socket"

// TestJournal: what is logged reaches the journal with its priority, and without a journal
// the start says what to write instead.
func TestJournal(t *testing.T) {
	short.SkipExternal(t)
	if _, err := os.Stat(journalSocket); !errors.Is(err, os.ErrNotExist) {
		cluster.Missing(t, "this machine has a journal of its own")
	}
	c := config.New()
	c.LogOutputs, c.LogFormat = []string{"systemd/journal"}, "console"
	if _, err := NewLogger(c); err == nil || !strings.Contains(err.Error(), "--log-outputs=stderr") {
		t.Errorf("without a journal: %v", err)
	}
	if err := os.MkdirAll(filepath.Dir(journalSocket), 0o755); err != nil {
		cluster.Missing(t, "a journal cannot be made here: %v", err)
	}
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: journalSocket, Net: "unixgram"})
	if err != nil {
		cluster.Missing(t, "a journal cannot be made here: %v", err)
	}
	t.Cleanup(func() { _, _, _ = l.Close(), os.Remove(journalSocket), os.Remove(filepath.Dir(journalSocket)) })
	lg, err := NewLogger(c)
	if err != nil {
		t.Fatal(err)
	}
	lg.Warn("something is up")
	_ = l.SetReadDeadline(time.Now().Add(time.Minute))
	b := make([]byte, 1<<16)
	n, err := l.Read(b)
	if got := string(b[:n]); err != nil || !strings.HasPrefix(got, "PRIORITY=4\n") || !strings.Contains(got, `"msg":"something is up"`) || !strings.Contains(got, "PACKAGE=embed") {
		t.Errorf("%v: %q", err, got)
	}
}
