package procedures

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"theseus/internal/base/wait"
	"theseus/test/harness/cluster"
)

// unit runs a member as systemd does with Restart=always. The Member supplies its flags, and is never started.
type unit struct {
	*cluster.Member
	logFile string

	cancel context.CancelFunc // nil while it is stopped
	signal syscall.Signal     // what cancel sends
	done   chan struct{}
}

func (u *unit) start(flags []string) error {
	log, err := os.OpenFile(u.logFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	u.cancel = cancel
	u.done = make(chan struct{})
	args := append([]string{"-c", `export SYSTEMD_EXEC_PID=$$; exec "$@"`, "sh", u.Binary.Path}, flags...)
	go func() {
		defer close(u.done)
		defer log.Close()
		for ; ctx.Err() == nil; wait.Pause(ctx, 500*time.Millisecond) {
			cmd := exec.CommandContext(ctx, "sh", args...)
			cmd.Stdout = log
			cmd.Stderr = log
			cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
			cmd.Cancel = func() error { return cmd.Process.Signal(u.signal) }
			cmd.WaitDelay = 15 * time.Second
			_ = cmd.Run() // it is restarted whatever its exit code
		}
	}()
	return nil
}

func (u *unit) stop(signal syscall.Signal) {
	if u.cancel == nil {
		return
	}
	u.signal = signal
	u.cancel()
	<-u.done
	u.cancel = nil
}

func (u *unit) log() string {
	text, _ := os.ReadFile(u.logFile) // there is none before the first start
	return string(text)
}

func (u *unit) logTail() string {
	lines := strings.Split(u.log(), "\n")
	return strings.Join(lines[max(len(lines)-20, 0):], "\n")
}
