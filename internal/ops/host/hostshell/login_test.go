package hostshell

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"theseus/test/harness/sshd"
	"theseus/test/harness/tier"
)

// startWithLogin starts an sshd that runs the script login in its directory, with the client's command as $1.
func startWithLogin(t *testing.T, script string) *sshd.Server {
	return sshd.Start(t, func(s *sshd.Server) string {
		writeTest(t, s.Dir+"/login", script)
		return "ForceCommand cd " + s.Dir + ` && exec sh login "$SSH_ORIGINAL_COMMAND"` + "\n"
	})
}

// tryArguments passes awkward arguments and input to a script.
func tryArguments(t *testing.T, s *Shell) {
	t.Helper()
	const arg = "a\n\nb !c \\\\ \\' \"$home\" \xff\001\036\n"
	for input, reader := range map[string]io.Reader{"": nil, "in\x00put": strings.NewReader("in\x00put")} {
		var out strings.Builder
		err := s.StreamScript(t.Context(), reader, &out, "printf %s \"$1\"\ncat\necho no >&2\nexit 3", arg)
		if exit, ok := errors.AsType[*ExitError](err); !ok || exit.Code != 3 || exit.Said != "no" {
			t.Errorf("the result: %v", err)
		}
		if out.String() != arg+input {
			t.Errorf("the output: %q", &out)
		}
	}
}

const noisy = "printf hello; echo Permission denied >&2; trap 'echo bye; echo bye >&2; exit 1' EXIT; "

func TestLoginShells(t *testing.T) {
	tier.Need(t, tier.Long)
	needOpenSSH(t)
	logins := []string{`sh -c "$1" 2>&1`, `sh -c "$1" 2>/dev/null`}
	for _, shell := range []string{"bash", "tcsh", "fish", "zsh"} {
		logins = append(logins, noisy+lookPath(t, shell)+` -c "$1"`)
	}
	logins = append(logins, `eval "`+lookPath(t, "busybox")+` $1"`, `eval "ba$1"`)
	withEachClient(t, func(t *testing.T) {
		server := startWithLogin(t, "")
		s := shellOf(t, server)
		for _, login := range logins {
			t.Log(login)
			writeTest(t, server.Dir+"/login", login)
			tryArguments(t, s)
			must(t, s.Close())
		}
	})
}

func TestLoginThatRunsNothing(t *testing.T) {
	server := startWithLogin(t, "")
	s := shellOf(t, server)
	for _, login := range []string{"echo use another user", "exit 1", `read -r answer; sh -c "$1"`} {
		writeTest(t, server.Dir+"/login", login)
		err := s.WriteFile(t.Context(), server.Dir+"/file", []byte("env touch ran\n"))
		if !errors.Is(err, errLoginShell) || fileExists(server.Dir+"/ran") {
			t.Errorf("%s: %v", login, err)
		}
	}
}

func TestLoginThatBuffersOutput(t *testing.T) {
	tier.Need(t, tier.Long)
	server := sshd.StartWithSudo(t, sshd.SudoWithPassword)
	must(t, os.Rename(server.Dir+"/login", server.Dir+"/inner"))
	writeTest(t, server.Dir+"/login", `sh inner >buffer$$; cat buffer$$`)
	answer(t, "mistyped", sshd.SudoPassword)
	s := shellOf(t, server)
	tryArguments(t, s)
	s.UseSudo()
	tryArguments(t, s)
	server.SetSudoers(t, noPassword)
	tryArguments(t, s) // sudo no longer consumes the password
}

func TestPrefix(t *testing.T) {
	for _, s := range []*Shell{New(Login{}), shellOf(t, sshd.Start(t))} {
		s.Prefix = []string{"sh", "-c", noisy + `"$@"`, "sudo"}
		tryArguments(t, s)
		s.Prefix = []string{"sh", "-c", "echo a password is required >&2; exit 1"}
		_, err := s.Run(t.Context(), "true")
		if _, ran := errors.AsType[*ExitError](err); ran || !strings.Contains(errorText(err), "password") {
			t.Errorf("a failure of sudo must not look like the command's result: %v", err)
		}
	}
}

func TestShare(t *testing.T) {
	server := startWithLogin(t, `echo "$SSH_CLIENT $1" >>sessions; exec sh -c "$1"`)
	defer Share()()
	run := func() {
		if err := loginAs(t, Login{SSH: server.Target, SSHKey: server.Dir + "/id"}); err != nil {
			t.Error(err)
		}
	}
	const concurrent = 3
	var all sync.WaitGroup
	for range concurrent {
		all.Go(func() { run(); run(); run() })
	}
	all.Wait()
	text, err := os.ReadFile(server.Dir + "/sessions")
	must(t, err)
	sessions := LastLines(string(text), 100)
	if len(sessions) > concurrent || len(slices.Compact(sessions)) != 1 || !strings.HasSuffix(sessions[0], loginLine) {
		t.Errorf("want one connection, and one session for each concurrent command:\n%s", text)
	}
}

func TestCommandEndsDuringLogin(t *testing.T) {
	s := shellOf(t, sshd.Start(t))
	finish := startCat(t, s)
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	s.link.retire(s.link.current)
	s.link.login.SSH = silent.Addr().String()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.Stream(ctx, nil, io.Discard, "true") }()
	conn, err := silent.Accept()
	must(t, err)
	defer conn.Close()
	must(t, finish())
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("the command waited until the login ended with: %v", err)
	}
}

func FuzzReply(f *testing.F) {
	for size := range uint8(40) {
		f.Add("hello\036", "\036out\036", "a b\n", size)
	}
	f.Fuzz(func(t *testing.T, noise, output, stderr string, size uint8) {
		var out bytes.Buffer
		r, stderr := newReply(&out), Clip(stderr)
		stream := strings.Join([]string{noise, output, "7 " + stderr, noise}, string(r.mark))
		for chunk := range slices.Chunk([]byte(stream), int(size)+1) {
			_, err := r.Write(chunk)
			must(t, err)
		}
		if code, said, err := r.result(); !r.complete() || out.String() != output || code != 7 || said != stderr {
			t.Errorf("%q, %d, %q, %v", &out, code, said, err)
		}
	})
}

// TestIdleSessionIsProbed has a session that turns out to be dead only when it is used.
func TestIdleSessionIsProbed(t *testing.T) {
	s := shellOf(t, startWithLogin(t, `read -r line; printf '%s\n' "$line" | sh -c "$1"; read -r line`))
	for range 2 {
		_, err := s.Run(t.Context(), "true")
		must(t, err)
		for _, idle := range s.link.current.idle {
			idle.used = idle.used.Add(-probeAfter)
		}
	}
}

func TestLoginOutlastsItsCommand(t *testing.T) {
	s := shellOf(t, sshd.Start(t))
	for range 30000 {
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		err := s.link.connect(ctx)
		cancel()
		if err == nil {
			return
		}
	}
	t.Error("callers that give up early never get a connection")
}
