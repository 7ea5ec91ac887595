package connflag

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"theseus/internal/ops/client/connect"
)

// Credentials are the names of the TLS and login flags.
var Credentials = []string{CACert, Cert, Key, SkipVerify, User, Password, PasswordFile}

var tlsFlags = []string{CACert, Cert, Key, SkipVerify}

// ErrTwoPasswords refuses a password that is given both as text and as a file.
var ErrTwoPasswords = errors.New("--password and --password-file cannot be used together: leave one of them out")

func noVariables(string) string { return "" }

func passwordVariables(name string) string {
	if name != Variable(Password) && name != Variable(PasswordFile) {
		return ""
	}
	return os.Getenv(name)
}

// applyCredentials changes the TLS files and the login of o to those of the flags, or else of
// the variables.
func (f *Flags) applyCredentials(o *connect.Options, getenv func(string) string) (err error) {
	if err := f.applyTLS(o, getenv); err != nil {
		return err
	}
	if f.Anonymous {
		o.Login, getenv = connect.Login{}, noVariables
	}
	if f.typed.User != "" {
		o.Login = f.typed
		return nil
	}
	if o.Login, err = f.login(o.Login, getenv); err == nil && o.Login.Password != "" {
		f.typed = o.Login
	}
	return err
}

func (f *Flags) applyTLS(o *connect.Options, getenv func(string) string) error {
	value := func(name, otherwise string) string {
		if text, ok := f.given(name); ok {
			return text
		}
		if text := getenv(Variable(name)); text != "" {
			return text
		}
		return otherwise
	}
	t := &o.TLS
	if ca, _ := f.given(CACert); ca != "" { // it asks for verification
		t.InsecureSkipVerify = false
	}
	t.TrustedCAFile = value(CACert, t.TrustedCAFile)
	t.CertFile, t.KeyFile = value(Cert, t.CertFile), value(Key, t.KeyFile)
	t.InsecureSkipVerify = value(SkipVerify, strconv.FormatBool(t.InsecureSkipVerify)) == "true"
	if (t.CertFile == "") != (t.KeyFile == "") {
		return errors.New("--cert and --key must be used together")
	}
	return nil
}

// secret is a password, or the file that holds it.
type secret struct{ password, file string }

// of returns the login of a user, whose name may contain a colon, with this secret.
func (s secret) of(user string) (connect.Login, error) {
	switch {
	case s.file == "":
		return connect.Login{User: user, Password: s.password}, nil
	case s.password != "":
		return connect.Login{}, ErrTwoPasswords
	}
	return connect.Login{User: user}.WithFile(s.file)
}

// login combines the login flags with the fallback, which is the inventory's login or the
// variables.
func (f *Flags) login(fallback connect.Login, getenv func(string) string) (connect.Login, error) {
	var flags secret
	flags.password, _ = f.given(Password)
	flags.file, _ = f.given(PasswordFile)
	variables := secret{getenv(Variable(Password)), getenv(Variable(PasswordFile))}

	user, hasUser := f.given(User)
	if !hasUser {
		var err error
		if fallback, err = variableLogin(fallback, getenv(Variable(User)), variables); err != nil {
			return fallback, err
		}
		if user = fallback.User; flags == (secret{}) {
			if fallback.Password == "" && fallback.PasswordFile == "" {
				return connect.Login{}, nil // a name alone in ETCDCTL_USER is meant for etcdctl's prompt
			}
			return f.orAsk(fallback)
		}
	}
	inline, hasPassword := connect.ParseUser(user)
	switch {
	case user == "" && flags != (secret{}):
		return connect.Login{}, errors.New("a password needs a user: add --user NAME")
	case user == "":
		return connect.Login{}, nil
	case flags != (secret{}):
		return flags.of(user)
	case inline.User == "":
		return connect.Login{}, errors.New("--user has no name: use NAME or NAME:PASSWORD")
	case hasPassword:
		return inline, nil
	case variables != (secret{}):
		return variables.of(user)
	case user == fallback.User:
		return f.orAsk(fallback)
	}
	password, err := promptPassword(user)
	return connect.Login{User: user, Password: password}, err
}

// variableLogin returns the login of ETCDCTL_USER, or otherwise if that is empty.
func variableLogin(otherwise connect.Login, user string, s secret) (connect.Login, error) {
	if user == "" {
		return otherwise, nil
	}
	if s == (secret{}) {
		l, _ := connect.ParseUser(user)
		return l, nil
	}
	l, err := s.of(user)
	if err != nil {
		err = fmt.Errorf("%s: %w", Variable(PasswordFile), err)
	}
	return l, err
}

// credentialWords returns the TLS and login flags of the command line without a password, for which a command then asks.
func (f *Flags) credentialWords() (words []string) {
	add := func(name, value string) {
		if value != "" {
			words = append(words, "--"+name, value)
		}
	}
	for _, name := range []string{CACert, Cert, Key} {
		add(name, f.Value(name))
	}
	if skip, _ := f.given(SkipVerify); skip == "true" {
		words = append(words, "--"+SkipVerify)
	}
	if f.Anonymous {
		return words
	}
	user := f.Value(User)
	if f.Value(PasswordFile) == "" && f.Value(Password) == "" {
		user, _, _ = strings.Cut(user, ":")
	}
	add(User, user)
	add(PasswordFile, f.Value(PasswordFile))
	return words
}
