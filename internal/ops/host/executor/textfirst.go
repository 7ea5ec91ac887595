package executor

import (
	"maps"
	"slices"
	"strings"

	"theseus/internal/base/lazy"
	"theseus/internal/base/lists"
	"theseus/internal/etcd/setting"
)

var (
	// programWord matches what may name a member's program: a path, an image or a variable.
	programWord = lazy.Regexp(`(?m)((?:(?:etcd|theseus)[\w.:-]*|\$\{?\w+\}?)["']?(?: serve)?)(?:[ \t;]|$)`)
	runWord     = lazy.Regexp(`((?:docker|podman|nerdctl)(?: container)? +(?:run|create))\s`)
)

// firstVariants returns the texts that may have a new setting, although there is no other flag or variable beside which
// it could go. A script comes before the files that it reads, which others may share.
func firstVariants(texts Texts, e setting.Edit) (all []Texts) {
	if e.Unset || !e.Before.Unset || e.Source == setting.FromFile {
		return nil
	}
	isScript := func(file string) bool { return strings.HasPrefix(texts[file], "#!") }
	files := slices.Sorted(maps.Keys(texts))
	for _, file := range lists.AppendNew(lists.Filter(files, isScript), files...) {
		text := texts[file]
		insert := func(at int, words string) {
			edited := maps.Clone(texts)
			edited[file] = text[:at] + words + text[at:]
			all = append(all, edited)
		}
		if e.Source == setting.FromFlag {
			for _, m := range slices.Backward(programWord().FindAllStringSubmatchIndex(text, -1)) {
				insert(m[3], " --"+e.Flag+"="+quoteValue(e.Value))
			}
			continue
		}
		assignment, top := setting.VariableOf(e.Flag)+"="+quoteValue(e.Value), 0
		if isScript(file) {
			top = strings.IndexByte(text, '\n') + 1
		}
		insert(top, "export "+assignment+"\n")
		if m := runWord().FindStringSubmatchIndex(text); m != nil {
			insert(m[3], " -e "+assignment)
		}
	}
	return all[:min(len(all), maxTrials)]
}
