package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/ops/cli/command"
	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/judge/outcome"
)

// operatorCommands returns every command at or below cmd that runs, also the hidden ones, except those that follow
// etcd or describe the program.
func operatorCommands(cmd *cobra.Command) (all []*cobra.Command) {
	if under(cmd, "serve", "gateway", "grpc-proxy", "ctl", "offline", "completion", "docs", "version") {
		return nil
	}
	if cmd.Runnable() {
		all = append(all, cmd)
	}
	for _, sub := range cmd.Commands() {
		all = append(all, operatorCommands(sub)...)
	}
	return all
}

// hasOwnArgs reports whether the usage line of cmd begins with an argument other than a login.
func hasOwnArgs(cmd *cobra.Command) bool {
	words := strings.Fields(strings.Replace(cmd.Use, command.LoginArgs, "", 1))
	return len(words) > 1 && !strings.HasPrefix(strings.TrimLeft(words[1], "[("), "-")
}

func TestOperatorCommandsHaveTheSharedFlags(t *testing.T) {
	shared := map[command.Scope][]string{
		command.Local:          nil,
		command.ReadsCluster:   {"--ssh", "-f"},
		command.ChangesCluster: {"--ssh", "-f", "--yes", "--dry-run", "--output", "-o"},
	}
	for _, cmd := range operatorCommands(rootCommand()) {
		path, scope := cmd.CommandPath(), command.ScopeOf(cmd)
		flags, declared := shared[scope]
		if !declared {
			t.Errorf("%s has no scope: call command.MarkLocal, connflag's DeclareSSH or command.AddChange", path)
		}
		for _, flag := range flags {
			if lookupFlag(cmd, strings.TrimLeft(flag, "-")) == nil {
				t.Errorf("%s lacks %s", path, flag)
			}
		}
		for _, name := range []string{connflag.SSH, connflag.Endpoints} {
			if scope == command.Local && cmd.Flag(name) != nil {
				t.Errorf("%s has --%s, but declares that it contacts no cluster", path, name)
			}
		}
		if scope != command.ChangesCluster && cmd.Flag(command.FlagYes) != nil {
			t.Errorf("%s has --yes, but does not declare that it changes a cluster", path)
		}
		if scope != command.Local && hasOwnArgs(cmd) == strings.Contains(cmd.Use, command.LoginArgs) {
			t.Errorf("%s must take either logins or arguments of its own: %s", path, cmd.Use)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Hidden {
				t.Errorf("%s hides --%s", path, f.Name)
			}
		})
	}
}

// standIn is an ssh that records its arguments, and connects nowhere.
type standIn struct{ log string }

// withStandIn moves the test to an empty directory, in which every login fails.
func withStandIn(t *testing.T) standIn {
	home := t.TempDir()
	s := standIn{filepath.Join(home, "logins")}
	writeFiles(t, map[string]string{
		filepath.Join(home, "ssh"):            "#!/bin/sh\necho \"$@\" >>" + s.log + "\nexit 255\n",
		filepath.Join(home, ".ssh", "config"): "", // with one, the built-in client does not take over
	})
	t.Setenv("PATH", home+":"+os.Getenv("PATH"))
	for _, name := range []string{"HOME", "XDG_STATE_HOME"} {
		t.Setenv(name, home)
	}
	t.Setenv(connflag.InventoryVariable, "")
	t.Chdir(t.TempDir())
	return s
}

func writeFiles(t *testing.T, files map[string]string) {
	t.Helper()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

// run runs a command line without the program's name, and returns the calls of ssh that it has made.
func (s standIn) run(t *testing.T, args []string) (code int, stdout, stderr, logins string) {
	t.Helper()
	writeFiles(t, map[string]string{s.log: ""})
	var out, errs strings.Builder
	code = command.Main(rootCommand(), args, &out, &errs)
	log, err := os.ReadFile(s.log)
	if err != nil {
		t.Fatal(err)
	}
	return code, out.String(), errs.String(), string(log)
}

// required has what a command needs besides its cluster.
var required = map[string]string{
	"backup get": "k", "backup undelete": "k", "backup run": "--archive a", "backup take": "--archive a",
	"cluster add": "m", "cluster remove": "m", "cluster replace": "m", "cluster retire": "m", "cluster destroy": "c",
	"cluster tls issue": "app", "cluster tls rotate-ca": "peer", "cluster reset-password": "--new-password-file p",
	"cluster create": "--hosts 127.0.0.1", "upgrade": "--to 3.7",
}

// TestEveryCommandLogsIn names a host in each way that a command must accept. The login fails, so a command that
// changes a cluster must report that it has not.
func TestEveryCommandLogsIn(t *testing.T) {
	ssh := withStandIn(t)
	users := 0 // a failed login is not repeated at once
	for _, cmd := range operatorCommands(rootCommand()) {
		scope := command.ScopeOf(cmd)
		if scope == command.Local {
			continue
		}
		path := strings.TrimPrefix(cmd.CommandPath(), "theseus ")
		ways := []string{"--ssh %s@127.0.0.1", "%s@127.0.0.1"}
		if path == "cluster create" { // there is no member's host yet
			ways = []string{"--ssh %s@"}
		} else if hasOwnArgs(cmd) {
			ways = ways[:1]
		}
		for _, way := range ways {
			users++
			user := fmt.Sprint("user", users)
			line := strings.Fields(path + " " + fmt.Sprintf(way, user) + " " + required[path])
			if scope == command.ChangesCluster {
				line = append(line, "--yes", "--dry-run", "--output", "json")
			}
			code, stdout, stderr, logins := ssh.run(t, line)
			if code == 0 || code == command.CodeUsage || !slices.Contains(strings.Fields(logins), user) {
				t.Errorf("%q: exit code %d after the logins %q: %s", line, code, logins, stderr)
			} else if scope == command.ChangesCluster {
				checkUnchanged(t, line, stdout)
			}
		}
	}
}

// checkUnchanged checks that stdout has only JSON, of which the last value is an outcome without a change.
func checkUnchanged(t *testing.T, line []string, stdout string) {
	t.Helper()
	var last outcome.Report
	for values := json.NewDecoder(strings.NewReader(stdout)); values.More(); {
		last = outcome.Report{}
		if err := values.Decode(&last); err != nil {
			t.Errorf("%q: %v in %s", line, err, stdout)
			return
		}
	}
	if last.Outcome == "" || last.Changed == nil || *last.Changed {
		t.Errorf(`%q does not end with an outcome and "changed":false: %s`, line, stdout)
	}
}

func TestMistakesAreNotDialed(t *testing.T) {
	ssh := withStandIn(t)
	writeFiles(t, map[string]string{
		"backup.db":         "",
		"prod/cluster.yaml": `{cluster: c, members: [{name: m1, endpoint: "http://127.0.0.1:1"}]}`,
	})
	for line, want := range map[string]string{
		"cluster stauts":        "did you mean start?",
		"cluster tls enalbe":    "did you mean enable?",
		"backup tkae":           "did you mean take?",
		"top help":              "use --help",
		"top prod/cluster.yaml": "name an inventory with -f",
		"top admin@127.0.0.1 -f prod/cluster.yaml":   "both name a cluster",
		"explain backup.db":                          "is a file",
		"cluster stop m1 --yes":                      "takes no member names",
		"cluster stop m1,m2 --yes":                   "takes no member names",
		"cluster stop m2 --ssh admin@127.0.0.1":      "takes no member names",
		"cluster stop m2 -f prod/cluster.yaml":       "takes no member names",
		"cluster abandon m1":                         "can only be the login",
		"cluster restore backup.db":                  "give a file with --snapshot",
		"cluster restore --at 2026-12-19 03:12":      "in quotes",
		"cluster reset-password hunter2":             "put the new password in a file",
		"backup take --to a":                         "did you mean --archive?",
		"backup list --archive a --endpoints b":      "that has it: diff, get, run, take, undelete.",
		"backup restore --archive a --since 1h":      "that has it: log, undelete.",
		"backup get k admin@127.0.0.1 --archive a":   `write --ssh "admin@127.0.0.1"`,
		"cluster create --local 1 --password secret": "unknown flag: --password",
	} {
		code, _, stderr, logins := ssh.run(t, strings.Fields(line))
		if code != command.CodeUsage || logins != "" || !strings.Contains(stderr, want) || strings.Contains(stderr, "hunter2") {
			t.Errorf("%s: exit code %d after the logins %q, want %q in: %s", line, code, logins, want, stderr)
		}
	}
}

func TestEarlyFailureHasANextStep(t *testing.T) {
	ssh := withStandIn(t)
	for line, want := range map[string]string{
		"cluster stop -o json":                "name a member's host",
		"cluster stop -o json -f absent.yaml": "give its correct path with -f",
	} {
		_, stdout, _, _ := ssh.run(t, strings.Fields(line))
		var r outcome.Report
		if err := json.Unmarshal([]byte(stdout), &r); err != nil || len(r.Gaps) != 1 {
			t.Fatalf("%s: %v: %s", line, err, stdout)
		}
		if gap := r.Gaps[0]; !strings.HasPrefix(gap.Next.String(), want) || strings.Contains(gap.Why, want) {
			t.Errorf("%s: got %s", line, stdout)
		}
	}
}
