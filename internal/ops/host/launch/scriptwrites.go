package launch

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
)

// This file follows what a script writes to files, since it may write the member's configuration at each start.

// chunk is a text, or the contents of a file of the host, which is read only if they are needed.
type chunk struct{ text, file string }

// content is what a command prints.
type content []chunk

// maxChunks bounds a content. A longer one is [Unknown].
const maxChunks = 512

var unknownContent = content{{text: Unknown + "\n"}}

func (c content) followedBy(more content) content {
	if len(c)+len(more) > maxChunks {
		return unknownContent
	}
	return slices.Concat(c, more)
}

// writtenFiles has the contents of the files that a script may have written, by their clean paths.
type writtenFiles map[string]content

// merged returns the files that either of two branches may have written.
func (w writtenFiles) merged(other writtenFiles) writtenFiles {
	if w == nil {
		return other
	}
	for file, theirs := range other {
		ours := w[file]
		switch n := min(len(ours), len(theirs)); {
		case !slices.Equal(ours[:n], theirs[:n]):
			w[file] = unknownContent
		case len(theirs) > len(ours):
			w[file] = theirs
		}
	}
	return w
}

// streams are a statement's standard input and output. Each is nil if it is not followed.
type streams struct {
	in  content
	out *content
}

// redirected runs a command with its redirections.
func (r *scriptReader) redirected(all []*syntax.Redirect, run func()) {
	outer := r.streams
	var out content
	target, appends := "", false
	for _, to := range all {
		switch to.Op {
		case syntax.Hdoc, syntax.DashHdoc:
			r.streams.in = content{{text: r.document(to)}}
		case syntax.WordHdoc:
			r.streams.in = content{{text: r.literal(to.Word) + "\n"}}
		case syntax.RdrIn:
			r.streams.in = r.contentOf(r.literal(to.Word))
		case syntax.RdrOut, syntax.RdrClob, syntax.RdrAll, syntax.AppOut, syntax.AppAll, syntax.DplOut:
			if to.N != nil && to.N.Value != "1" {
				continue
			}
			if r.streams.out = &out; to.Op != syntax.DplOut {
				target, appends = r.pathOf(r.literal(to.Word)), to.Op == syntax.AppOut || to.Op == syntax.AppAll
			}
		default:
		}
	}
	run()
	if r.streams = outer; target != "" {
		r.write(target, out, appends)
	}
}

// piped gives the output of one command to another.
func (r *scriptReader) piped(first, second func()) {
	outer := r.streams
	var between content
	r.streams.out = &between
	first()
	r.streams = streams{between, outer.out}
	second()
	r.streams = outer
}

var leadingTabs = lazy.Regexp(`(?m)^\t+`)

// document expands a here-document.
func (r *scriptReader) document(to *syntax.Redirect) string {
	if to.Hdoc == nil {
		return ""
	}
	text := to.Hdoc.Lit()
	if delimiter := to.Word.Lit(); delimiter != "" && !strings.Contains(delimiter, `\`) {
		var err error
		if text, err = r.expandDocument(to.Hdoc); err != nil || len(text) > maxValueBytes {
			return Unknown
		}
	}
	if to.Op == syntax.DashHdoc {
		return leadingTabs().ReplaceAllString(text, "")
	}
	return text
}

func (r *scriptReader) expandDocument(w *syntax.Word) (_ string, err error) {
	defer recoverExpansion(&err)
	return expand.Document(r.config(), w)
}

func (r *scriptReader) pathOf(name string) string { return path.Clean(From(r.dir)(name)) }

func (r *scriptReader) contentOf(name string) content {
	if c, ok := r.written[r.pathOf(name)]; ok {
		return c
	}
	return content{{file: r.pathOf(name)}}
}

func (r *scriptReader) write(file string, c content, appends bool) {
	if file == r.probed { // it is written only once, if it is missing
		return
	}
	if r.written == nil {
		r.written = writtenFiles{}
	}
	if appends {
		c = r.contentOf(file).followedBy(c)
	}
	if len(r.written) < maxChunks {
		r.written[file] = append(content{}, c...)
	}
}

// noteOutput follows what a command prints, and the files that it copies.
func (r *scriptReader) noteOutput(argv []string) {
	argv = argv[ProgramAt(argv):]
	operands := lists.Filter(argv[1:], func(word string) bool { return !isFlag(word) })
	last := len(operands) - 1
	var out content
	switch name := path.Base(argv[0]); name {
	case "echo", "printf":
		out = content{{text: printedBy(name, argv[1:])}}
	case "cat":
		for _, file := range operands {
			out = out.followedBy(r.contentOf(file))
		}
		if last < 0 {
			out = r.streams.in
		}
	case "sed", "envsubst":
		if out = r.streams.in; name == "sed" && out == nil && last > 0 {
			out = r.contentOf(operands[last])
		}
	case "tee":
		out = r.streams.in
		for _, file := range operands {
			r.write(r.pathOf(file), out, slices.Contains(argv, "-a") || slices.Contains(argv, "--append"))
		}
	case "cp", "mv", "install":
		if last > 0 && !slices.Contains(argv, "-n") {
			from, to := operands[last-1], r.pathOf(operands[last])
			if strings.HasSuffix(operands[last], "/") {
				to = path.Join(to, path.Base(from))
			}
			r.write(to, r.contentOf(from), false)
		}
	case "[", "test", ":", "true", "cd", "set", "shift", "return":
	default:
		out = unknownContent
	}
	if r.streams.out != nil {
		*r.streams.out = r.streams.out.followedBy(out)
	}
}

// wideField matches a conversion of printf that pads its value without bound.
var wideField = lazy.Regexp(`%[-+ ]?\d{3}`)

// printedBy returns the output of echo or printf.
func printedBy(command string, args []string) string {
	if command == "echo" {
		end := "\n"
		for ; len(args) > 0 && isFlag(args[0]) && strings.Trim(args[0], "-ne") == ""; args = args[1:] {
			if strings.Contains(args[0], "n") {
				end = ""
			}
		}
		args = []string{"%b" + end, strings.Join(args, " ")}
	}
	if len(args) == 0 || wideField().MatchString(args[0]) {
		return Unknown + "\n"
	}
	var out strings.Builder
	for format, rest := args[0], args[1:]; out.Len() <= maxValueBytes; {
		text, used, err := expand.Format(&expand.Config{}, format, rest)
		if err != nil {
			break
		}
		if out.WriteString(text); used == 0 || used >= len(rest) {
			return out.String()
		}
		rest = rest[used:]
	}
	return Unknown + "\n"
}

// writtenText returns the text of a file, if a script has written it.
func (r *commandReader) writtenText(file string) (string, bool) {
	file = path.Clean(file)
	c, ok := r.written[file]
	if !ok || slices.Equal(c, content{{file: file}}) { // a filter changes it in place
		return "", false
	}
	var all strings.Builder
	for _, part := range c {
		if part.file != "" {
			part.text = Unknown + "\n"
			if part.file != file && !Computed(part.file) && r.files.Read != nil {
				if text, err := r.files.Read(part.file); err == nil {
					part.text = string(text)
				}
			}
		}
		if all.WriteString(part.text); all.Len() > maxValueBytes {
			return Unknown, true
		}
	}
	return all.String(), true
}

// writtenConfig returns the value of [Launch.Config].
func (r *commandReader) writtenConfig(l Launch) string {
	name := setting.Read(l.Args, l.Env).ConfigFile()
	if name == "" {
		return ""
	}
	text, _ := r.writtenText(From(l.Dir)(name))
	return text
}
