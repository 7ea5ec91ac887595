package create

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"

	"theseus/internal/ops/cluster/frame"
	"theseus/internal/ops/cluster/provision"
	"theseus/internal/ops/executor"
	"theseus/internal/ops/host"
	"theseus/internal/ops/inventory"
)

func parse(words []string) (*createJob, []string, error) {
	flags := pflag.NewFlagSet("create", pflag.ContinueOnError)
	j := newCreateJob(flags).(*createJob)
	if err := flags.Parse(words); err != nil {
		return nil, nil, err
	}
	request, err := j.Request(flags.Args())
	return j, request, err
}

func TestBadRequests(t *testing.T) {
	for line, want := range map[string]string{
		"":                                "give --hosts",
		"a b --local 3":                   "at most one name",
		"../x --local 3":                  "cluster name",
		"--local 0":                       "1 to 9",
		"--local 3 --docker":              "--docker cannot",
		"--local 3 --port 65530":          "from 1024 to 65513",
		"--hosts a,b,A":                   "its own host",
		"--hosts m2=a,b":                  "its own name",
		"--hosts a,,b":                    "DNS name or IP address",
		"--hosts root@a":                  "the user goes in --ssh",
		"--hosts 0.0.0.0":                 "DNS name or IP address",
		"--hosts a,localhost":             "mixes loopback",
		"--hosts a --ssh root":            "use USER@",
		"--hosts a --data-root srv":       "absolute path",
		"--hosts a --data-root /home":     "hidden",
		"--hosts a --image i --binary /b": "cannot be used together",
	} {
		if _, _, err := parse(strings.Fields(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", line, err, want)
		}
	}
}

// TestInventory also checks that the stored request, with which a run resumes, stands for the same cluster.
func TestInventory(t *testing.T) {
	t.Chdir(t.TempDir())
	_, request, err := parse(strings.Fields("--sudo --hosts 01=db.example,[fd00::1] --ssh ops@:22 --docker --port 3000"))
	if err != nil {
		t.Fatal(err)
	}
	j, again, err := parse(request)
	if err != nil || !slices.Equal(request, again) {
		t.Fatalf("%q became %q: %v", request, again, err)
	}
	inv, file, err := j.Inventory(nil, "")
	if err != nil || file != "main/cluster.yaml" {
		t.Fatalf("%s: %v", file, err)
	}
	spec := func(ssh string) host.Spec {
		return host.Spec{Kind: "docker", SSH: ssh, Sudo: true, Container: "theseus-main"}
	}
	if diff := cmp.Diff([]inventory.Member{
		{Name: "01", Endpoint: "https://db.example:3000", Host: spec("ops@db.example:22")},
		{Name: "m2", Endpoint: "https://[fd00::1]:3000", Host: spec("ops@[fd00::1]:22")},
	}, inv.Members); diff != "" {
		t.Error(diff)
	}
}

func TestNewMemberIsLikeTheOthers(t *testing.T) {
	flags := pflag.NewFlagSet("add", pflag.ContinueOnError)
	j := WithHost(frame.Command{}).Prelude(flags).(*hostJob)
	j.address, j.name = "d", "m4"
	model := inventory.Member{
		Name: "m1", Endpoint: "https://a:3000", Host: host.Spec{Kind: "systemd", SSH: "ops@a:2222", Sudo: true},
	}
	m, err := j.member(&inventory.Inventory{Cluster: "c"}, model, executor.State{
		Program: executor.Program{Binary: "/opt/newer"},
		Args:    []string{"--name=m1", "--data-dir=/srv/theseus-c/data", "--force-new-cluster", "--max-learners=2"},
		Env:     map[string]string{"ETCD_DISCOVERY_PASSWORD": "secret", "ETCD_QUOTA_BACKEND_BYTES": "5"},
	})
	if err != nil || m.Login != (provision.Login{SSH: "ops@d:2222", Sudo: true}) || m.Source.File != "/opt/newer" {
		t.Fatalf("%+v: %v", m, err)
	}
	args := strings.Join(m.Args(), " ")
	for text, want := range map[string]bool{
		"--name=m4": true, "--data-dir=/srv/theseus-c/data": true, "--initial-advertise-peer-urls=https://d:3001": true,
		"--max-learners=2": true, "--quota-backend-bytes=5": true, "--initial-cluster-state=existing": true,
		"m1": false, "force": false, "secret": false,
	} {
		if strings.Contains(args, text) != want {
			t.Errorf("%q in %s: want %v", text, args, want)
		}
	}
}

func TestStandbyDoesNotReplaceItself(t *testing.T) {
	for _, c := range []struct {
		standby, setting string
		inherited        bool
	}{
		{"false", "--on-data-loss=replace", true},
		{"true", "--on-data-loss=replace", false},
		{"true", "--on-data-loss=exit", true},
	} {
		flags := pflag.NewFlagSet("add", pflag.ContinueOnError)
		flags.Bool("standby", false, "")
		j := WithHost(frame.Command{}).Prelude(flags).(*hostJob)
		if err := flags.Parse([]string{"--host=d", "--standby=" + c.standby}); err != nil {
			t.Fatal(err)
		}
		model := inventory.Member{Name: "m1", Endpoint: "https://a:3000", Host: host.Spec{Kind: "systemd"}}
		state := executor.State{Args: []string{"--data-dir=/srv/theseus-c/data", c.setting}}
		m, err := j.member(&inventory.Inventory{Cluster: "c"}, model, state)
		if err != nil || slices.Contains(m.Args(), c.setting) != c.inherited {
			t.Errorf("%+v: got %q, %v", c, m.Args(), err)
		}
	}
}
