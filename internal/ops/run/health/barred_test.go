package health

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"theseus/internal/etcd/facts"
)

func TestARefusedLoginIsNotWaitedFor(t *testing.T) {
	for cause, want := range map[facts.Cause]error{
		facts.LoginRequired: ErrBarred, facts.LoginRejected: ErrBarred, facts.BadCertificate: ErrBarred, facts.NoLeader: ErrTimedOut,
	} {
		synctest.Test(t, func(t *testing.T) {
			var watch LoginWatch
			err := Wait(t.Context(), time.Minute, nil, func() error {
				return errors.Join(watch.Check(View{Name: "m1"}, View{Name: "m2", Cause: cause}), errors.New("m2 does not serve"))
			})
			if !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", cause, err, want)
			}
		})
	}
}
