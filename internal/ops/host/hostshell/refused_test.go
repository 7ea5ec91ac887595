package hostshell

import (
	"errors"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"theseus/test/harness/sshd"
)

func TestRefusedLoginIsNotRepeated(t *testing.T) {
	withEachClient(t, func(t *testing.T) {
		server := sshd.Start(t)
		login := Login{SSH: server.Target, SSHKey: server.Dir + "/expired"}
		sshd.NewKey(t, login.SSHKey)
		var all sync.WaitGroup
		for range 5 {
			all.Go(func() {
				if err := loginAs(t, login); !errors.Is(err, errNoKeyAccepted) {
					t.Errorf("got %v, want a refusal", err)
				}
			})
		}
		all.Wait()
		must(t, os.Rename(server.Dir+"/id", login.SSHKey))
		must(t, loginAs(t, login))
		wantLogged(t, server, "Connection from", 3) // sshd.Start has made one
	})
}

func TestRefusedLoginIsTriedLater(t *testing.T) {
	secondsOfAttempts := func(failure error, seconds int) (tried []int) {
		synctest.Test(t, func(t *testing.T) {
			record := &loginRecord{turn: make(chan struct{}, 1)}
			for second := range seconds {
				err := record.attempt(t.Context(), credentials{}, func() error {
					tried = append(tried, second)
					return failure
				})
				if !errors.Is(err, failure) {
					t.Fatalf("got %v, want %v", err, failure)
				}
				time.Sleep(time.Second)
			}
		})
		return tried
	}
	for _, refusal := range []error{errNoKeyAccepted, errJumpRefused, errChangedHost} {
		if got := secondsOfAttempts(refusal, 1800); !slices.Equal(got, []int{0, 30, 120, 390, 990, 1590}) {
			t.Errorf("%v: tried after %v seconds", refusal, got)
		}
	}
	if got := secondsOfAttempts(syscall.ECONNREFUSED, 3); len(got) != 3 {
		t.Errorf("a host that is down: tried after %v seconds", got)
	}
}
