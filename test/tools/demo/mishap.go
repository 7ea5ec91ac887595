package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"theseus/internal/base/wait"
	"theseus/internal/ops/backup"
	"theseus/test/harness/archivetest"
)

// settings is the prefix that somebody deletes.
const settings = "/settings/"

// record has every change backed up from now on, whatever becomes of the members.
func (d *demo) record() error {
	said, err := os.Create(filepath.Join(d.dir, "backup.log"))
	if err != nil {
		return err
	}
	defer said.Close() //nolint:errcheck // the program has its own
	var endpoints []string
	for _, m := range d.inv.Members {
		endpoints = append(endpoints, m.Endpoint)
	}
	d.endpoints = strings.Join(endpoints, ",")
	cmd := exec.Command(theseus, append([]string{"backup", "run", "--archive", d.changes(), "--cluster", d.token()}, d.clientFlags()...)...)
	cmd.Stdout, cmd.Stderr = said, said
	if err := cmd.Start(); err != nil {
		return err
	}
	d.beside = append(d.beside, cmd)
	return nil
}

// changes is the archive.
func (d *demo) changes() string { return filepath.Join(d.dir, "changes") }

// mishap deletes a prefix, and has it brought back out of the changes.
func (d *demo) mishap(ctx context.Context) error {
	cli, err := d.inv.Client()
	if err != nil {
		return err
	}
	defer cli.Close() //nolint:errcheck // nothing is lost with it
	for _, key := range []string{"colour", "language", "zone"} {
		if _, err := cli.Put(ctx, settings+key, "an important setting"); err != nil {
			return err
		}
	}
	gone, err := cli.Delete(ctx, settings, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	revision := gone.Header.Revision
	if err := d.recorded(ctx, revision); err != nil {
		return err
	}
	say := "Someone deleted " + settings + ". Bring it back from the continuous backup."
	undelete := []string{"backup", "undelete", "-f", "upgrade.yaml", "--archive", d.changes(),
		"--prefix", settings, "--revision", fmt.Sprint(revision - 1)}
	if err := d.step(ctx, say, undelete, "restored "); err != nil {
		return err
	}
	back, err := cli.Get(ctx, settings, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err == nil && back.Count != 3 {
		err = fmt.Errorf("%d of 3 settings were restored: this is a bug", back.Count)
	}
	return err
}

// recorded waits until a revision is in the archive, which takes a second.
func (d *demo) recorded(ctx context.Context, revision int64) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		_, _, err := archivetest.Get(ctx, "dir:"+d.changes(), "", []byte(settings), backup.Point{Revision: revision})
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			said, _ := os.ReadFile(filepath.Join(d.dir, "backup.log"))
			return fmt.Errorf("the change is not in the archive: %w\n%s", err, said)
		}
		wait.Pause(ctx, 200*time.Millisecond)
	}
}

// endBeside ends what runs beside the cluster.
func (d *demo) endBeside() error {
	var errs []error
	for _, cmd := range d.beside {
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			errs = append(errs, err)
			continue
		}
		errs = append(errs, cmd.Wait())
	}
	return errors.Join(errs...)
}
