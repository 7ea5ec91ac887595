package rehearsal

import (
	"maps"
	"slices"

	"theseus/internal/etcd/facts"
	"theseus/internal/etcd/setting"
	"theseus/internal/storage/storehash"
)

// Copies returns how many members [BeforeRun] copies into dir.
func Copies(members []facts.Member, dir string) int {
	return copiesFor(members, roomFor(dir, spaceFor(members, len(members))) == nil)
}

// copiesFor lets one copy stand for members with the same release and settings, if there is no room for all, or if
// their store is large and they have no peer certificates to try on each other.
func copiesFor(members []facts.Member, roomForAll bool) int {
	differs := func(m facts.Member) bool {
		return facts.ReleaseOf(m) != facts.ReleaseOf(members[0]) || !maps.Equal(copiedSettings(m), copiedSettings(members[0]))
	}
	peerTLS := func(m facts.Member) bool {
		return slices.ContainsFunc(m.Sees, func(p facts.Peer) bool { return speaksTLS(p.Peers...) })
	}
	small := !slices.ContainsFunc(members, storehash.Large)
	if slices.ContainsFunc(members, differs) || roomForAll && (small || slices.ContainsFunc(members, peerTLS)) {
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
