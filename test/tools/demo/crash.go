package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"theseus/internal/base/wait"
	"theseus/internal/etcd/facts"
	"theseus/internal/ops/observe/probe"
)

// crashAfter is how long the faulty release runs.
const crashAfter = 6 * time.Second

// crash runs an upgrade whose first new release dies, and checks that the old one is put back.
func (d *demo) crash(ctx context.Context, upgrade []string) error {
	members, err := probe.Dial(d.inv)
	if err != nil {
		return err
	}
	defer members.Close()
	killing, stop := context.WithCancel(ctx)
	var killers sync.WaitGroup
	for name := range d.hosts {
		killers.Go(func() { d.killNewRelease(killing, members, name) })
	}
	say := fmt.Sprintf("Upgrade to etcd 3.7. The first release on the way crashes: the demo kills it after %s.", crashAfter)
	out, err := d.command(ctx, say, upgrade)
	stop()
	killers.Wait()
	if !errors.As(err, new(*exec.ExitError)) || !strings.Contains(out, " has crashed: ") {
		fmt.Print(out)
		return errors.Join(errors.New("the upgrade has not reported the crash"), err)
	}
	for line := range strings.Lines(out) {
		if head, _, _ := strings.Cut(line, " "); head == "why:" || head == "undone:" || head == "now:" {
			fmt.Print(line)
		}
	}
	for name := range d.hosts {
		if v := members.Look(ctx, name); !facts.Fine(v) || isNew(v) {
			return fmt.Errorf("%s does not serve with etcd 3.4 again: this is a bug", name)
		}
	}
	return nil
}

func isNew(v facts.Member) bool { return v.Err == "" && v.Server.MinorString() != "3.4" }

// killNewRelease kills a member once it has run another release than 3.4 for a while.
func (d *demo) killNewRelease(ctx context.Context, members *probe.Client, name string) {
	for range wait.Every(ctx, 200*time.Millisecond, nil) {
		if !isNew(members.Look(ctx, name)) {
			continue
		}
		st, err := d.hosts[name].Inspect(ctx)
		if wait.Pause(ctx, crashAfter); err == nil && st.PID != 0 && ctx.Err() == nil {
			_ = syscall.Kill(st.PID, syscall.SIGKILL) // the caller fails if no crash is reported
		}
	}
}
