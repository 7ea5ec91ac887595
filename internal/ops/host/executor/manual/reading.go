package manual

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/base/shellquote"
	"theseus/internal/ops/host/executor"
	"theseus/internal/ops/host/launch"
)

// reading is one way to read a launcher, which can be repeated with other texts.
type reading struct {
	file   string
	format launch.Format
	by     launch.Caller
	files  launch.ScriptFiles
}

// starts returns those that the launcher would have if its files had these texts.
func (r reading) starts(texts executor.Texts) []launch.Start {
	files := r.files
	files.Read = func(file string) ([]byte, error) {
		if text, ok := texts[path.Clean(file)]; ok {
			return []byte(text), nil
		}
		return r.files.Read(file)
	}
	return launch.Survey(r.file, r.format, texts[r.file], r.by, files)
}

// load returns the starts of the launcher with a text, and the texts of all the files that it reads.
func (r reading) load(text string) ([]launch.Start, executor.Texts) {
	texts := executor.Texts{r.file: text}
	read := r.files.Read
	r.files.Read = func(file string) ([]byte, error) {
		text, err := read(file)
		if err == nil {
			texts[path.Clean(file)] = string(text)
		}
		return text, err
	}
	return r.starts(texts), texts
}

// span is a word in a file.
type span struct {
	file     string
	from, to int
}

func (s span) in(texts executor.Texts) string { return texts[s.file][s.from:s.to] }

func (s span) replaced(texts executor.Texts, by string) executor.Texts {
	edited := maps.Clone(texts)
	edited[s.file] = texts[s.file][:s.from] + by + texts[s.file][s.to:]
	return edited
}

// maxWordTrials bounds the words that are tried for one program.
const maxWordTrials = 500

// programWord finds the word whose replacement changes the program of the i-th start, and nothing else.
func (r reading) programWord(texts executor.Texts, i int) (span, bool) {
	before := r.starts(texts)
	words := programWords(r.file, texts)
	return lists.Find(words[:min(len(words), maxWordTrials)], func(w span) bool {
		return r.gives(w.replaced(texts, shellquote.Word(executor.Probe)), before, i, executor.Probe)
	})
}

// gives reports whether with these texts the i-th start has a program, and is otherwise as before. To replace the call
// of a function or of another script would skip whatever else that does.
func (r reading) gives(texts executor.Texts, before []launch.Start, i int, program string) bool {
	after := r.starts(texts)
	if len(after) != len(before) || i >= len(after) {
		return false
	}
	was, now := before[i], after[i]
	return now.Call.Path() == program && now.Dir == was.Dir && slices.Equal(now.Callers, was.Callers) &&
		maps.Equal(now.Settings().Values(), was.Settings().Values())
}

var (
	word         = lazy.Regexp("[^\\s\"'=;&|()`]+")
	variableWord = lazy.Regexp(`^\$(\w+|\{\w+\})$`)
)

// programWords returns the words that may name a program, the best first: those of the main file before the others, and
// a path before the variable that has it. A bare name in an assignment comes last, since it may also name a pid file.
func programWords(main string, texts executor.Texts) (all []span) {
	rank := map[span]int{}
	for file, text := range texts {
		for _, at := range word().FindAllStringIndex(text, -1) {
			w := span{file, at[0], at[1]}
			assigned := strings.HasSuffix(strings.TrimRight(text[:w.from], `"'`), "=")
			switch name := w.in(texts); {
			case variableWord().MatchString(name):
				rank[w] = 3
			case strings.Contains(name, "/") && (strings.Contains(path.Base(name), "$") || launch.IsMember(name)):
				rank[w] = 1
			case launch.IsMember(name) && assigned:
				rank[w] = 4
			case launch.IsMember(name):
				rank[w] = 1
			case strings.Contains(name, "/"):
				rank[w] = 5
			}
		}
		parsed, err := launch.ParseShell(text)
		if err != nil {
			continue
		}
		for node := range syntax.Preorder(parsed) { // a word with a command in it, or with quotes around a part
			if n, ok := node.(*syntax.Word); ok && launch.Constant(n) == "" {
				w := span{file, int(n.Pos().Offset()), int(n.End().Offset())}
				if w.to <= len(text) && strings.ContainsAny(w.in(texts), "/(`") && !strings.Contains(w.in(texts), "\n") {
					rank[w] = cmp.Or(rank[w], 2)
				}
			}
		}
	}
	order := func(w span) int {
		if w.file == main {
			return rank[w]
		}
		return rank[w] + 10
	}
	return slices.SortedFunc(maps.Keys(rank), func(a, b span) int {
		return cmp.Or(order(a)-order(b), cmp.Compare(a.file, b.file), a.from-b.from, a.to-b.to)
	})
}

// line describes the i-th of the launcher's starts.
func (r reading) line(texts executor.Texts, all []launch.Start, i int) Start {
	s := Start{File: r.file, Line: 1, Launch: all[i]}
	w, found := r.programWord(texts, i)
	if !found {
		return s
	}
	s.File, s.written = w.file, w.in(texts)
	s.Line += strings.Count(texts[w.file][:w.from], "\n")
	before := strings.TrimRight(texts[w.file][:w.from], `"'`)
	if all[i].Call.Serve {
		s.called = strings.HasPrefix(texts[w.file][w.to:], " "+launch.ServeWord)
	} else if edited := w.replaced(texts, executor.Probe+" "+launch.ServeWord); !strings.HasSuffix(before, "=") || all[i].Section != "" {
		s.called = r.gives(edited, all, i, executor.Probe) && r.starts(edited)[i].Call.Serve
	}
	return s
}
