package hostshell

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Reasons why sudo did not run a command.
var (
	ErrSudoPassword = errors.New("sudo needs a password")
	ErrSudoRejected = errors.New("sudo rejected the password")
	ErrSudoTerminal = errors.New("sudo runs only on a terminal (requiretty)")
	ErrSudoDenied   = errors.New("this login cannot use sudo")
)

// sudoTimeout bounds one trial of sudo, which may wait for a directory server.
const sudoTimeout = 30 * time.Second

var (
	sudoPrefix = []string{"sudo", "-n", "--"}
	// With -k, sudo reads the password every time, and leaves no cached credentials on the host.
	sudoPasswordPrefix = []string{"sudo", "-S", "-k", "-p", "", "--"}
)

// UseSudo makes every further command run through sudo, with a password if sudo needs one.
func (s *Shell) UseSudo() { s.Prefix = sudoPrefix }

func (s *Shell) usesSudo() bool { return slices.Equal(s.Prefix, sudoPrefix) }

// TrySudo returns nil if sudo works without a password, or with one that this host has accepted. It never asks.
func (s *Shell) TrySudo(ctx context.Context) error {
	if s.link.sudo.Load() != nil {
		return nil
	}
	return s.probeSudo(ctx, "")
}

// UnlockSudo is [Shell.TrySudo], but obtains a password if sudo needs one. Commands do that by themselves. Call it
// first if they have a time limit, which would include the time that the operator takes to type.
func (s *Shell) UnlockSudo(ctx context.Context) error {
	if err := s.TrySudo(ctx); !errors.Is(err, ErrSudoPassword) {
		return err
	}
	host := cmp.Or(s.link.login.SSH, "this machine")
	return passwords.Load().find(ctx, host, func(password string) error { return s.probeSudo(ctx, password) })
}

// runSudo is execute through sudo.
func (s *Shell) runSudo(ctx context.Context, argv []string, stdin io.Reader, out io.Writer) (int, string, error) {
	if stdin != nil { // it cannot be sent twice
		if err := s.UnlockSudo(ctx); err != nil {
			return 0, "", err
		}
	}
	code, said, err := s.sudoOnce(ctx, argv, stdin, out)
	if !errors.As(err, new(*prefixError)) {
		return code, said, err
	}
	s.link.sudo.Store(nil) // cached credentials expire, and passwords change
	if stdin != nil {
		return 0, "", err
	}
	if err := s.UnlockSudo(ctx); err != nil {
		return 0, "", err
	}
	return s.sudoOnce(ctx, argv, nil, out)
}

func (s *Shell) sudoOnce(ctx context.Context, argv []string, stdin io.Reader, out io.Writer) (int, string, error) {
	password := s.link.sudo.Load()
	if password == nil || *password == "" {
		return s.prefixed(ctx, sudoPrefix, argv, stdin, out)
	}
	// If its rules have changed, sudo leaves the password unread. The command must not get it as input.
	skip := "exec </dev/null"
	var input io.Reader = newInputLine(*password)
	if stdin != nil {
		mark := rand.Text()
		skip = `while read -r line; do case $line in ` + mark + `) break; esac; done; unset line`
		input = io.MultiReader(input, newInputLine(mark), stdin)
	}
	prefix := slices.Concat(sudoPasswordPrefix, []string{"sh", "-c", skip + `; exec "$@"`, "sh"})
	return s.prefixed(ctx, prefix, argv, input, out)
}

// probeSudo tries a password, or none if it is empty, and keeps it for the host's commands if it works.
func (s *Shell) probeSudo(ctx context.Context, password string) error {
	ctx, cancel := context.WithTimeoutCause(ctx, sudoTimeout, fmt.Errorf("sudo did not respond within %v", sudoTimeout))
	defer cancel()
	prefix := sudoPrefix
	var input io.Reader
	if password != "" {
		prefix = sudoPasswordPrefix
		input = newInputLine(password)
	}
	inEnglish := []string{"sh", "-c", `export LC_ALL=C; exec "$@"`, "sh"}
	_, _, err := s.prefixed(ctx, slices.Concat(inEnglish, prefix), []string{"sh", "-c", ":"}, input, io.Discard)
	if refusal, ok := errors.AsType[*prefixError](err); ok {
		return sudoRefusal(refusal.said)
	}
	if err == nil {
		s.link.sudo.Store(&password)
	}
	return err
}

// sudoRefusal classifies the message of sudo or sudo-rs, which exit with 1 for every failure.
func sudoRefusal(said string) error {
	has := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(said, text) })
	}
	switch {
	case has("must have a tty"):
		return fmt.Errorf("%w: add `Defaults:USER !requiretty` for this user with visudo, or log in as root",
			ErrSudoTerminal)
	case has("try again", "incorrect password", "Authentication failed"):
		return ErrSudoRejected
	case has("password is required", "authentication is required"):
		return ErrSudoPassword
	}
	return fmt.Errorf("%w (%s): log in as root, or as a user whom sudo allows to run sh", ErrSudoDenied, gist(said))
}
