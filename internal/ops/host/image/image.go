// Package image describes how the program starts inside the container image that
// packaging/image builds. The server and the upgrade tool share these rules.
//
// The image serves two kinds of command line. Under the name etcd it behaves as etcd's own
// image does: no ETCD_* variables, and /var/lib/etcd as the working directory. As "theseus
// serve", its default command, it stores data on its volume and accepts clients on all
// interfaces. Those defaults cannot be variables of the image, because a setting that is given
// both as a flag and as a variable is fatal. The image sets Marker instead, and the program
// adds each default that the user has not overridden.
package image

import (
	"path"
	"slices"
	"strings"

	"theseus/internal/etcd/setting"
)

// These values must match packaging/image. The tests in test/hosts/packages start the real image.
const (
	Marker  = "THESEUS_IMAGE=1"     // in the environment of every container of the image
	Etcd    = "/usr/local/bin/etcd" // a link to the program
	WorkDir = "/var/lib/etcd"       // the working directory
	Volume  = "/var/lib/theseus"    // the declared volume
	DataDir = Volume + "/data"      // the default data directory of "theseus serve"
)

const dataDirDefault = "ETCD_DATA_DIR=" + DataDir

// Is reports whether environ belongs to the image or to one of its containers.
func Is(environ []string) bool { return slices.Contains(environ, Marker) }

// Command returns the command line to run in place of argv. etcd's image has no entrypoint, so
// a command written for it names its program, and that name arrives here as the first argument.
// Flags without a command are flags of serve.
func Command(argv, environ []string) []string {
	if !Is(environ) || len(argv) < 2 || path.Base(argv[0]) != "theseus" {
		return argv
	}
	switch first := argv[1]; {
	case slices.Contains([]string{"etcd", "etcdctl", "etcdutl", "theseus"}, path.Base(first)) && !strings.HasPrefix(first, "-"):
		return Command(argv[1:], environ)
	case strings.HasPrefix(first, "-") && !slices.Contains([]string{"-h", "--help", "--version"}, first):
		return slices.Concat(argv[:1], []string{"serve"}, argv[1:])
	}
	return argv
}

// Defaults returns the variables that "theseus serve" adds to environ, given its flags. A flag
// or a variable, even an empty one, overrides a default. A configuration file overrides all.
func Defaults(flags, environ []string) []string {
	env := setting.Environment(environ)
	given := setting.Read(flags, env)
	if !Is(environ) || given.ConfigFile() != "" {
		return nil
	}
	all := []string{dataDirDefault, "ETCD_LISTEN_CLIENT_URLS=http://0.0.0.0:2379", "ETCD_ADVERTISE_CLIENT_URLS=http://localhost:2379"}
	return slices.DeleteFunc(all, func(kv string) bool {
		name, _, _ := strings.Cut(kv, "=")
		flag, _ := setting.FlagOf(name)
		_, hasVariable := env[name]
		return hasVariable || given.Get(flag).Source != setting.Unset
	})
}

// Start describes a member that is about to start in the image.
type Start struct {
	AsEtcd  bool                  // the program was called as etcd, not as "theseus serve"
	Flags   []string              // the command line, without the program and "serve"
	Environ []string              // the environment of the process
	Cwd     string                // its working directory
	Dir     string                // its data directory before any default of the image; may be relative
	HasData func(dir string) bool // reports whether an absolute path holds a member's data
}

// Resolve returns the variables to add to the environment and the working directory to use.
//
// A member never starts empty next to the data that it had under another image. If its usual
// data directory is empty, Resolve looks where the same command line kept its data before:
// below /, the working directory of older etcd images, of Kubernetes' etcd image and of Theseus
// 0.2.0; on the volume, which 0.2.0 used under either name; and in etcd's default directory.
func (s Start) Resolve() (defaults []string, cwd string) {
	defaults = Defaults(s.Flags, s.Environ)
	relative := !path.IsAbs(s.Dir)
	inCwd := relative && s.HasData(path.Join(s.Cwd, s.Dir))
	inRoot := relative && !inCwd && s.Cwd == WorkDir && s.HasData(path.Join("/", s.Dir))
	if slices.Contains(defaults, dataDirDefault) {
		if s.HasData(DataDir) && (!s.AsEtcd || !inCwd) {
			return defaults, s.Cwd
		}
		if inCwd || inRoot {
			defaults = nil
		}
	}
	if s.AsEtcd {
		defaults = nil
	}
	if inRoot {
		return defaults, "/"
	}
	return defaults, s.Cwd
}
