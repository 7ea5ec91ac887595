package connflag

import (
	"errors"
	"net"
	"os"
	"testing"

	"github.com/spf13/cobra"
)

func TestDefaultInventoryIsAdoptedOnlyIfNothingListens(t *testing.T) {
	t.Chdir(t.TempDir())
	text := "cluster: c\nmembers: [{name: a, endpoint: 'http://a.invalid:1'}]"
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, os.WriteFile(DefaultInventory, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
	cmd := new(cobra.Command)
	cmd.SetContext(t.Context())
	s := AddStatus(cmd)
	if s.adoptUnless(l.Addr().String()) {
		t.Error("it was adopted beside a member")
	}
	l.Close()
	if !s.adoptUnless(l.Addr().String()) {
		t.Fatal("it was not adopted")
	}
	if r, err := s.Reach(); err != nil || r.Inventory != DefaultInventory {
		t.Errorf("%q, %v", r.Inventory, err)
	}
}
