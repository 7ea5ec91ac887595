package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/backend"
	"theseus/internal/authstate"
	"theseus/internal/ops/backupsource"
	"theseus/internal/ops/remote"
	v2client "theseus/internal/v2/client"
	"theseus/internal/wait"
	"theseus/segment"
	"theseus/version"
)

// etcd returns password hashes only inside a snapshot. So the watcher polls its auth revision,
// and after a change downloads a snapshot and keeps only the users and roles.
const (
	pollLags      = 30 // the interval between polls, in multiples of RunOptions.Lag
	pollsPerRound = 10 // before the watcher looks for a Theseus member again
	downloadRest  = 20 // after a download, the watcher rests this many times as long as it took
)

// poll follows the users and roles of an etcd member for one round.
func (w *authWatcher) poll(ctx context.Context, endpoint string) error {
	cli, err := w.o.Connect(endpoint)
	if err != nil {
		return err
	}
	defer func() { _ = cli.Close() }()
	for i := 0; i < pollsPerRound && err == nil && ctx.Err() == nil; i++ {
		wait.Pause(ctx, time.Until(w.nextPoll))
		w.nextPoll = time.Now().Add(pollLags * w.o.Lag)
		if full := w.full.Load(); full != nil { // until then there is nothing to restore onto
			err = w.pollOnce(ctx, cli, endpoint, full)
		}
		if errors.Is(err, errNoAuthStatus) {
			w.say(err.Error())
			err = nil
		}
	}
	return err
}

var errNoAuthStatus = errors.New("users and roles are archived only with full backups: archiving their changes needs a Theseus member, or etcd at cluster version 3.5 or later")

func (w *authWatcher) pollOnce(ctx context.Context, cli *clientv3.Client, endpoint string, full *Manifest) error {
	asked := time.Now()
	now, err := w.authStatus(ctx, cli, endpoint)
	if err != nil {
		return err
	}
	archived := full.Auth
	if w.last != nil && full.precedes(w.last) {
		archived = &authstate.Version{Revision: w.last.Revision, Enabled: w.last.Enabled}
	}
	if archived != nil && *archived == now {
		w.confirmed = asked
		w.recovered()
		return nil
	}
	sample, err := download(ctx, cli, full.Size)
	w.nextPoll = latest(w.nextPoll, time.Now().Add(downloadRest*time.Since(asked)))
	if err != nil {
		return err
	}
	return w.add(sample, segment.AuthMark{Baseline: archived == nil}, true)
}

// authStatus returns the version of the users and roles. In etcd the request is a log entry,
// which crashes most members older than 3.5, so it is sent only if the cluster has none.
func (w *authWatcher) authStatus(ctx context.Context, cli *clientv3.Client, endpoint string) (authstate.Version, error) {
	if w.o.V2.HTTP == nil {
		return authstate.Version{}, errNoAuthStatus
	}
	ctx, cancel := remote.WithLimit(ctx, askTimeout)
	defer cancel()
	member := v2client.Client{Endpoint: backupsource.URL(endpoint), HTTP: w.o.V2.HTTP}
	reply, err := member.Do(ctx, v2client.Request{Method: http.MethodGet, Path: "/version"})
	if err != nil {
		return authstate.Version{}, fmt.Errorf("read the cluster version: %w", err)
	}
	var versions struct{ Etcdcluster string }
	_ = json.Unmarshal(reply.Body, &versions) // an unknown version counts as too old
	if v, err := version.Parse(versions.Etcdcluster); err != nil || v.Less(version.V3_5) {
		return authstate.Version{}, errNoAuthStatus
	}
	st, err := cli.AuthStatus(ctx)
	if err != nil {
		return authstate.Version{}, remote.Explain(ctx, err)
	}
	return authstate.Version{Revision: st.AuthRevision, Enabled: st.Enabled}, nil
}

// download reads the users and roles from a new snapshot of about size bytes.
func download(ctx context.Context, cli *clientv3.Client, size int64) (_ *authstate.Sample, err error) {
	if err := room(os.TempDir(), size); err != nil {
		return nil, err
	}
	f, err := os.CreateTemp("", "theseus-backup-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	t := taking{o: Options{Source: cli, Progress: func(Progress) {}}}
	if err := t.stream(ctx, f); err != nil {
		return nil, fmt.Errorf("download a snapshot: %w", err)
	}
	b, err := backend.Open(backend.Options{Path: f.Name(), ReadOnly: true, Streaming: true})
	if err != nil {
		return nil, err
	}
	state, err := readAuth(b)
	if err = errors.Join(err, b.Close()); err != nil {
		return nil, err
	}
	ctx, cancel := remote.WithLimit(ctx, askTimeout)
	defer cancel()
	r, err := cli.Get(ctx, "\x00", clientv3.WithCountOnly())
	if err != nil {
		return nil, remote.Explain(ctx, err)
	}
	return &authstate.Sample{ClusterID: ID(r.Header.ClusterId), KeyRevision: r.Header.Revision, State: *state}, nil
}

func readAuth(b *backend.Backend) (state *authstate.State, err error) {
	err = b.View(func(v *backend.View) (err error) {
		state, err = authstate.Read(v)
		return err
	})
	return state, err
}
