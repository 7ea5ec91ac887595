package embed

import (
	"os"
	"path/filepath"
	"strings"

	"go.uber.org/zap"

	"theseus/config"
)

// defaultDirSuffix follows the member's name in the default data directory.
const defaultDirSuffix = ".etcd"

// formerPlaces returns the directories that may hold a birth record from before a change of the member's
// name or data directory. By hand, a new --data-dir asks for a new cluster, and so does anything on loopback.
func formerPlaces(c *config.Config, service bool) []string {
	switch {
	case c.BirthRecord != "auto":
		return nil // the record does not move with the data directory
	case service:
		return []string{filepath.Dir(filepath.Clean(c.ResolvedDataDir())), "."}
	case c.DataDir == "" && !c.Private():
		return []string{"."}
	}
	return nil
}

// sayOtherData warns a member without data of the directories that it may have had under another name.
// They may belong to other members, so only a birth record is a reason to refuse.
func sayOtherData(lg *zap.Logger, dir, name string) {
	if others := dataOfOtherNames(dir, name); len(others) > 0 {
		lg.Warn("starting without data, but there is data under another member name; if this member was renamed, "+
			"stop it and set --data-dir to its old directory", zap.String("data-dir", dir), zap.Strings("found", others))
	}
}

// dataOfOtherNames returns the data directories beside dir, if that is named after the member.
func dataOfOtherNames(dir, name string) (found []string) {
	suffix, named := strings.CutPrefix(filepath.Base(dir), name)
	if !named || (suffix != "" && suffix != defaultDirSuffix) {
		return nil
	}
	parent := filepath.Dir(filepath.Clean(dir))
	entries, _ := os.ReadDir(parent) // it need not exist yet
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), suffix) {
			continue
		}
		other := filepath.Join(parent, e.Name())
		if _, err := os.Stat(filepath.Join(other, "member", "snap")); err == nil {
			found = append(found, other)
		}
	}
	return found
}
