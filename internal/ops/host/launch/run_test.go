package launch

import (
	"maps"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"theseus/test/harness/cluster"
)

// The help of docker is the oracle for which options take a value.
func TestOptionsOfInstalledDocker(t *testing.T) {
	help, err := exec.CommandContext(t.Context(), "docker", "run", "--help").Output()
	if err != nil {
		cluster.Missing(t, "this test needs the docker command: %v", err)
	}
	options := regexp.MustCompile(`(?m)^ {2,6}(?:(-\w), )?--([\w-]+)( \S+)?  `).FindAllStringSubmatch(string(help), -1)
	if len(options) < 50 {
		t.Fatalf("found %d options in %s", len(options), help)
	}
	for _, o := range options {
		for _, spelling := range strings.Fields(o[1] + " --" + o[2]) {
			r, err := ReadRun(strings.Fields("run " + spelling + o[3] + " image etcd"))
			if err != nil || r.Image != "image" || r.Value(o[2]) == "" {
				t.Errorf("%s: got %+v, %v", spelling, r, err)
			}
		}
	}
}

func TestRunsContainer(t *testing.T) {
	for command, want := range map[string]bool{
		"/usr/bin/docker run": true, "docker $(?) run": true, "podman --new-switch run": true, "docker -Hunix:///s run": true,
		"docker compose run etcd": false, "docker exec kv run": false, "docker": false, "nerdctl run": false,
	} {
		if RunsContainer(strings.Fields(command)) != want {
			t.Errorf("%s: want %v", command, want)
		}
	}
}

func TestMount(t *testing.T) {
	for option, want := range map[string]Mount{
		"-v/a:/b:z,ro":                        {Source: "/a", Target: "/b", ReadOnly: true},
		"--volume=/b":                         {Target: "/b"},
		"--tmpfs=/b:size=1g":                  {Target: "/b", InMemory: true},
		"--mount=type=tmpfs,dst=/b":           {Target: "/b", InMemory: true},
		"--mount=src=data,target=/b,readonly": {Source: "data", Target: "/b", ReadOnly: true},
	} {
		r, err := ReadRun([]string{"run", option, "image"})
		if got, ok := r.Options[0].Mount(); err != nil || !ok || got != want {
			t.Errorf("%s: got %+v, %v", option, got, err)
		}
	}
}

func TestRunVariables(t *testing.T) {
	r, err := ReadRun(strings.Fields("run -e A=flag -e OWN -e UNSET img"))
	if err != nil {
		t.Fatal(err)
	}
	got := r.Variables([]string{"A=file\n#B=1\n\n  C=\"quoted\"\r\n"}, map[string]string{"OWN": "1", "OTHER": "2"})
	if want := map[string]string{"A": "flag", "C": `"quoted"`, "OWN": "1"}; !maps.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func FuzzReadRun(f *testing.F) {
	for _, line := range []string{"-H h run -itv a:b --mount x,ro -e A img etcd", "run --name", "run -", "run -- $(?)", ""} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Split(line, " ")
		r, err := ReadRun(args)
		if err == nil && !cmp.Equal(args[r.ImageAt:], append([]string{r.Image}, r.Command...)) {
			t.Errorf("%+v", r)
		}
		for _, o := range r.Options {
			if m, _ := o.Mount(); !isFlag(args[o.At]) || !strings.Contains(o.Value, m.Target) {
				t.Errorf("%+v in %q", o, args)
			}
		}
	})
}
