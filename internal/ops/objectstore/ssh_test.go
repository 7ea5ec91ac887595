package objectstore_test

import (
	"bytes"
	"testing"

	"theseus/internal/ops/host/hostshell"
	"theseus/internal/ops/objectstore"
	"theseus/test/harness/sshd"
)

func TestSSH(t *testing.T) {
	server := sshd.Start(t)
	login := hostshell.Login{SSH: server.Target, SSHKey: server.Dir + "/id"}
	url := hostshell.Location{Login: login, Dir: t.TempDir() + "/new $dir/archive"}.URL()
	testStore(t, url)

	s, err := objectstore.Open(url)
	if err != nil {
		t.Fatal(err)
	}
	large := bytes.Repeat([]byte("\x00\n\xff"), 1<<20)
	if err := s.Create(t.Context(), "large", bytes.NewReader(large)); err != nil {
		t.Fatal(err)
	}
	if _, err := objectstore.ReadAll(t.Context(), s, "large", 100); err == nil {
		t.Error("a read went past its limit")
	}
	if got, err := objectstore.ReadAll(t.Context(), s, "large", 4<<20); err != nil || !bytes.Equal(got, large) {
		t.Errorf("after an unfinished read: %d bytes, %v", len(got), err)
	}
	for _, bad := range []string{"ssh://host", "ssh://me:secret@host/a", "ssh://-host/a", "ssh://host/a?sudo=1"} {
		if _, err := hostshell.ParseLocation(bad); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}
