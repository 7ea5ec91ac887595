package procedures

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
)

// action is a step for one of its members.
type action struct {
	*site
	u    *unit
	args []string
}

var verbs = map[string]func(action, context.Context) error{
	"start":   action.start, // [FLAG...], which last until it is stopped
	"stop":    action.stop,
	"kill":    action.kill,
	"leave":   action.leave,   // DURATION: the operator does nothing
	"install": action.install, // etcd@RELEASE|original; a cluster of etcd keeps its release
	"shell":   action.shell,   // COMMAND, in which $D is the data directory and $S the snapshot
	"move":    action.move,    // its data directory, and changes --data-dir
	"save":    action.save,    // a snapshot
	"restore": action.restore, // own|TOOL@RELEASE [FLAG...]
	"rewind":  action.rewind,  // the data of the snapshot is the right data from now on
	"unlist":  action.unlist,  // from --initial-cluster
	"remove":  action.remove,  // at MEMBER
	"add":     action.add,     // at MEMBER [learner]
	"promote": action.promote, // at MEMBER
	"write":   action.write,
	"compact": action.compact, // and defragments
	"serves":  action.serves,  // the right data
	"logs":    action.logs,    // TEXT
}

func (a action) start(context.Context) error {
	return a.u.start(slices.Concat(a.u.Flags(), []string{"--initial-cluster", a.initialCluster()}, a.args))
}

func (a action) stop(context.Context) error {
	a.u.stop(syscall.SIGTERM)
	return nil
}

func (a action) kill(context.Context) error {
	a.u.stop(syscall.SIGKILL)
	return nil
}

func (a action) leave(ctx context.Context) error {
	d, err := time.ParseDuration(a.args[0])
	wait.Pause(ctx, d)
	return err
}

func (a action) install(context.Context) error {
	if program := a.programs[a.args[0]]; a.u.Binary.Ours() {
		a.u.Binary.Path = program[0]
		a.u.Binary.Args = program[1:]
	}
	return nil
}

func (a action) execute(ctx context.Context, words ...string) error {
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = append(os.Environ(), "ETCDCTL_API=3", "D="+a.u.Dir, "S="+a.snapshot)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (a action) shell(ctx context.Context) error {
	return a.execute(ctx, "sh", "-euc", strings.Join(a.args, " "))
}

func (a action) move(context.Context) error {
	old := a.u.Dir
	a.u.Dir = filepath.Join(filepath.Dir(old), "moved-"+filepath.Base(old))
	return os.Rename(old, a.u.Dir)
}

func (a action) save(ctx context.Context) error {
	a.saved = maps.Clone(a.data)
	return operate(ctx, a.u.ClientURL(), func(ctx context.Context, c *clientv3.Client) error {
		stream, err := c.Snapshot(ctx)
		if err != nil {
			return err
		}
		image, err := io.ReadAll(stream)
		return errors.Join(err, stream.Close(), os.WriteFile(a.snapshot, image, 0o600))
	})
}

func (a action) restore(ctx context.Context) error {
	if err := os.RemoveAll(a.u.Dir); err != nil {
		return err
	}
	return a.execute(ctx, slices.Concat(a.programs[a.args[0]], []string{
		"snapshot", "restore", a.snapshot, "--data-dir", a.u.Dir, "--name", a.u.Name,
		"--initial-cluster", a.initialCluster(), "--initial-advertise-peer-urls", a.u.PeerURL(),
	}, a.args[1:])...)
}

func (a action) rewind(context.Context) error {
	a.data = maps.Clone(a.saved)
	return nil
}

func (a action) unlist(context.Context) error {
	a.listed = slices.DeleteFunc(a.listed, func(name string) bool { return name == a.u.Name })
	return nil
}

// change retries a change of the member list. It passes the member's ID, which is 0 if it is not listed.
func (a action) change(ctx context.Context, call func(context.Context, *clientv3.Client, uint64) error) error {
	return operate(ctx, a.units[a.args[1]].ClientURL(), func(ctx context.Context, c *clientv3.Client) error {
		list, err := c.MemberList(ctx)
		if err != nil {
			return err
		}
		for _, m := range list.Members {
			if slices.Contains(m.PeerURLs, a.u.PeerURL()) {
				return call(ctx, c, m.ID)
			}
		}
		return call(ctx, c, 0)
	})
}

func (a action) remove(ctx context.Context) error {
	return errors.Join(a.unlist(ctx), a.change(ctx, func(ctx context.Context, c *clientv3.Client, id uint64) (err error) {
		if id != 0 {
			_, err = c.MemberRemove(ctx, id)
		}
		return err
	}))
}

func (a action) add(ctx context.Context) error {
	a.listed = append(a.listed, a.u.Name)
	return a.change(ctx, func(ctx context.Context, c *clientv3.Client, id uint64) (err error) {
		add := c.MemberAdd
		if slices.Contains(a.args, "learner") {
			add = c.MemberAddAsLearner
		}
		if id == 0 {
			_, err = add(ctx, []string{a.u.PeerURL()})
		}
		return err
	})
}

func (a action) promote(ctx context.Context) error {
	return a.change(ctx, func(ctx context.Context, c *clientv3.Client, id uint64) error {
		if _, err := c.MemberPromote(ctx, id); !errors.Is(err, rpctypes.ErrMemberNotLearner) {
			return err
		}
		return nil
	})
}

func (a action) write(ctx context.Context) error {
	a.writes++
	key := fmt.Sprint("data/", a.writes)
	return operate(ctx, a.u.ClientURL(), func(ctx context.Context, c *clientv3.Client) error {
		put, err := c.Put(ctx, key, "v")
		if err == nil {
			a.data[key] = put.Header.Revision
		}
		return err
	})
}

func (a action) compact(ctx context.Context) error {
	revision := slices.Max(slices.Collect(maps.Values(a.data)))
	return operate(ctx, a.u.ClientURL(), func(ctx context.Context, c *clientv3.Client) error {
		_, err := c.Compact(ctx, revision, clientv3.WithCompactPhysical())
		if err == nil || errors.Is(err, rpctypes.ErrCompacted) {
			_, err = c.Defragment(ctx, a.u.ClientURL())
		}
		return err
	})
}

// serves compares revisions, which show an entry that was applied twice. Wrong data gets no second try.
func (a action) serves(ctx context.Context) error {
	got := map[string]int64{}
	err := operate(ctx, a.u.ClientURL(), func(ctx context.Context, c *clientv3.Client) error {
		r, err := c.Get(ctx, "data/", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		for _, kv := range r.Kvs {
			got[string(kv.Key)] = kv.ModRevision
		}
		return nil
	})
	if err == nil && !maps.Equal(got, a.data) {
		return fmt.Errorf("it serves %v, want %v", got, a.data)
	}
	return err
}

func (a action) logs(ctx context.Context) error {
	return retry(ctx, func(context.Context) error {
		if !strings.Contains(a.u.log(), strings.Join(a.args, " ")) {
			return errors.New("that is not in its log")
		}
		return nil
	})
}
