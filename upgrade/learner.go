package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/glance"
	"theseus/internal/health"
	"theseus/internal/journal"
	"theseus/internal/vfs"
	"theseus/upgrade/plan"
)

const (
	// learnerName is the note of a learner that a rehearsal has in the running cluster: one
	// line of a journal. It is there from before the learner is added until it is removed.
	learnerName = "learner.jsonl"
	recLearner  = journal.Kind("learner") // text: its peer URL, by which it is known

	learnerAdded = 15 * time.Second // after so long no request to add one is under way any more
	learnerGone  = time.Minute      // for its removal
)

// readLearner returns the note, or the zero record if there is none.
func readLearner(fs vfs.FS, dir string) (record, error) {
	line, err := vfs.ReadFile(fs, filepath.Join(dir, learnerName))
	if errors.Is(err, os.ErrNotExist) {
		return record{}, nil
	}
	var r record
	if err == nil {
		r, err = journal.Decode[plan.Step](bytes.TrimSuffix(line, []byte("\n")))
	}
	if err != nil {
		return record{}, fmt.Errorf("read the record of a rehearsal's learner, %s: %w: remove the learner if 'etcdctl member list' shows one, then delete this file", filepath.Join(dir, learnerName), err)
	}
	return r, nil
}

func writeLearner(fs vfs.FS, dir, peer string) error {
	line, err := journal.Encode(record{V: journal.Format, Seq: 1, Time: time.Now().UTC().Truncate(time.Millisecond), Kind: recLearner, Text: peer})
	if err == nil {
		err = vfs.WriteFileAtomic(fs, filepath.Join(dir, learnerName), line, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the learner before adding it: %w", err)
	}
	return nil
}

// dropLearner removes the learner that the note names from the cluster, and then the note.
// The caller holds the lock of the state directory. It returns the learner's peer URL, "" if
// there was no note.
func dropLearner(ctx context.Context, inv *Inventory) (string, error) {
	note, err := readLearner(vfs.OS, inv.State)
	if err != nil || note.Text == "" {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, learnerGone)
	defer cancel()
	for {
		gone := false
		err = glance.Bounded(ctx, health.AskTimeout, func(ctx context.Context) error {
			c, err := inv.Client()
			if err != nil {
				return err
			}
			defer func() { _ = c.Close() }()
			gone, err = removeLearner(ctx, c, note.Text)
			return err
		})
		// One that is not there may be about to come, if the tool was killed while it asked.
		if err == nil && (gone || time.Since(note.Time) > learnerAdded) {
			break
		}
		if health.Pause(ctx, health.PollEvery) != nil {
			return note.Text, fmt.Errorf("the rehearsal's learner at %s is still in the cluster: %w; it does not vote, and %s removes it", note.Text, cmp.Or(err, ctx.Err()), command("", "rehearse", "--remove-learner"))
		}
	}
	if err := os.Remove(filepath.Join(inv.State, learnerName)); err != nil {
		return note.Text, fmt.Errorf("the learner was removed, but its record could not be deleted: %w", err)
	}
	return note.Text, vfs.OS.SyncDir(inv.State)
}

// removeLearner removes the learner with this peer URL, and tells whether there was one. It
// never removes a voter.
func removeLearner(ctx context.Context, c *clientv3.Client, peer string) (bool, error) {
	r, err := c.MemberList(ctx)
	if err != nil {
		return false, err
	}
	for _, m := range r.Members {
		if !slices.Equal(m.PeerURLs, []string{peer}) {
			continue
		}
		if !m.IsLearner {
			return false, fmt.Errorf("member %x at %s has been promoted to a voter and will not be removed", m.ID, peer)
		}
		_, err := c.MemberRemove(ctx, m.ID)
		return true, unless(rpctypes.ErrMemberNotFound, err)
	}
	return false, nil
}

// tidyLearner removes what a rehearsal that was killed has left in the cluster. While one
// goes on nothing is done.
func (v *verb) tidyLearner(ctx context.Context) error {
	if note, err := readLearner(vfs.OS, v.inv.State); err != nil || note.Text == "" {
		return err
	}
	lock, err := journal.Lock(vfs.OS, v.inv.State)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	peer, err := dropLearner(ctx, v.inv)
	if err == nil && peer != "" && v.Format != "json" {
		_, err = fmt.Fprintf(v.Stdout, "removed     the learner at %s, left in the cluster by a killed rehearsal\n", peer)
	}
	return err
}
