package hostshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/crypto/ssh"
)

// firstLoginWait is how long [PrepareForwards] waits. A host that is down must not hold up a command for longer.
const firstLoginWait = 5 * time.Second

// ErrForwardFailed marks a failure of SSH itself, which says nothing about the address that was dialed.
var ErrForwardFailed = errors.New("connect through SSH")

// Forward opens TCP connections from a host. Its SSH connection may last until the process ends.
type Forward struct {
	link     *link
	prepared sync.Once
}

var forwards = struct {
	sync.Mutex
	all map[Login]*Forward
}{all: map[Login]*Forward{}}

// ForwardVia returns this process's Forward for a host.
func ForwardVia(login Login) *Forward {
	forwards.Lock()
	defer forwards.Unlock()
	if forwards.all[login] == nil {
		forwards.all[login] = &Forward{link: linkTo(login)}
	}
	return forwards.all[login]
}

// PrepareForwards logs in to hosts, so that the first requests do not spend their time limits on that.
func PrepareForwards(logins iter.Seq[Login]) {
	var all sync.WaitGroup
	for login := range logins {
		all.Go(ForwardVia(login).prepare)
	}
	all.Wait()
}

func (f *Forward) prepare() {
	f.prepared.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), firstLoginWait)
		defer cancel()
		_ = f.logIn(ctx) // Dial tries again, and reports the error
	})
}

// logIn lets a login outlast ctx, because it may take longer than any one request waits.
func (f *Forward) logIn(ctx context.Context) error {
	done := make(chan error, 1)
	go func() { // DialSSH bounds it
		s, _, err := f.link.acquire(context.WithoutCancel(ctx))
		if err == nil {
			conn := s.conn
			f.link.keep(s)
			f.link.release(conn)
		}
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("log in to %s: %w", f.link.login.SSH, context.Cause(ctx))
	}
}

// Dial connects to HOST:PORT as the host would.
func (f *Forward) Dial(ctx context.Context, address string) (net.Conn, error) {
	if err := f.logIn(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrForwardFailed, err)
	}
	conn, err := f.link.dial(ctx, "tcp", address)
	if refused, ok := errors.AsType[*ssh.OpenChannelError](err); ok && refused.Reason == ssh.ConnectionFailed {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: failureCause(refused.Message, syscall.EHOSTUNREACH)}
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrForwardFailed, err)
	}
	return withDeadlines(conn), nil
}

// withDeadlines puts a pipe before an SSH channel, which supports no deadlines.
func withDeadlines(channel net.Conn) net.Conn {
	near, far := net.Pipe()
	relay := func(to, from net.Conn) { // ends when either side is closed
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go relay(far, channel)
	go relay(channel, far)
	return pipe{near}
}

// pipe reports that its own end was closed as a socket does, so that a timeout is not taken for a rejection.
type pipe struct{ net.Conn }

func (p pipe) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}
