package rehearsal

import (
	"maps"
	"slices"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
)

// Copies returns how many members [BeforeRun] copies: one if nothing that a copy takes along differs between them.
func Copies(members []facts.Member) int {
	differs := func(m facts.Member) bool {
		return facts.ReleaseOf(m) != facts.ReleaseOf(members[0]) || !maps.Equal(copiedSettings(m), copiedSettings(members[0]))
	}
	if slices.ContainsFunc(members, differs) {
		return len(members)
	}
	return 1
}

// copiedSettings returns the settings that a member's copy gets, without the names of its certificates and keys.
func copiedSettings(m facts.Member) map[string]string {
	files := slices.Concat(slices.Collect(maps.Keys(keyFlags)), slices.Collect(maps.Values(keyFlags)), trustFlags)
	copied := map[string]string{}
	for name, value := range setting.ReadAll(m.Args, m.Env, m.File).Values() {
		if slices.Contains(files, name) {
			value = ""
		}
		if stays(name) == "" {
			copied[name] = value
		}
	}
	return copied
}
