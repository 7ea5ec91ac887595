package upgrade

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/inventory"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

func playbook() string { return filepath.Join(cluster.Root(), "packaging/ansible/upgrade.yml") }

// ansible runs ansible-playbook in dir, on the inventory "hosts".
func ansible(t *testing.T, dir string, args ...string) (string, error) {
	t.Helper()
	program, err := exec.LookPath("ansible-playbook")
	if err != nil {
		cluster.Missing(t, "no ansible-playbook: install ansible-core")
	}
	cmd := exec.CommandContext(t.Context(), program, append([]string{"-i", "hosts"}, args...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_CACHE_HOME="+dir, "LC_ALL=C.UTF-8",
		"ANSIBLE_ROLES_PATH="+filepath.Join(filepath.Dir(playbook()), "roles"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// TestAnsibleInventories runs the role with its own defaults. The program only records its calls, and every upgrade
// fails, so the calls show the first batch.
func TestAnsibleInventories(t *testing.T) {
	const program = `#!/bin/sh
case "$*" in *--to*) echo "$2" >>"$0.calls"; exit 1 ;; esac
echo '{"members": [{"version": "3.5.35"}]}'`
	const fleet = "[etcd_clusters]\na.example ansible_user=admin\nb ansible_host=::1 ansible_port=2222\n" +
		"c ansible_ssh_host=127.0.0.3 ansible_ssh_user=core\nd.example\n"
	for name, c := range map[string]struct {
		hosts, groupVars, play string
		upgraded, says         string
	}{
		"a target in group_vars": {hosts: fleet, groupVars: `theseus_to: "3.7"`, upgraded: "ssh://admin@a.example"},
		"a batch in the inventory": {
			hosts:    fleet + "[all:vars]\ntheseus_to=3.7\ntheseus_batch=3\nansible_become=true\nansible_become_exe=false",
			upgraded: "ssh://[::1]:2222 ssh://admin@a.example ssh://core@127.0.0.3",
		},
		"a target and a login for one cluster": {
			hosts:    "[etcd_clusters]\na.example\nb.example theseus_to=3.7 theseus_login='me@{{ ansible_host }}'",
			upgraded: "me@b.example", says: "a.example runs 3.5.35",
		},
		"a play without batches": {
			hosts: fleet, groupVars: "theseus_to: 3.7", says: "all 4 clusters at once",
			play: "- {hosts: etcd_clusters, gather_facts: false, roles: [theseus_upgrade]}",
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			noError(t, os.Mkdir(filepath.Join(dir, "group_vars"), 0o700))
			for file, text := range map[string]string{
				"hosts": c.hosts, "group_vars/etcd_clusters.yml": c.groupVars, "play.yml": c.play,
				"theseus": program, "theseus.calls": "",
			} {
				noError(t, os.WriteFile(filepath.Join(dir, file), []byte(text+"\n"), 0o700))
			}
			play := playbook()
			if c.play != "" {
				play = "play.yml"
			}
			out, failure := ansible(t, dir, "-e", "theseus_program="+dir+"/theseus", "-e", "theseus_directory="+dir, play)
			calls, err := os.ReadFile(filepath.Join(dir, "theseus.calls"))
			noError(t, err)
			upgraded := strings.Join(slices.Sorted(strings.FieldsSeq(string(calls))), " ")
			if failure == nil || upgraded != c.upgraded || !strings.Contains(out, c.says) {
				t.Errorf("upgraded %q and ended with %v; want %q, a failure and %q\n%s", upgraded, failure, c.upgraded, c.says, out)
			}
		})
	}
}

// TestAnsible takes three clusters of one member to 3.6, from one directory. The last is past that already.
func TestAnsible(t *testing.T) {
	tier.Need(t, tier.Long)
	dir := t.TempDir()
	hosts := "[etcd_clusters]\n"
	var fleet []*live
	for i, minor := range []string{"3.5", "3.5", "3.7"} {
		l := prepare(t, "http")
		l.process(1, cluster.Etcd(t, minor), "--initial-cluster", fmt.Sprintf("m1=http://%s.1:2380", l.net))
		l.up()
		t.Cleanup(func() { // the upgrade restarts the member under its own inventory
			if inv, err := inventory.Load(filepath.Join(dir, "work", fmt.Sprintf("c%d.yaml", i))); err == nil {
				hosts, err := inv.Hosts()
				noError(t, err)
				defer inventory.CloseHosts(hosts)
				noError(t, hosts["m1"].Stop(context.Background()))
			}
		})
		l.awaitClusterVersion(minor)
		fleet = append(fleet, l)
		hosts += fmt.Sprintf("c%d theseus_login=localhost theseus_connection_flags=\"['--endpoints','%s']\"\n", i, l.inv.Members[0].Endpoint)
	}
	noError(t, os.WriteFile(filepath.Join(dir, "hosts"), []byte(hosts), 0o600))
	archives := cluster.EtcdArchives(t, "3.6")
	play := func(to, releases string, flags ...string) (string, error) {
		vars := fmt.Sprintf(`{"theseus_to": %q, "theseus_program": %q, "theseus_directory": %q, "theseus_upgrade_flags": `+
			`["--releases", %q, "--no-rehearsal", "--observe", "0"]}`, to, fleet[0].bin, filepath.Join(dir, "work"), releases)
		return ansible(t, dir, append(flags, "-e", vars, playbook())...)
	}
	expect := func(want string, to string, flags ...string) string {
		t.Helper()
		out, err := play(to, archives, flags...)
		var changed []string
		for _, m := range regexp.MustCompile(`(?m)^(c\d) +: ok=\d+ +changed=[1-9]`).FindAllStringSubmatch(out, -1) {
			changed = append(changed, m[1])
		}
		if got := strings.Join(changed, " "); err != nil || got != want {
			t.Fatalf("to %q %v: %v; changed %q, want %q\n%s", to, flags, err, got, want, out)
		}
		return out
	}
	says(t, expect("", ""), "c0 runs 3.5.", "c1 runs 3.5.", "c2 runs 3.7.")
	expect("c0 c1", "3.6", "--check")
	if out, err := play("3.6", t.TempDir()); err == nil || strings.Contains(out, "c1 runs") {
		t.Fatalf("the play has gone on after a failure (%v):\n%s", err, out)
	}
	fleet[0].awaitClusterVersion("3.5")
	says(t, expect("c0 c1", "3.6"), "it is left alone")
	expect("", "3.6")
	for i, minor := range []string{"3.6", "3.6", "3.7"} {
		fleet[i].awaitClusterVersion(minor)
	}
	if reports, _ := filepath.Glob(filepath.Join(dir, "work/upgrade-c?/reports/*-upgrade.md")); len(reports) != 2 {
		t.Errorf("got the reports %v, want one for each upgraded cluster", reports)
	}
}
