package process

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"theseus/internal/ops/host/executor"
	"theseus/test/harness/hosttest"
	"theseus/test/harness/short"
)

func TestLogBehindALink(t *testing.T) {
	for name, c := range map[string]struct {
		setUp   string
		refused bool
	}{
		"the user's link to root's directory": {"ln -s ../roots srv/logs; chown -h 4321 srv/logs", true},
		"the user's link to root's file":      {": >roots/log; ln -s ../roots srv/logs; chown -h 4321 srv/logs", true},
		"root's link, which the user renames": {": >roots/log; install -d -o 4321 srv/logs; ln -s ../../roots/log srv/logs/log", true},
		"a hard link":                         {": >roots/log; install -d -o 4321 srv/logs; ln roots/log srv/logs/log", true},
		"the user's link to their directory":  {"ln -s data srv/logs; chown -h 4321 srv/logs", false},
		"root's log in the user's directory":  {"install -d -o 4321 srv/logs; : >srv/logs/log", false},
		"root's link in root's directory":     {"chown 0 srv; ln -s $PWD/roots srv/logs", false},
		"a link to /dev/null":                 {"mkdir srv/logs; ln -s /dev/null srv/logs/log", false},
		"a link to /dev/stderr":               {"mkdir srv/logs; ln -s /dev/stderr srv/logs/log", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.spec.Log = s.dir + "/srv/logs/log"
			s.shell("umask 022; mkdir roots; " + c.setUp)
			before, _ := os.ReadDir(s.dir + "/roots")
			if err := s.CheckSwap(t.Context(), s.dir+"/etcd", nil); (err != nil) != c.refused {
				t.Errorf("CheckSwap: %v", err)
			}
			seen, _, _, err := s.look()
			must(t, err)
			f, err := seen.openLog()
			if (err != nil) != c.refused {
				t.Errorf("openLog: %v", err)
			}
			if err == nil {
				must(t, f.Close())
			}
			if after, _ := os.ReadDir(s.dir + "/roots"); c.refused && len(after) != len(before) {
				t.Error("a file was created in root's directory")
			}
		})
	}
}

func TestUsersNoteNeverRunsAsRoot(t *testing.T) {
	for name, c := range map[string]struct {
		program, then string
		starts        bool
	}{
		"the member's":        {"other", "chown 4321 pid.program", true},
		"a third user's":      {"other", "chown 4400 pid.program", false},
		"a script that turns": {"script", "chown 4321 pid.program", false},
		"a link":              {"other", "mv pid.program note; ln -s note pid.program", false},
	} {
		t.Run(name, func(t *testing.T) {
			s, ctx := newSite(t), t.Context()
			p := executor.Program{Binary: s.dir + "/" + c.program}
			hosttest.WriteFile(t, s.dir+"/script", fmt.Sprintf("#!/bin/sh\nexec %s %s/etcd \"$@\"\n", asMember, s.dir))
			hosttest.WriteFile(t, s.dir+"/other", fmt.Sprintf("#!/bin/sh\n: >%s/srv/ran\nexec %[1]s/etcd \"$@\"\n", s.dir))
			n := s.firstNote()
			n.Program = p.Binary
			must(t, s.writeNote(n))
			s.shell("chmod 755 script other; " + c.then)
			if err := s.process.CheckStart(ctx, executor.Program{}); (err == nil) != c.starts {
				t.Errorf("CheckStart: %v", err)
			}
			_, stageErr := s.Stage(ctx, p)
			_, keepErr := s.Keep(ctx, executor.State{Program: p}, "kept")
			for _, err := range []error{stageErr, keepErr, s.Swap(ctx, executor.Program{Binary: s.dir + "/etcd"})} {
				if !strings.Contains(hosttest.ErrorText(err), "pid.program") {
					t.Errorf("want a refusal of the note: %v", err)
				}
			}
			if earlier, _ := s.Recall(ctx); len(earlier) > 0 {
				t.Errorf("recalled %v", earlier)
			}
			if _, err := os.Stat(s.dir + "/srv/ran"); !errors.Is(err, os.ErrNotExist) {
				t.Error("root has run the program")
			}
			if err := s.Start(ctx); (err == nil) != c.starts {
				t.Fatalf("Start: %v", err)
			}
			if c.starts && s.running().UID != memberUID {
				t.Errorf("it runs as %d", s.running().UID)
			}
		})
	}
}

func TestRecordOutlastsTheDataDirectory(t *testing.T) {
	for then, starts := range map[string]bool{
		"chown 4400 srv":                                   true,
		"chown 0 srv; chown 4321 pid.launch":               true,
		"chown 0 srv; chown 4400 pid.launch":               false,
		"chown 0 srv; chown 4321 pid.launch; chmod 1777 .": false,
	} {
		s := newSite(t)
		s.startByHand("exec " + asMember)
		must(t, s.Stop(t.Context()))
		s.shell("rmdir srv/data; " + then)
		if err := s.Start(t.Context()); (err == nil) != starts {
			t.Errorf("%s: %v", then, err)
		} else if starts && s.running().UID != memberUID {
			t.Errorf("%s: it runs as %d", then, s.running().UID)
		}
		must(t, s.Stop(t.Context()))
	}
}

func TestMaskedVariableIsKept(t *testing.T) {
	s := newSite(t)
	s.spec.Env = append(s.spec.Env, "ETCD_ROOT_PASSWORD=hidden")
	s.startByHand("exec " + asMember)
	must(t, s.Remember(t.Context()))
	s.spec.Env[1] = "ETCD_ROOT_PASSWORD=***"
	for range 2 {
		s.restart()
		if env := s.running().Env; !slices.Contains(env, "ETCD_ROOT_PASSWORD=hidden") {
			t.Errorf("it runs with %q", env)
		}
	}
	s.spec.Env[1] = "OTHER_PASSWORD=***"
	if err := s.CheckSwap(t.Context(), s.dir+"/etcd", nil); !strings.Contains(hosttest.ErrorText(err), "masked") {
		t.Errorf("a masked variable that the member lacks: %v", err)
	}
}

func TestRootsFilesInTheUsersData(t *testing.T) {
	short.SkipSlow(t)
	for _, file := range []string{"member", "member/wal/0.wal", "member/snap/db"} {
		s := newSite(t)
		s.shell("cd srv/data; umask 077; mkdir -p member/wal member/snap; touch member/wal/0.wal member/snap/db member/snap/old.snap; " +
			"chown -R 4321 .; chown 0 member/snap/old.snap " + file)
		if err := s.Start(t.Context()); !strings.Contains(hosttest.ErrorText(err), "chown -R 4321:4321 "+s.dir+"/srv/data/member") {
			t.Errorf("%s: %v", file, err)
		}
		s.shell("chown 4321 srv/data/" + file)
		must(t, errors.Join(s.Start(t.Context()), s.Stop(t.Context())))
	}
}

func TestNiceValueBeneathALauncher(t *testing.T) {
	s := newSite(t, "nice", "-n", "2")
	s.startByHand("exec nice -n 3 nice -n 2 " + asMember)
	want := s.running().Resources.Nice
	s.restart()
	hosttest.WaitFor(t, "the member", func() bool { return len(proc{pid: hosttest.Inspect(t, s).PID}.args()) == 2 })
	if got := s.running().Resources.Nice; got != want {
		t.Errorf("its nice value is %d, want %d", got, want)
	}
}

func TestNiceBefore(t *testing.T) {
	for _, c := range []struct {
		launcher   string
		nice, want int
		root       bool
	}{
		{"nohup", -3, -3, false}, {"nice", 12, 2, false}, {"nice -n5 ionice -n 7", 7, 2, false}, {"nice -5", 7, 2, true},
		{"nice --5", -7, -2, true}, {"nice -n -5", -5, 0, true}, {"nice --adjustment=5", 0, -5, true},
		{"nice --adjustment 1 -- /bin/nice -n 2", 4, 1, true}, {"nice -n 30", 19, 0, true},
		{"nice -n -5", 0, 0, false}, {"nice -n 5", 0, 0, false},
	} {
		if got := niceBefore(strings.Fields(c.launcher), c.nice, c.root); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
