package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"theseus/internal/ops/cli/connflag"
	"theseus/internal/ops/cli/help"
	"theseus/test/harness/short"
)

// invoke runs a command line, whose first word is the program, and returns both its output streams.
func invoke(t *testing.T, args ...string) (code int, output string) {
	t.Helper()
	file, err := os.CreateTemp("", "output")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = os.Remove(file.Name()) }()
	stdout, stderr := os.Stdout, os.Stderr
	os.Stdout, os.Stderr = file, file
	code = run(args)
	os.Stdout, os.Stderr = stdout, stderr
	if err := file.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file.Name())
	if err != nil {
		t.Fatal(err)
	}
	return code, string(text)
}

// parses checks that the words are valid for the command at path, by asking for help after them.
// --help comes twice, so that nothing runs even if a flag takes the first as its value.
func parses(t *testing.T, path string, words ...string) {
	t.Helper()
	if err := parseError(t, path, words); err != nil {
		t.Error(err)
	}
}

func parseError(t *testing.T, path string, words []string) error {
	t.Helper()
	code, output := invoke(t, slices.Concat(strings.Fields(path), words, []string{"--help", "--help"})...)
	if code != 0 || !strings.HasPrefix(output, "NAME\n  "+path+" -") {
		return fmt.Errorf("%s %q: exit code %d, and not its help page:\n%.300s", path, words, code, output)
	}
	return nil
}

// verbs returns the documented commands that do something themselves. "upgrade --to" has the flags of migrate.
func verbs() []*cobra.Command {
	return slices.DeleteFunc(help.Documented(rootCommand()), func(cmd *cobra.Command) bool {
		return !cmd.Runnable() || cmd.CommandPath() == "theseus upgrade"
	})
}

// under reports whether cmd is at or below one of the paths, which are given without the program.
func under(cmd *cobra.Command, paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool {
		return strings.HasPrefix(cmd.CommandPath()+" ", "theseus "+path+" ")
	})
}

func TestEveryCommandHasItsOwnHelp(t *testing.T) {
	for _, cmd := range help.Documented(rootCommand()) {
		path := cmd.CommandPath()
		parses(t, path)
		words := strings.Fields(path)
		if _, page := invoke(t, slices.Insert(words, 1, "help")...); page != help.Text(cmd) {
			t.Errorf("theseus help for %s shows:\n%s", path, page)
		}
		if cmd.Short == "" {
			t.Errorf("%s has no summary", path)
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" && !f.Hidden {
				t.Errorf("%s --%s has no description", path, f.Name)
			}
		})
		operates := under(cmd, "migrate", "upgrade", "cluster", "backup", "top", "explain", "console", "serve")
		if operates && cmd.Runnable() && cmd.Annotations[help.ExitCodes] == "" {
			t.Errorf("%s does not document its exit codes", path)
		}
	}
}

// TestCommonFlags checks that each common flag is on every command that it applies to, with one
// shorthand and one type.
func TestCommonFlags(t *testing.T) {
	connects := []string{"migrate", "upgrade", "cluster", "backup", "top", "explain", "console", "ctl"}
	prints := []string{"upgrade", "cluster", "backup", "top", "explain", "ctl", "offline", "version"}
	offline := []string{"upgrade review"}
	noLogin := append([]string{"cluster create", "backup list", "backup log", "backup prune", "backup restore", "backup verify"},
		offline...)
	for _, c := range []struct {
		name, shorthand string
		on, except      []string
	}{
		{"output", "o", prints, nil},
		{"write-out", "w", prints, []string{"upgrade init"}}, // its --output is a file
		{connflag.Inventory, "f", connects, offline},
		{connflag.Endpoints, "", []string{"upgrade init", "backup", "top", "explain", "console", "ctl"}, noLogin},
		{connflag.User, "", connects, noLogin},
		{connflag.Password, "", connects, noLogin},
		{connflag.PasswordFile, "", connects, noLogin},
		{connflag.CACert, "", connects, noLogin},
		{connflag.Cert, "", connects, noLogin},
		{connflag.Key, "", connects, noLogin},
		{connflag.SkipVerify, "", connects, noLogin},
	} {
		for _, cmd := range verbs() {
			if !under(cmd, c.on...) || under(cmd, c.except...) {
				continue
			}
			f := cmd.Flag(c.name)
			if f == nil || f.Shorthand != c.shorthand || (f.NoOptDefVal != "") != (c.name == connflag.SkipVerify) {
				t.Errorf("%s: --%s is %+v", cmd.CommandPath(), c.name, f)
			}
		}
	}
}

// TestInventoryFlags checks that all three ways to name an inventory make a command read it.
func TestInventoryFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	ways := map[string]string{"-f absent.yaml": "", "--inventory=absent.yaml": "", "": "absent.yaml"} // flag: variable
	needs := map[string]string{
		"cluster replace": "m", "cluster add": "m", "cluster remove": "m", "backup get": "k",
		"backup diff": "rev:1 rev:2", "backup prune": "--keep daily=1", "backup restore": "--at 1h --data-dir d",
		"backup undelete": "--prefix p --at 1h", "ctl get": "k", "ctl member list": "",
		"cluster reset-password": "--new-password-file p", "cluster tls rotate-ca": "peer",
		"cluster tls issue": "app", "cluster retire": "m", "cluster destroy": "c",
	}
	for _, cmd := range verbs() {
		arguments, listed := needs[strings.TrimPrefix(cmd.CommandPath(), "theseus ")]
		writesIt := under(cmd, "migrate", "upgrade init", "cluster create")
		if cmd.Flag(connflag.Inventory) == nil || writesIt || (under(cmd, "ctl") && !listed) {
			continue
		}
		for flag, variable := range ways {
			t.Setenv(connflag.InventoryVariable, variable)
			line := strings.Fields(cmd.CommandPath() + " " + arguments + " " + flag)
			if code, output := invoke(t, line...); code == 0 || !strings.Contains(output, "absent.yaml") {
				t.Errorf("%q with the variable %q: exit code %d: %s", line, variable, code, output)
			}
		}
	}
}

// TestMisspelledFlags drops a letter from every flag. The flag follows an argument, so the test also
// shows that flags are read there. serve takes no arguments.
func TestMisspelledFlags(t *testing.T) {
	short.SkipSlow(t)
	for _, cmd := range verbs() {
		arguments, want := []string{"argument"}, 2
		switch {
		case under(cmd, "serve"):
			arguments = nil
		case under(cmd, "gateway", "grpc-proxy"):
			want = 1 // as in etcd
		}
		cmd.InheritedFlags() // merges the inherited flags into Flags
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			typo := f.Name[:1] + f.Name[2:]
			if len(f.Name) < 3 || cmd.Flag(typo) != nil {
				return
			}
			line := slices.Concat(strings.Fields(cmd.CommandPath()), arguments, []string{"--" + typo, "--help", "--help"})
			code, output := invoke(t, line...)
			_, suggestion, _ := strings.Cut(output, typo+": did you mean ")
			if code != want || !strings.Contains(suggestion, "--"+f.Name) {
				t.Errorf("%q: exit code %d: %s", line, code, output)
			}
		})
	}
}

// TestCompletion asks as the installed completion scripts do.
func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"theseus __complete up":                     "upgrade\tupgrade or roll back",
		"theseus __completeNoDesc grp":              "grpc-proxy\n:4\n",
		"theseus __complete upgrade ro":             "rollback\troll back all members, or one\n",
		"theseus __complete upgrade apply --pl":     "--plan\t",
		"theseus __complete upgrade review -o s":    "sarif\n",
		"theseus __complete cluster remove m1 --dr": "--dry-run\t",
		"theseus __complete backup t":               "take\t",
		"theseus __complete serve --data":           "--data-dir\tData directory.",
		"theseus __complete ctl member l":           "list\t",
		"theseus __complete ctl get --order A":      "ASCEND\n",
		"theseus __complete offline snapshot r":     "restore\t",
		"theseus __complete completion b":           "bash\n",
		"etcd __complete --name m --data":           "--data-dir\t",
		"etcd __complete gateway s":                 "start\tstart the gateway\n",
		"etcdctl __complete mem":                    "member\t",
		"etcdutl __complete def":                    "defrag\t",
	} {
		if code, output := invoke(t, strings.Fields(line)...); code != 0 || !strings.Contains(output, want) {
			t.Errorf("%s: exit code %d, output %q, want %q", line, code, output, want)
		}
	}
}

func TestAliases(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"cluster init --help":           "write an inventory of a running cluster",
		"backup install --help":         "install the continuous backup",
		"backup install -f absent.yaml": "absent.yaml",
		"ctl pin status --help":         "pinned",
	} {
		if _, output := invoke(t, strings.Fields("theseus "+line)...); !strings.Contains(output, want) {
			t.Errorf("%s: got %q, want %q", line, output, want)
		}
	}
	for _, cmd := range find(rootCommand(), "cluster").Commands() {
		if cmd.GroupID == "" && !cmd.Hidden {
			t.Errorf("%s is in no group", cmd.CommandPath())
		}
	}
}

func TestClusterFallsBackToTheCreatedInventory(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(connflag.InventoryVariable, "")
	if err := os.WriteFile("cluster.yaml", []byte("misspelled: key\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"--dry-run": "misspelled", "--yes": "pass -f cluster.yaml"} {
		if code, output := invoke(t, "theseus", "cluster", "stop", flag); code == 0 || !strings.Contains(output, want) {
			t.Errorf("%s: exit code %d, output %q, want %q", flag, code, output, want)
		}
	}
}

func TestAFileThatLooksLikeAFlagFollowsDashes(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("-b.sh", []byte("etcdctl endpoint health\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]int{"theseus upgrade review -b.sh": 2, "theseus upgrade review -- -b.sh": 0} {
		if code, output := invoke(t, strings.Fields(line)...); code != want {
			t.Errorf("%s: exit code %d, want %d: %s", line, code, want, output)
		}
	}
}

func TestUsageErrorsOutsideTheTree(t *testing.T) {
	for line, want := range map[string]string{
		"theseus version --short": "--short",
		"theseus version -o yaml": "yaml",
		"theseus version x":       `unexpected argument "x"`,
		"theseus bench --quick":   "go run ./test/bench",
	} {
		code, output := invoke(t, strings.Fields(line)...)
		if code != 2 || !strings.Contains(output, want) || strings.Contains(output, "Version: ") {
			t.Errorf("%s: exit code %d, output %q, want %q", line, code, output, want)
		}
	}
}
