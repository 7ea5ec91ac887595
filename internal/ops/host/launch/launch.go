package launch

import (
	"cmp"
	"errors"
	"path"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/etcd/setting"
)

// Launch is how a program is started.
type Launch struct {
	Args    []string // without the program
	Env     map[string]string
	Dir     string // the working directory
	User    string // user[:group]; empty if it is not changed
	Call    Call
	Forked  bool     // a script starts it without exec, so a signal to that script does not reach it
	Deletes []string // what a script always removes first, with rm -r
	// Config is the text that a script first writes to the member's configuration file, or "". A filter such as sed or
	// envsubst is taken to pass on its template.
	Config string
}

// Settings returns those of l. They include a configuration file only if a script writes it.
func (l Launch) Settings() setting.Member { return setting.ReadAll(l.Args, l.Env, l.Config) }

// Unknown stands for text that only running a script would tell, such as a command's output.
const Unknown = "$(?)"

// AnyVariable is among the variables of a script that exports some under names that are not known.
const AnyVariable = "ETCD_" + Unknown

// ComputedPart matches [Unknown], and a reference that only the kubelet can resolve.
var ComputedPart = lazy.Regexp(`\$\([^)]*\)`)

// Computed reports whether a part of text is known only when the member starts.
func Computed(text string) bool { return ComputedPart().MatchString(text) }

// MayBe reports whether a text, which may have [Unknown] parts, can turn out to be value.
func MayBe(text, value string) bool {
	parts := strings.Split(text, Unknown)
	rest, ok := strings.CutPrefix(value, parts[0])
	if len(parts) == 1 {
		return ok && rest == ""
	}
	for _, part := range parts[1 : len(parts)-1] {
		if ok {
			_, rest, ok = strings.Cut(rest, part)
		}
	}
	return ok && strings.HasSuffix(rest, parts[len(parts)-1])
}

// ErrOpaque matches the error for a definition that does not show how it starts the member.
var ErrOpaque = errors.New("the definition does not show how the member starts")

// Opaque returns an error with the text of err that also matches [ErrOpaque].
func Opaque(err error) error { return opaqueError{err} }

type opaqueError struct{ error }

func (e opaqueError) Unwrap() []error { return []error{e.error, ErrOpaque} }

// ServeWord is what stands before a member's own arguments when the program is a
// Theseus under its own name: it takes etcd's flags behind its word serve, and
// without the word only when it is called by the name etcd.
const ServeWord = "serve"

// Call is how a definition calls its program. The zero value means that it is not known.
type Call struct {
	Program string // behind any launcher or wrapper script that can be read
	Link    string // the link named etcd through which it is called, if any
	Renamed bool   // it runs under another name
	Serve   bool   // ServeWord comes first
}

// MemberArgs returns args without serveWord: the same arguments whichever program has them.
func MemberArgs(args []string) []string {
	if len(args) > 0 && args[0] == ServeWord {
		return args[1:]
	}
	return args
}

// DataDir returns the absolute path of the data directory of a member with args and env, as the member
// sees it, or "" if it reads a configuration file. dir is the member's working directory.
func DataDir(args []string, env map[string]string, dir string) string {
	if data := setting.Read(args, env).DataDir(); data != "" {
		return From(dir)(data)
	}
	return ""
}

// From says where a path is that is named from the working directory dir.
func From(dir string) func(string) string {
	return func(p string) string {
		if path.IsAbs(p) {
			return p
		}
		if strings.Contains(dir, Unknown) { // ".." must not remove that part
			p = strings.ReplaceAll(p, "..", Unknown)
		}
		return path.Join("/", dir, p)
	}
}

// CallOf returns the call that a definition makes with a path and the words after it.
func CallOf(file string, words []string) Call {
	c := Call{Program: Unlinked(file), Serve: len(words) > 0}
	if c.Program != file {
		c.Link = file
	}
	return c
}

// Path returns the file that c executes.
func (c Call) Path() string { return cmp.Or(c.Link, c.Program) }

// LinkPath matches PROGRAM.links/SERVICE/etcd, the symbolic link through which a definition starts Theseus.
var LinkPath = lazy.Regexp(`(/[\w.+@/-]+)\.links/[\w.@-]+/etcd`)

// Unlinked returns the program of such a link, and any other path as it is.
func Unlinked(file string) string {
	if m := LinkPath().FindStringSubmatch(file); m != nil && m[0] == file {
		return m[1]
	}
	return file
}

// NamesProgram reports whether argv passes the name of etcd to the Theseus image's entrypoint,
// as in "docker run IMAGE etcd --name a".
func NamesProgram(argv []string) bool {
	return len(argv) > 1 && path.Base(argv[0]) == "theseus" && path.Base(argv[1]) == "etcd" && !strings.HasPrefix(argv[1], "-")
}

// memberName matches the file names of members' programs, and none of etcd's tools.
var memberName = lazy.Regexp(`^(etcd|theseus)([-_.\d][\w.+-]*)?$`)

// IsMember reports whether a path has the name of a member's program.
func IsMember(program string) bool { return memberName().MatchString(path.Base(program)) }

// IsEtcdFlag reports whether word is a flag of some release of etcd.
func IsEtcdFlag(word string) bool {
	name, _, _ := strings.Cut(strings.TrimLeft(word, "-"), "=")
	_, known := setting.History()[name]
	return known && strings.HasPrefix(word, "-")
}
