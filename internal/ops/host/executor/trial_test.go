package executor

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"theseus/internal/ops/host/launch"
	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// definedAs is a stopped member with a definition.
type definedAs struct {
	Executor
	definition Definition
	program    string
}

func (x definedAs) Definition(context.Context) (Definition, error) { return x.definition, nil }

func (x definedAs) Inspect(context.Context) (State, error) {
	return State{Program: Program{Binary: x.program}}, nil
}

func hostOf(d Definition, program string) *Host {
	host := NewHost(Spec{Kind: string(KindProcess)})
	host.Member = definedAs{definition: d, program: program}
	return host
}

// trialDir enters a directory that everybody can reach. In it, etcd prints its user and the variable SECRET. It runs
// only with ArchVariable.
func trialDir(t *testing.T) (dir string, shell func(line string)) {
	dir = t.TempDir()
	t.Chdir(dir)
	shell = func(line string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), "sh", "-ec", line).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", line, err, out)
		}
	}
	const etcd = `#!/bin/sh
[ -n "$ETCD_UNSUPPORTED_ARCH" ] || exit 1
echo "etcd Version: 3.4.0 user=$(id -u) arch=$ETCD_UNSUPPORTED_ARCH secret=$SECRET."
echo "Go OS/Arch: linux/arm64"`
	if err := os.WriteFile("etcd", []byte(etcd), 0o700); err != nil {
		t.Fatal(err)
	}
	shell("chmod 755 . .. etcd")
	return dir, shell
}

func needRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		cluster.Missing(t, "needs root")
	}
}

func TestVersionIsAskedWithTheArchitecture(t *testing.T) {
	dir, _ := trialDir(t)
	p := Program{Binary: dir + "/etcd"}
	for value, want := range map[string]string{"": runtime.GOARCH, "$(?)": runtime.GOARCH, "arm": "arm"} {
		d := Definition{Env: map[string]string{ArchVariable: value, "SECRET": "x"}}
		got, err := hostOf(d, "").TellVersion(t.Context(), p)
		if err != nil || !strings.Contains(got, "arch="+want+" secret=.") {
			t.Errorf("the member has %q: got %q, %v", value, got, err)
		}
	}
	if got, err := VersionHere(t.Context(), p.Binary); err != nil || !strings.Contains(got, "arch="+runtime.GOARCH) {
		t.Errorf("on this machine: got %q, %v", got, err)
	}
}

func TestStartNeedsTheArchitectureInTheDefinition(t *testing.T) {
	dir, _ := trialDir(t)
	for value, refused := range map[string]bool{"": true, "arm64": false} {
		d := Definition{Env: map[string]string{ArchVariable: value}}
		host := hostOf(d, "")
		c, err := host.Binary(t.Context(), host.Member, Program{Binary: dir + "/etcd"}, "")
		if err == nil {
			err = c.Check(t.Context(), d)
		}
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), ArchVariable+"=arm64") {
			t.Errorf("the member has %q: %v", value, err)
		}
	}
}

func TestTrialRunsAsTheMembersUser(t *testing.T) {
	short.SkipSlow(t)
	needRoot(t)
	t.Setenv("SECRET", "the operator's")
	for name, c := range map[string]struct{ owner, setUp, want string }{
		"root's program":               {"4321:4321", "", "user=4321 arch=" + runtime.GOARCH + " secret=."},
		"the user's program":           {"4321", "chown 4321 bin/etcd", "user=4321"},
		"a member that runs as root":   {"", "", "user=65534 arch=" + runtime.GOARCH + " secret=."},
		"root runs a user's program":   {"", "chown 4400 bin/etcd", "user=65534"},
		"that only its owner may run":  {"", "chown 4400 bin/etcd; chmod 700 bin/etcd", "user=4400"},
		"in a user's private home":     {"", "chown 4400 bin; chmod 700 bin", "user=4400"},
		"that only root may run":       {"", "chown 4400 bin; chmod 700 bin/etcd", "can change"},
		"that fails for others":        {"", `chown 4400 bin; echo '; [ "$(id -u)" = 0 ]' >>bin/etcd`, "get the version"},
		"root's, and fails for others": {"", `echo '; [ "$(id -u)" = 0 ]' >>bin/etcd`, "user=0"},
		"closed, and root's":           {"4321", "chmod 750 bin", "user=0 arch=" + runtime.GOARCH + " secret=."},
		"below root's private home":    {"4321", "chmod 700 bin; chown 4400 bin/etcd", "user=0"},
		"denied by a policy":           {"4321", `printf '#!/bin/sh\necho "env: $0: Operation not permitted" >&2; exit 126' >bin/etcd`, "fapolicyd-cli --file add /"},
		"failing for another reason":   {"4321", `printf '#!/bin/sh\nexit 126' >bin/etcd`, "architecture"},
		"closed by its owner":          {"4321", "chown 4321 bin/etcd; chmod 601 bin/etcd", "can change"},
		"in a third user's place":      {"4321", "chown 4400 bin; chmod 700 bin", "can change"},
		"writable by a group":          {"4321", "chgrp 4400 bin; chmod 770 bin", "can change"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, shell := trialDir(t)
			shell("install -d bin; mv etcd bin; " + c.setUp)
			got, err := hostOf(Definition{Owner: c.owner}, "").TellVersion(t.Context(), Program{Binary: dir + "/bin/etcd"})
			if err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestExposedPart(t *testing.T) {
	short.SkipSlow(t)
	needRoot(t)
	for setUp, want := range map[string]string{
		"":                             "",
		"chown 4400 bin/etcd":          "/bin/etcd",
		"chmod 775 bin/etcd":           "/bin/etcd",
		"chmod 757 bin":                "/bin",
		"chmod 1777 bin":               "",
		"chown 4400 .":                 "/",
		"chmod 700 .; chown -R 4400 *": "",
		"chmod +t bin/etcd":            "/bin/etcd",
		"rm bin/etcd":                  "/bin/etcd",
		"ln -sf etcd bin/loop; ln -sf loop bin/etcd":                                       "/bin/etcd",
		"mv bin/etcd .; ln -s ../etcd bin":                                                 "",
		"mv bin/etcd .; ln -s ../etcd bin; chmod 1777 bin; chown -h 4400 bin/etcd":         "/bin/etcd",
		"mv bin/etcd .; ln -s ../etcd bin; chmod 700 bin; chown 4400 etcd":                 "/etcd",
		"mv bin real; install -d -o 4400 via; ln -s ../real via/on; ln -s $PWD/via/on bin": "/via",
	} {
		dir, shell := trialDir(t)
		shell("install -d bin; mv etcd bin; " + setUp)
		if want != "" {
			want = filepath.Join(dir, want)
		}
		if got, err := NewHost(Spec{}).ExposedPart(t.Context(), dir+"/bin/etcd"); got != want || err != nil {
			t.Errorf("after %q: got %q, %v, want %q", setUp, got, err, want)
		}
	}
}

// Without a way to change the user, root still runs its own program, and no other.
func TestTrialWithoutSetpriv(t *testing.T) {
	needRoot(t)
	for _, c := range []struct{ hidden, setUp, want string }{
		{"setpriv", "chown 4400 etcd", "user=65534"},
		{"setpriv su", "true", "user=0"},
		{"setpriv su", "chown 4400 etcd", "can change"},
	} {
		t.Run("", func(t *testing.T) {
			dir, shell := trialDir(t)
			shell("install -d tools; for tool in " + c.hidden + "; do ln -s /bin/false tools/$tool; done; " + c.setUp)
			t.Setenv("PATH", dir+"/tools:"+os.Getenv("PATH"))
			got, err := hostOf(Definition{}, "").TellVersion(t.Context(), Program{Binary: dir + "/etcd"})
			if got += fmt.Sprint(err); !strings.Contains(got, c.want) {
				t.Errorf("%+v: got %q", c, got)
			}
		})
	}
}

func TestVersionHereIsNotAskedByRoot(t *testing.T) {
	needRoot(t)
	t.Setenv("SECRET", "the operator's")
	for setUp, want := range map[string]string{
		"true":                            "user=65534 arch=" + runtime.GOARCH + " secret=.",
		"chmod 700 .":                     "user=65534",
		"chmod 700 . etcd":                "user=0 arch=" + runtime.GOARCH + " secret=.",
		"chown 4400 . etcd; chmod 700 .":  "user=65534",
		"chown 4400 etcd; chmod 700 etcd": "user=4400",
		"chown 4400 .; chmod 700 etcd":    "can change",
		`chown 4400 .; echo '; [ "$(id -u)" = 0 ]' >>etcd`: "exit status 1",
	} {
		_, shell := trialDir(t)
		shell(setUp)
		got, err := VersionHere(t.Context(), "./etcd")
		if got += fmt.Sprint(err); !strings.Contains(got, want) {
			t.Errorf("after %q: got %q, want %q", setUp, got, want)
		}
	}
}

// The copy belongs to root, and fails for every other user to have root try it.
func TestKeptCopyOfAUsersProgramIsNotTriedAsRoot(t *testing.T) {
	needRoot(t)
	dir, shell := trialDir(t)
	shell(`install -d -m 777 ran; printf '\n: >%s/ran/"$(id -u)"; [ "$(id -u)" = 0 ]' "$PWD" >>etcd; chown 4400 etcd`)
	host := hostOf(Definition{}, "")
	host.Spec.PIDFile = dir + "/pid"
	kept := Program{Binary: dir + "/pid" + KeptSuffix + "/1/etcd"}
	if err := host.keepAs(t.Context(), dir+"/etcd", kept, ""); err == nil {
		t.Error("the copy has told its version")
	}
	shell(`[ "$(ls ran)" = 65534 ]`)
}

func TestRootTriesNoStartOfAUsersProgram(t *testing.T) {
	needRoot(t)
	dir, shell := trialDir(t)
	if exec.CommandContext(t.Context(), "unshare", "-m", "-n", "-p", "-f", "true").Run() != nil {
		cluster.Missing(t, "needs namespaces")
	}
	shell("install -o 4400 /bin/true etcd")
	start := Scratch{Definition: OnHost(launch.Launch{Dir: dir}, nil), DataDir: dir + "/data"}
	_, err := hostOf(Definition{}, "").isolation(dir+"/etcd").Run(t.Context(), start)
	if untried, ok := errors.AsType[*UntriedError](err); !ok || !strings.Contains(untried.Why, "can change "+dir+"/etcd") {
		t.Errorf("got %v", err)
	}
}

func TestCopiesAreNotTriedAsRoot(t *testing.T) {
	needRoot(t)
	dir, shell := trialDir(t)
	shell(`install -d -m 777 ran; printf '\n: >%s/ran/"$(id -u)"' "$PWD" >>etcd; cp /bin/true own`)
	host := hostOf(Definition{Owner: "4321"}, "")
	host.Spec.PIDFile = dir + "/pid"
	kept, err := host.Keep(t.Context(), State{Program: Program{Binary: dir + "/etcd"}}, "1")
	if err == nil {
		err = host.ReplaceProgram(t.Context(), dir+"/own", kept.Binary)
	}
	if err != nil {
		t.Fatal(err)
	}
	shell(`[ "$(ls ran)" = 4321 ]`)
}

func TestFileCapabilities(t *testing.T) {
	needRoot(t)
	dir, shell := trialDir(t)
	shell("install /bin/sleep own")
	if out, err := exec.CommandContext(t.Context(), "setcap", "cap_net_bind_service=ep", "own").CombinedOutput(); err != nil {
		cluster.Missing(t, "needs setcap: %v: %s", err, out)
	}
	own, d := dir+"/own", Definition{Owner: "4321", Env: map[string]string{ArchVariable: "arm64"}}
	host := hostOf(d, own)
	check := func() error {
		c, err := host.Binary(t.Context(), host.Member, Program{Binary: dir + "/etcd"}, "")
		if err != nil {
			return err
		}
		return c.Check(t.Context(), d)
	}
	if err := check(); err == nil || !strings.Contains(err.Error(), "run setcap") {
		t.Errorf("a program without the capability: %v", err)
	}
	shell("setcap cap_net_bind_service,cap_chown=ep etcd")
	if err := check(); err != nil {
		t.Errorf("a program with the capability: %v", err)
	}
	if _, err := host.Script(t.Context(), TrialFunctions+capabilityFunctions+keepScript, own, dir+"/kept/etcd"); err != nil {
		t.Fatal(err)
	}
	shell("getcap kept/etcd | grep net_bind")
	if err := host.ReplaceProgram(t.Context(), own, "/bin/true"); err != nil {
		t.Fatal(err)
	}
	shell("cmp own /bin/true; getcap own | grep net_bind")
}
