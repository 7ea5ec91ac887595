package hostshell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"theseus/internal/shared/shellquote"
)

// loginLine is all that the login shell is given, and means the same to sh, csh and fish. The commands
// follow on standard input, one per line. The tag keeps data from being run after a login script has
// consumed the line before it.
const loginLine = `sh -c 'while read -r run_tag run_line && [ "$run_tag" = run-v1 ]; do eval "$run_line"; done'`

// linePrefix is the tag, and defines a newline for the arguments that contain one.
const linePrefix = `run-v1 : "${run_nl:=$(printf '\n.')}"; `

const (
	// closeTimeout is how long a canceled command is waited for. sshd ends a session only when its command exits.
	closeTimeout = time.Second
	// probeAfter is the idle time after which a session must respond before it is given a command. The
	// host may have restarted, and a command that was sent cannot be repeated.
	probeAfter = time.Second
	// stallTimeout is how long a new session may take to begin its reply before its input is closed. That
	// releases a login script that reads the input or buffers the output.
	stallTimeout = 5 * time.Second
)

var (
	errNotSent    = errors.New("open an ssh session") // so the command has not run
	errLoginShell = errors.New("the login shell did not run the command")
)

// session is a shell on a host that runs one command at a time, in one round trip each.
type session struct {
	*ssh.Session // nil until it is opened
	conn         *connection
	in           io.WriteCloser
	out          io.Reader
	said         Limited   // the login shell's standard error; may be read after Wait
	used         time.Time // when its last command ended
	spent        bool      // its input is closed
}

func (s *session) open() (err error) {
	if s.Session, err = s.conn.client.NewSession(); err != nil {
		return err
	}
	s.Stderr, s.said.Left = &s.said, MaxSaid
	s.in, _ = s.StdinPipe() // both fail only after Start
	s.out, _ = s.StdoutPipe()
	return s.Start(loginLine)
}

// run runs argv, and fills r. The session is closed if it cannot take another command.
func (s *session) run(ctx context.Context, argv []string, stdin io.Reader, r *reply) (err error) {
	if s.Session == nil {
		if err := s.open(); err != nil {
			return fmt.Errorf("%w: %w", errNotSent, err)
		}
	}
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer func() {
		if s.spent = !stop() || s.spent || err != nil; s.spent {
			_ = s.Close()
		}
	}()
	if !s.used.IsZero() && time.Since(s.used) > probeAfter {
		if err := s.exchange("", nil, newReply(io.Discard)); err != nil {
			return fmt.Errorf("%w: %w", errNotSent, err)
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return s.exchange(strings.ReplaceAll(shellquote.Join(argv...), "\n", `'"${run_nl%.}"'`), stdin, r)
}

// inputLine is an input of one line. A session sends it with the command, and can then take further commands.
type inputLine struct {
	io.Reader
	text string
}

func newInputLine(text string) inputLine { return inputLine{strings.NewReader(text + "\n"), text} }

// exchange sends a command and reads its reply. One with input is the session's last.
func (s *session) exchange(command string, stdin io.Reader, r *reply) error {
	line := r.wrap(command + " </dev/null")
	if short, ok := stdin.(inputLine); ok {
		// printf is built into the shell, so no process has the text as an argument.
		line = `printf '%s\n' ` + shellquote.Word(short.text) + " | { " + r.wrap(command) + "; }"
		stdin = nil
	}
	if stdin != nil {
		line = r.wrap(command) + "; exit"
	}
	// For a new session, receive finds out why it has ended.
	if _, err := io.WriteString(s.in, linePrefix+line+"\n"); err != nil && !s.used.IsZero() {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	switch {
	case stdin != nil:
		s.spent = true
		go func() { // ends with stdin or with the session
			_, _ = io.Copy(s.in, stdin) // the command must detect input that ends early
			_ = s.in.Close()
		}()
	case s.conn.stalls.Load():
		s.spent = true
		_ = s.in.Close()
	case s.used.IsZero():
		stall := time.AfterFunc(stallTimeout, func() {
			s.conn.stalls.Store(true)
			_ = s.in.Close()
		})
		err := s.receive(r, func() bool { return r.marks > 0 })
		if s.spent = !stall.Stop(); err != nil {
			return err
		}
	}
	err := s.receive(r, r.complete)
	s.used = time.Now()
	return err
}

func (s *session) receive(r *reply, enough func() bool) error {
	for buffer := make([]byte, 64<<10); !enough(); {
		n, err := s.out.Read(buffer)
		if err != nil {
			return s.endedEarly(r)
		}
		if _, err := r.Write(buffer[:n]); err != nil {
			return err
		}
	}
	return nil
}

func (s *session) endedEarly(r *reply) error {
	err := s.Wait()
	_, exited := errors.AsType[*ssh.ExitError](err)
	if r.marks > 0 || (err != nil && !exited) {
		return errors.New("the connection closed before the command finished")
	}
	return fmt.Errorf("%w, and printed %q: it must be able to start sh, and its login scripts must not read input",
		errLoginShell, gist(r.noise.String()+s.said.String()))
}

// detachable keeps a session that outlives its call from writing to the caller's output.
type detachable struct {
	mu sync.Mutex
	to io.Writer
}

func (d *detachable) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.to.Write(p)
}

func (d *detachable) detach() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.to = io.Discard
}
