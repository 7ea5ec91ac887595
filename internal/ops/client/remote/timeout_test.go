package remote

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
)

var errNoHandshake = errors.New("no handshake")

// slowCall is a call on a connection that never becomes ready.
type slowCall struct {
	start, limit time.Duration
	succeeds     time.Duration // after its start; zero for never
	wantCause    bool
}

func (c slowCall) invoke(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
	if c.succeeds > 0 {
		time.Sleep(c.succeeds)
		return nil
	}
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func TestSlowCallsShareOneSearch(t *testing.T) {
	conn, err := grpc.NewClient("passthrough:///unused", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	const limit = 5 * time.Second // the search starts after three
	var steady []slowCall
	for i := range 200 {
		steady = append(steady, slowCall{start: time.Duration(i) * 21 * time.Millisecond, limit: limit, wantCause: true})
	}
	waiting := slowCall{start: time.Millisecond, limit: limit, wantCause: true}
	for name, c := range map[string]struct {
		calls    []slowCall
		searches int
	}{
		"a steady load":           {steady, 3},
		"the same deadline":       {[]slowCall{waiting, waiting, waiting}, 1},
		"the first call succeeds": {[]slowCall{{limit: limit, succeeds: 4 * time.Second}, waiting}, 2},
		"a much earlier deadline": {[]slowCall{waiting, {start: 3 * time.Second, limit: time.Second}}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			searches := 0
			intercept := KeepCause(func(ctx context.Context) error {
				searches++
				if <-ctx.Done(); errors.Is(ctx.Err(), context.Canceled) {
					return ctx.Err()
				}
				return errNoHandshake
			})
			var all sync.WaitGroup
			for i, call := range c.calls {
				all.Go(func() {
					time.Sleep(call.start)
					ctx, cancel := context.WithTimeout(t.Context(), call.limit)
					defer cancel()
					began := time.Now()
					err := intercept(ctx, "method", nil, nil, conn, call.invoke)
					if took := time.Since(began); errors.Is(err, errNoHandshake) != call.wantCause || took > call.limit+searchGrace {
						t.Errorf("%s: call %d returned %v after %s", name, i, err, took)
					}
				})
			}
			all.Wait()
			if searches != c.searches {
				t.Errorf("%s: %d searches, want %d", name, searches, c.searches)
			}
		})
	}
}
