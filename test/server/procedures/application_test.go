package procedures

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// outcome is how well a procedure has ended. More is better.
type outcome int

const (
	failed outcome = iota
	watchSilent
	watchCanceled
	passed
)

func (o outcome) String() string {
	return [...]string{"failed", "serves, but the watch misses changes", "serves, and the watch was canceled", "passed"}[o]
}

// application is the client that lives through a procedure.
type application struct {
	client *clientv3.Client
	lease  clientv3.LeaseID
	events clientv3.WatchChan
	next   int64 // the first revision that the watch has not covered
}

func enableAuth(ctx context.Context, c *clientv3.Client) error {
	// An earlier attempt may have done these. AuthEnable fails if they are missing.
	_, _ = c.UserAdd(ctx, "root", "secret")
	_, _ = c.UserGrantRole(ctx, "root", "root")
	_, err := c.AuthEnable(ctx)
	return err
}

func startApplication(ctx context.Context, endpoints []string) (*application, error) {
	a := &application{}
	var revision int64
	err := operate(ctx, endpoints[0], func(ctx context.Context, c *clientv3.Client) error {
		lease, err := c.Grant(ctx, 600)
		if err != nil {
			return err
		}
		a.lease = lease.ID
		put, err := c.Put(ctx, "quiet", "first", clientv3.WithLease(a.lease))
		if err != nil {
			return err
		}
		revision = put.Header.Revision
		return enableAuth(ctx, c)
	})
	if err != nil {
		return nil, err
	}
	// etcd may ignore or reject the login at a member that has yet to apply the last entries.
	if err := retry(ctx, func(context.Context) error { return a.watch(ctx, endpoints, revision) }); err != nil {
		return nil, err
	}
	_, err = a.client.KeepAlive(ctx, a.lease)
	return a, err
}

func (a *application) watch(ctx context.Context, endpoints []string, revision int64) (err error) {
	if a.client, err = connect(ctx, endpoints...); err != nil {
		return err
	}
	a.next = revision
	a.resume(ctx)
	if result, err := a.await(ctx, "first"); result != passed {
		return errors.Join(errors.New("the watch delivers nothing"), err, a.client.Close())
	}
	return nil
}

// check uses the login, the lease and the watch.
func (a *application) check(ctx context.Context) (outcome, error) {
	err := retry(ctx, func(ctx context.Context) error {
		if _, err := a.client.Put(ctx, "quiet", "last", clientv3.WithIgnoreLease()); err != nil {
			return err
		}
		_, err := a.client.KeepAliveOnce(ctx, a.lease)
		return err
	})
	if err != nil {
		return failed, fmt.Errorf("the application has lost its login or its lease: %w", err)
	}
	return a.await(ctx, "last")
}

// await waits for a value. The error is the reason for which the watch was canceled.
func (a *application) await(ctx context.Context, value string) (outcome, error) {
	timeout := time.After(patience)
	for {
		select {
		case r, open := <-a.events:
			switch n := len(r.Events); {
			case rejectsToken(r):
				a.resume(ctx)
			case !open || r.Err() != nil:
				return watchCanceled, r.Err()
			case r.IsProgressNotify():
				a.next = max(a.next, r.Header.Revision+1)
			case n > 0:
				a.next = r.Events[n-1].Kv.ModRevision + 1
				if string(r.Events[n-1].Kv.Value) == value {
					return passed, nil
				}
			}
		case <-timeout:
			return watchSilent, nil
		}
	}
}

func (a *application) resume(ctx context.Context) {
	a.events = a.client.Watch(ctx, "quiet", clientv3.WithRev(a.next))
}

// rejectsToken reports whether a member did not know the token with which the watch reconnected. The client logs in
// at any member just before. Whether that one is forced, restored or killed meanwhile is chance, on every server.
func rejectsToken(r clientv3.WatchResponse) bool {
	return r.Err() != nil && strings.Contains(r.Err().Error(), rpctypes.ErrInvalidAuthToken.Error())
}
