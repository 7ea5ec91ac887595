package interop

import (
	"bytes"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/commands/ctl"
	"theseus/internal/ops/commands/ctl/v2ctl"
	"theseus/internal/ops/data/offline"
	"theseus/test/harness/cluster"
	"theseus/test/harness/compat"
	"theseus/test/harness/tier"
)

// otherwise are the commands, and the flags of some, that are not the same here.
var otherwise = map[string]compat.Row{
	"etcdctl check datascale":        {Is: compat.Better, Note: "an interrupted check removes its keys"},
	"etcdctl check perf":             {Is: compat.Better, Note: "shows progress only on a terminal, and removes its keys on SIGTERM too"},
	"etcdctl defrag --data-dir":      {Is: compat.Better, Note: "removed in etcd 3.6; still works, and points to etcdutl"},
	"etcdctl lease keep-alive":       {Is: compat.Better, Note: "fails with the cause when it cannot renew; etcdctl reports an expired lease, or waits forever with --once"},
	"etcdctl make-mirror":            {Is: compat.Better, Note: "--rev without --dest-prefix keeps the prefix of the keys; fails if it cannot connect"},
	"etcdctl migrate":                {Is: compat.Refused, Note: "removed in etcd 3.5; the error names a program that converts v2 keys"},
	"etcdctl elect":                  {Is: compat.Better, Note: "fails if it cannot connect, or when its key is deleted"},
	"etcdctl get":                    {Is: compat.Better, Note: "refuses surplus arguments"},
	"etcdctl lock":                   {Is: compat.Better, Note: "stops its command when the lock is lost; fails if it cannot connect"},
	"etcdctl put":                    {Is: compat.Better, Note: "refuses surplus arguments"},
	"etcdctl role grant-permission":  {Is: compat.Better, Note: "refuses surplus arguments"},
	"etcdctl role revoke-permission": {Is: compat.Better, Note: "refuses surplus arguments"},
	"etcdctl watch":                  {Is: compat.Better, Note: "refuses a third key; fails if it cannot connect"},
	"etcdctl snapshot restore":       {Is: compat.Better, Note: "removed in etcd 3.6; still works, and points to etcdutl"},
	"etcdctl snapshot save":          {Is: compat.Better, Note: "rejects a snapshot with a wrong checksum, and removes a partial file; writes through pipes, links and `-`; fails if it cannot connect"},
	"etcdctl snapshot status":        {Is: compat.Better, Note: "removed in etcd 3.6; still works, and points to etcdutl"},
	"etcdctl txn":                    {Is: compat.Better, Note: "an invalid operator is an error, and lease comparisons work; etcdctl panics on both. Surplus words and lines are refused, not dropped"},
	"etcdutl backup":                 {Is: compat.Better, Note: "removed in etcd 3.6; still works, and the copy also starts without `--force-new-cluster`"},
	"etcdutl check v2store":          {Is: compat.Refused, Note: "only in etcd 3.5; `theseus upgrade check` looks for v2 keys"},
	"etcdutl hashkv":                 {Is: compat.Better, Note: "does not modify the file"},
	"etcdutl snapshot restore":       {Is: compat.Better, Note: "a failed restore leaves no files behind; accepts directories with only `lost+found`, and reads pipes and `-`"},
	"etcdutl snapshot status":        {Is: compat.Better, Note: "verifies the checksum"},
}

// TestCommands asks the real etcdctl and etcdutl of every version for their commands and
// flags, finds each in ours, and writes down how it is here.
func TestCommands(t *testing.T) {
	tier.Need(t, tier.Long)
	t.Parallel()
	flags := map[string]map[string]bool{} // by program and command; "" is what all commands have
	for _, x := range []struct{ program, minor string }{
		{"etcdctl", "3.4"}, {"etcdctl", "3.5"}, {"etcdctl", "3.6"}, {"etcdctl", "3.7"},
		{"etcdutl", "3.5"}, {"etcdutl", "3.6"}, {"etcdutl", "3.7"},
	} {
		r := realProgram{t: t, path: cluster.Peer(t, x.minor, x.program), program: x.program, flags: flags}
		r.look("")
	}
	if len(flags) < 60 {
		t.Fatalf("only %d commands were read", len(flags))
	}
	var rows []compat.Row
	for _, command := range slices.Sorted(maps.Keys(flags)) {
		row, apart := otherwise[command], []compat.Row(nil)
		row.Name = command
		for _, flag := range slices.Sorted(maps.Keys(flags[command])) {
			if !has(command, flag) {
				t.Errorf("%s has no %s", command, flag)
			}
			if r, ok := otherwise[command+" "+flag]; ok {
				r.Name = command + " " + flag
				apart = append(apart, r)
				continue
			}
			row.Name += " " + flag
		}
		if row.Is == "" {
			row.Is = compat.Same
		}
		rows = append(append(rows, row), apart...)
	}
	compat.Table(t, "commands", "command, with its flags", append(rows, ofAPIv2(t)...))
}

// ofAPIv2 are the commands that etcdctl 3.5 has under ETCDCTL_API=2.
func ofAPIv2(t *testing.T) (rows []compat.Row) {
	cmd := exec.Command(cluster.Peer(t, "3.5", "etcdctl"), "--help")
	cmd.Env = []string{"ETCDCTL_API=2"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	_, list, _ := strings.Cut(string(out), "COMMANDS:\n")
	list, _, _ = strings.Cut(list, "\n\n")
	for _, line := range strings.Split(list, "\n") {
		command := strings.Trim(strings.Fields(line)[0], ",")
		row := compat.Row{Name: "ETCDCTL_API=2 etcdctl " + command, Is: compat.Better, Note: "removed in etcd 3.6; still works, with the same output and exit codes"}
		switch command {
		case "backup":
			row.Note = "removed in etcd 3.6; still works, and the copy also starts without `--force-new-cluster`"
		case "help":
			row.Note = "lists the v2 commands"
		}
		var help bytes.Buffer
		if _, ok := v2ctl.Main([]string{command, "--help"}, v2ctl.Options{Stdout: &help}); !ok && (command != "cluster-health" || !has("etcdctl "+command, "")) {
			t.Errorf("etcdctl does not have %s", command)
		}
		rows = append(rows, row)
	}
	if len(rows) < 15 {
		t.Errorf("only %d commands of API v2 were read in\n%s", len(rows), out)
	}
	return rows
}

// has asks ours about a flag: one that it does not know is an error, also beside --help.
func has(command, flag string) bool {
	words := append(strings.Fields(command), "--help", flag)
	var out bytes.Buffer
	files := func(args []string) int { return offline.Main(args, strings.NewReader(""), &out, &out) }
	if words[0] == "etcdutl" {
		files(words[1:])
	} else {
		ctl.Main(words, ctl.Options{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Offline: files})
	}
	return !strings.Contains(out.String(), "unknown ")
}

// realProgram reads the help of one program of etcd.
type realProgram struct {
	t             *testing.T
	path, program string
	flags         map[string]map[string]bool
}

var (
	subcommand = regexp.MustCompile(`(?m)^(?:  |\t)([a-z][a-z0-9-]*(?: [a-z0-9-]+)?)(?:\t| +\S)`)
	helpFlag   = regexp.MustCompile(`(?m)^ +(?:-\w, )?(--[a-z][a-z0-9-]*)`)
	commands   = regexp.MustCompile(`(?i)^[a-z -]*commands:?\s*\n`)
)

// look reads the page of a command, and those of the commands that it lists.
func (r realProgram) look(command string) {
	words := append(strings.Fields(command), "--help")
	if command == "options" {
		words = words[:1]
	}
	cmd := exec.Command(r.path, words...)
	cmd.Env = []string{"ETCDCTL_API=3"}
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s %s: %v\n%s", r.path, command, err, out)
	}
	if command == "" {
		r.add(r.program, string(out)) // what is on the pages of all commands as well
	}
	below := command == ""
	for _, block := range strings.Split(string(out), "\n\n") {
		block = strings.TrimPrefix(block, "\n")
		if !commands.MatchString(block) {
			continue
		}
		for _, m := range subcommand.FindAllStringSubmatch(block, -1) {
			if below = true; m[1] != "help" {
				r.look(strings.TrimSpace(command + " " + m[1]))
			}
		}
	}
	switch {
	case command == "options":
		r.add(r.program, string(out))
	case !below:
		r.add(r.program+" "+command, string(out))
	}
}

func (r realProgram) add(command, text string) {
	if r.flags[command] == nil {
		r.flags[command] = map[string]bool{}
	}
	for _, m := range helpFlag.FindAllStringSubmatch(text, -1) {
		if m[1] != "--help" && (command == r.program || !r.flags[r.program][m[1]]) {
			r.flags[command][m[1]] = true
		}
	}
}
