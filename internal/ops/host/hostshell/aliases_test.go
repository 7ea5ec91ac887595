package hostshell

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"theseus/test/harness/sshd"
)

func TestAliasNames(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"config":    "Include *.conf\nHost * !a -oX\nHost node1 node2 # a comment\n  HostName 10.0.0.1\n",
		"prod.conf": "host=\"node3\"\r\nInclude config\r\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got := aliasNames(filepath.Join(dir, "config")); !slices.Equal(got, []string{"node1", "node2", "node3"}) {
		t.Errorf("got %q", got)
	}
}

func TestAliasesAfterANameThatSSHRejects(t *testing.T) {
	sshd.Start(t) // for its home directory
	const text = "Host old1,old2\n  User nobody\nHost prod1\n  HostName 192.0.2.1\n  ProxyJump gate\n  User ops\n"
	if err := os.WriteFile(inHome(userConfig), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	want := Alias{Name: "prod1", HostName: "192.0.2.1", User: "ops", Proxy: "gate"}
	if got := Aliases(t.Context()); !slices.Contains(got, want) {
		t.Errorf("got %+v", got)
	}
}
