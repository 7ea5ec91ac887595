package swap

import (
	"context"
	"errors"
	"path"

	"theseus/internal/ops/host/hostdata"
	"theseus/internal/ops/observe/survey"
	"theseus/internal/ops/run/control"
)

// Swap is one attempt to replace the data of a cluster's members.
type Swap struct {
	Control control.Members
	Label   string // of the attempt's directories on the hosts

	// The other fields are needed only to put the old data back.

	// Members are those of the new cluster, and Learners are those of them that have no vote.
	Members, Learners []string
	// Begun are the members for which [Swap.Activate] may have been called.
	Begun []string
	// Installed has what [Swap.Activate] has returned, if the caller has kept it. It spares a copy of the data.
	Installed map[string]hostdata.Fingerprint
}

// State is a member's host, and how far the swap has come there. DataErr covers both.
type State struct {
	survey.Host
	hostdata.Progress
}

// RunsElsewhere reports whether a member's process has another data directory than its definition.
func RunsElsewhere(h survey.Host) bool {
	return h.Running && h.State.DataDir != "" && path.Clean(h.State.DataDir) != h.Settings.DataDir
}

// Look reads the state of a member.
func (w Swap) Look(ctx context.Context, name string) State {
	return w.WithProgress(ctx, w.Control.Hosts.One(ctx, survey.Data, name))
}

// WithProgress completes the state of a member whose host has been read to the depth [survey.Data].
func (w Swap) WithProgress(ctx context.Context, h survey.Host) State {
	s := State{Host: h}
	if s.DataErr == nil {
		s.DataErr = w.Control.Hosts.WithData(ctx, h.Name, func(dir hostdata.Dir) (err error) {
			s.Progress, err = dir.Progress(ctx, w.Label)
			return err
		})
	}
	return s
}

// Activated is the result of [Swap.Activate].
type Activated struct {
	Aside     string               // the directory that has the old data
	Installed hostdata.Fingerprint // of the new data before its first start; "" if an earlier call has installed it
}

// Activate stops a member and gives it the staged data, if its files still have the fingerprint examined. If they do
// not, as after a restart without a quorum, it calls reexamine, which returns the present fingerprint or refuses.
func (w Swap) Activate(
	ctx context.Context, name string, examined hostdata.Fingerprint,
	reexamine func(ctx context.Context, name string) (hostdata.Fingerprint, error),
) (a Activated, err error) {
	err = w.Control.Hosts.WithData(ctx, name, func(dir hostdata.Dir) error {
		a.Aside = dir.AsidePath(w.Label)
		state, err := dir.Progress(ctx, w.Label)
		if err != nil || state.Activated {
			return err
		}
		if _, err := w.Control.Stop(ctx, name); err != nil {
			return err
		}
		if err = dir.Activate(ctx, w.Label, examined); errors.Is(err, hostdata.ErrChanged) {
			if examined, err = reexamine(ctx, name); err == nil {
				err = dir.Activate(ctx, w.Label, examined)
			}
		}
		if err != nil {
			return err
		}
		usage, err := dir.Usage(ctx)
		a.Installed = usage.Fingerprint
		return err
	})
	return a, err
}

// Discard removes the uploads with the given labels, except where a swap has begun and still needs one.
func (w Swap) Discard(ctx context.Context, members []string, labels ...string) error {
	return control.Each(members, func(name string) error {
		ctx, cancel := w.Control.Hosts.Patiently(ctx, name)
		defer cancel()
		return w.Control.Hosts.WithData(ctx, name, func(dir hostdata.Dir) error {
			for _, label := range labels {
				progress, err := dir.Progress(ctx, label)
				if err == nil && !progress.Begun {
					err = dir.Discard(ctx, label)
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
	})
}
