package hostshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"theseus/internal/shellquote"
)

// closeTimeout is how long a canceled command is waited for. sshd ends a session only when its command exits.
const closeTimeout = time.Second

// connection is shared by the commands that run on one host at the same time. After a failure it is
// retired: it gets no new commands, and is closed when its last one ends.
type connection struct {
	client   *ssh.Client
	commands int // guarded by Shell.mu
}

func (s *Shell) runThere(ctx context.Context, argv []string, stdin io.Reader, out, said io.Writer) (int, error) {
	c, session, err := s.session(ctx)
	if err != nil {
		return 0, err
	}
	defer s.release(c)
	defer func() { _ = session.Close() }()
	stdout, stderr := &detachable{to: out}, &detachable{to: said}
	defer stdout.detach()
	defer stderr.detach()
	session.Stdin, session.Stdout, session.Stderr = stdin, stdout, stderr
	ended := make(chan error, 1)
	go func() { ended <- session.Run(shellquote.Join(argv...)) }()
	select {
	case err = <-ended:
	case <-ctx.Done():
		_ = session.Close()
		select {
		case <-ended: //nolint:errcheck // the cause of ctx is the error
		case <-time.After(closeTimeout):
			s.retire(c) // it may hang
		}
		return 0, context.Cause(ctx)
	}
	if exit, ok := errors.AsType[*ssh.ExitError](err); ok {
		if exit.Signal() != "" {
			return 0, fmt.Errorf("it was terminated by SIG%s", exit.Signal())
		}
		return exit.ExitStatus(), nil
	}
	if err != nil {
		s.retire(c)
		return 0, fmt.Errorf("the connection closed before the command finished: %w", err)
	}
	return 0, nil
}

// session opens a session, on a new connection if there is none or the current one refuses.
// Nothing has run yet when this fails. Otherwise the caller must release the connection.
func (s *Shell) session(ctx context.Context) (*connection, *ssh.Session, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.current; c != nil {
		if session, err := c.client.NewSession(); err == nil {
			c.commands++
			return c, session, nil
		}
		if s.current = nil; c.commands == 0 {
			_ = c.client.Close()
		}
	}
	client, err := DialSSH(ctx, s.login)
	if err != nil {
		return nil, nil, err
	}
	session, err := client.NewSession()
	if err != nil {
		_ = client.Close()
		return nil, nil, fmt.Errorf("open an ssh session: %w", err)
	}
	s.current = &connection{client: client, commands: 1}
	return s.current, session, nil
}

// retire makes the next command use another connection than c, which the caller has yet to release.
func (s *Shell) retire(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current == c {
		s.current = nil
	}
}

func (s *Shell) release(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.commands--; c.commands == 0 && s.current != c {
		_ = c.client.Close()
	}
}

// Close ends the current connection. A retired one ends with its last command.
func (s *Shell) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.current != nil {
		_ = s.current.client.Close()
		s.current = nil
	}
	return nil
}

// detachable keeps a session that outlives its call from writing to the caller's output.
type detachable struct {
	mu sync.Mutex
	to io.Writer // nil discards
}

func (d *detachable) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.to == nil {
		return len(p), nil
	}
	return d.to.Write(p)
}

func (d *detachable) detach() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.to = nil
}
