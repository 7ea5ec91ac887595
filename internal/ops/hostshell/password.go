package hostshell

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	"theseus/internal/shared/textfile"
)

// SudoPasswordVariable names a file or a pipe with the password for sudo. The password itself is in no variable,
// because ssh and the members that a command starts would inherit it.
const SudoPasswordVariable = "THESEUS_SUDO_PASSWORD_FILE"

// maxPrompts is how often the operator is asked for one host, as by sudo itself.
const maxPrompts = 3

// Prompt shows a question, and reads a password. It returns "" if there is no terminal or no answer.
type Prompt func(question string) string

// passwords belongs to the running command.
var passwords atomic.Pointer[keyring]

func init() { AskWith(nil) }

// AskWith forgets the sudo passwords, and sets how to ask for one. With nil, nobody is asked.
func AskWith(prompt Prompt) {
	passwords.Store(&keyring{turn: make(chan struct{}, 1), prompt: prompt, refused: map[string]error{}})
}

// keyring keeps a sudo password in memory. Hosts take turns, so that there is one question at a time, and a
// mistyped password reaches only one of them.
type keyring struct {
	turn     chan struct{}    // holding its slot guards what follows
	prompt   Prompt           // nil once the operator has given up
	password string           // from the file, or the last one that was typed and accepted
	refused  map[string]error // by host; another attempt there could lock the account
}

// find calls try until host accepts a password.
func (k *keyring) find(ctx context.Context, host string, try func(password string) error) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return fmt.Errorf("wait for the sudo password: %w", context.Cause(ctx))
	}
	err := k.refused[host]
	if err != nil {
		return err
	}
	if file := os.Getenv(SudoPasswordVariable); file != "" {
		err = k.fromFile(file, try)
	} else {
		err = k.fromOperator(host, try)
	}
	if errors.Is(err, ErrSudoRejected) || errors.Is(err, ErrSudoDenied) {
		k.refused[host] = err
	}
	return err
}

func (k *keyring) fromFile(file string, try func(string) error) error {
	if k.password == "" { // a pipe can be read only once
		all, err := textfile.Passwords(file)
		if err != nil {
			// The cause is not wrapped: callers would take it for a missing file on the host.
			return fmt.Errorf("%w: %s: correct %s", ErrSudoPassword, err.Error(), SudoPasswordVariable)
		}
		if all[0] == "" || strings.ContainsAny(all[0], "\r\n\x00") {
			return fmt.Errorf("%w: put it in %s as the only line", ErrSudoPassword, file)
		}
		k.password = all[0]
	}
	err := try(k.password)
	if errors.Is(err, ErrSudoRejected) {
		return fmt.Errorf("%w in %s: correct it, or unset %s to be asked", err, file, SudoPasswordVariable)
	}
	return err
}

func (k *keyring) fromOperator(host string, try func(string) error) error {
	err := ErrSudoPassword
	if k.password != "" {
		if err = try(k.password); !errors.Is(err, ErrSudoRejected) {
			return err
		}
	}
	question := "Password for sudo on " + host + ": "
	for n := 0; n < maxPrompts && k.prompt != nil; n++ {
		typed := k.prompt(question)
		if typed == "" {
			break
		}
		if err = try(typed); !errors.Is(err, ErrSudoRejected) {
			k.password = typed
			return err
		}
		question = "That password was rejected. Password for sudo on " + host + ": "
	}
	k.prompt = nil
	return fmt.Errorf("%w: run the command at a terminal and enter it, or set %s to a file that holds it",
		err, SudoPasswordVariable)
}
