package hostshell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

// link keeps an SSH connection to a host, and replaces it after a failure.
type link struct {
	login Login
	sudo  atomic.Pointer[string] // the password that sudo accepts; "" if it needs none, nil if that is unknown

	mu      sync.Mutex    // guards what follows; never held during I/O
	current *connection   // nil if the next command has to log in
	attempt *loginAttempt // nil unless a login is under way
}

// connection is shared by the commands on one host. After a failure it is retired: it gets no new
// commands, and is closed when its last one ends.
type connection struct {
	client *ssh.Client
	stalls atomic.Bool // see stallTimeout
	users  int         // guarded by link.mu
	idle   []*session  // guarded by link.mu
}

// loginAttempt gives the result of one login to all commands that wait for it. It outlasts them, or commands with
// short time limits would never get through a slow login.
type loginAttempt struct {
	cancel context.CancelFunc
	done   chan struct{}
	first  *session // the new connection's
	err    error
}

// run runs argv. It takes a new connection if an old one fails before the command is sent.
func (l *link) run(ctx context.Context, argv []string, stdin io.Reader, out io.Writer) (int, string, error) {
	if strings.Contains(strings.Join(argv, ""), "\x00") {
		return 0, "", errors.New("an argument contains a NUL byte")
	}
	stdout := &detachable{to: out}
	defer stdout.detach()
	for {
		s, fresh, err := l.acquire(ctx)
		if err != nil {
			return 0, "", err
		}
		r := newReply(stdout)
		if err = l.supervise(ctx, s, func() error { return s.run(ctx, argv, stdin, r) }); err == nil {
			return r.result()
		}
		if fresh || !errors.Is(err, errNotSent) {
			return 0, "", err
		}
	}
}

// supervise waits for run, but not for long once ctx has ended, and then releases s and its connection.
func (l *link) supervise(ctx context.Context, s *session, run func() error) (err error) {
	defer l.release(s.conn)
	ended := make(chan error, 1)
	go func() { ended <- run() }()
	select {
	case err = <-ended:
	case <-ctx.Done():
		select {
		case <-ended: //nolint:errcheck // the cause of ctx is the error
		case <-time.After(closeTimeout):
			l.retire(s.conn) // it may hang
		}
		return context.Cause(ctx)
	}
	if err != nil {
		l.retire(s.conn)
		return cmp.Or(context.Cause(ctx), err)
	}
	l.keep(s)
	return nil
}

// DialUnix connects to a socket on a host that is reached by SSH. It does not use sudo.
func (s *Shell) DialUnix(ctx context.Context, socket string) (net.Conn, error) {
	return s.link.dial(ctx, "unix", socket)
}

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	for {
		unused, fresh, err := l.acquire(ctx)
		if err != nil {
			return nil, err
		}
		c := unused.conn
		l.keep(unused)
		conn, err := c.client.DialContext(ctx, network, address)
		if err == nil {
			return &tunnel{conn, sync.OnceFunc(func() { l.release(c) })}, nil
		}
		_, refused := errors.AsType[*ssh.OpenChannelError](err)
		// Requests to members give up all the time, and the keepalive finds a connection that hangs.
		if gaveUp := network == "tcp" && ctx.Err() != nil; !refused && !gaveUp {
			l.retire(c)
		}
		if l.release(c); refused || fresh {
			return nil, err
		}
	}
}

// tunnel keeps what it goes through open until it is closed: an SSH connection, or a master.
type tunnel struct {
	net.Conn
	release func()
}

func (t *tunnel) Close() error {
	defer t.release()
	return t.Conn.Close()
}

// acquire returns a session, and whether it has logged in for it. The caller must release its connection.
func (l *link) acquire(ctx context.Context) (s *session, fresh bool, err error) {
	var first *session // of the login that this call has waited for
	for ctx.Err() == nil {
		l.mu.Lock()
		c, attempt := l.current, l.attempt
		if c != nil {
			defer l.mu.Unlock()
			c.users++
			if s = (&session{conn: c}); len(c.idle) > 0 {
				s, c.idle = c.idle[len(c.idle)-1], c.idle[:len(c.idle)-1]
			}
			return s, s == first, nil
		}
		if attempt == nil {
			attempt = l.startLogin()
		}
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return nil, false, fmt.Errorf("log in to %s: %w", l.login.SSH, context.Cause(ctx))
		case <-attempt.done:
		}
		if attempt.err != nil {
			return nil, false, attempt.err
		}
		first = attempt.first
	}
	return nil, false, context.Cause(ctx)
}

// startLogin sets l.attempt. The caller holds l.mu.
func (l *link) startLogin() *loginAttempt {
	ctx, cancel := context.WithCancel(context.Background())
	attempt := &loginAttempt{cancel: cancel, done: make(chan struct{})}
	l.attempt = attempt
	go func() { // close waits for it
		defer cancel()
		attempt.first, attempt.err = l.logIn(ctx)
		l.mu.Lock()
		defer l.mu.Unlock()
		if attempt.err == nil {
			l.current = attempt.first.conn
			l.current.idle = []*session{attempt.first}
		}
		l.attempt = nil
		close(attempt.done)
	}()
	return attempt
}

// logIn opens the first session before others can, because sshd may allow only one.
func (l *link) logIn(ctx context.Context) (*session, error) {
	client, err := DialSSH(ctx, l.login)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, sshLogin)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = client.Close() })
	defer stop()
	s := &session{conn: &connection{client: client}}
	if s.open() != nil {
		s.Session = nil // a command tries again and reports the error; a tunnel needs no session
	}
	return s, nil
}

// keep saves s for the next command, if it can take one.
func (l *link) keep(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.Session != nil && !s.spent {
		s.conn.idle = append(s.conn.idle, s)
	}
}

// retire makes the next command use another connection than c, which the caller has yet to release.
func (l *link) retire(c *connection) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == c {
		l.current = nil
	}
}

func (l *link) release(c *connection) {
	l.mu.Lock()
	c.users--
	last := c.users == 0 && l.current != c
	l.mu.Unlock()
	if last {
		_ = c.client.Close()
	}
}

// close ends a login and the current connection. A retired one ends with its last command.
func (l *link) close() {
	l.mu.Lock()
	attempt := l.attempt
	l.mu.Unlock()
	if attempt != nil {
		attempt.cancel()
		<-attempt.done
	}
	l.mu.Lock()
	c := l.current
	l.current = nil
	l.mu.Unlock()
	if c != nil {
		_ = c.client.Close()
	}
}
