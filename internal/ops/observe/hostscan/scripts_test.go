package hostscan

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func TestWithScripted(t *testing.T) {
	const start = "#!/bin/sh\nexec DIR/etcd --name m1 --data-dir data >>log 2>&1\n"
	for _, c := range []struct {
		name    string
		scripts map[string]string
		mode    os.FileMode
		found   bool
		empty   bool
		unread  string
	}{
		{name: "a script", scripts: map[string]string{"start.sh": start}, found: true},
		{name: "a copy", scripts: map[string]string{"start.sh": start, "again.sh": start}, found: true},
		{name: "two that differ", unread: "in different ways",
			scripts: map[string]string{"start.sh": start, "new.sh": strings.Replace(start, "DIR/", "DIR/new/", 1)}},
		{name: "no data", empty: true, scripts: map[string]string{"start.sh": strings.Replace(start, "dir data", "dir other", 1)}},
		{name: "a computed flag", scripts: map[string]string{"start.sh": strings.Replace(start, "m1", "$(hostname)", 1)}},
		{name: "a backup", scripts: map[string]string{"save.sh": "#!/bin/sh\netcdctl snapshot save data\n"}},
		{name: "anyone can write it", scripts: map[string]string{"start.sh": start}, mode: 0o022},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			errs := []error{os.MkdirAll(dir+"/data/member", 0o700), os.WriteFile(dir+"/log", nil, 0o600)}
			for name, text := range c.scripts {
				file := filepath.Join(dir, name)
				errs = append(errs, os.WriteFile(file, []byte(strings.ReplaceAll(text, "DIR", dir)), 0o600), os.Chmod(file, 0o755|c.mode))
			}
			if slices.ContainsFunc(errs, func(err error) bool { return err != nil }) {
				t.Fatal(errs)
			}
			s := withScriptedIn(t.Context(), Scan{}, []string{dir})
			if (len(s.Members) == 1) != c.found || (len(s.Empty) == 1) != c.empty || (len(s.Unread) > 0) != (c.unread != "") ||
				c.unread != "" && !strings.Contains(s.Unread[0].Error(), c.unread) {
				t.Fatalf("got %+v", s)
			}
			if c.found && (s.Members[0].Spec.Command[0] != dir+"/etcd" || s.Members[0].Spec.Log != dir+"/log") {
				t.Errorf("got %+v", s.Members[0].Spec)
			}
		})
	}
}

func TestRootFollowsNoOtherUsersScript(t *testing.T) {
	script, owner := t.TempDir()+"/start.sh", os.Geteuid()
	err := os.WriteFile(script, nil, 0o600)
	if owner == 0 && err == nil {
		owner = 65534
		err = os.Chown(script, owner, -1)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := mayFollow(script, 0, ""); err == nil || !strings.Contains(err.Error(), "run the command as that user") {
		t.Errorf("as root: %v", err)
	}
	if err := mayFollow(script, 0, strconv.Itoa(owner)); err != nil {
		t.Errorf("with its owner's sudo: %v", err)
	}
	if err := mayFollow(script, owner, ""); err != nil {
		t.Errorf("as its owner: %v", err)
	}
}
