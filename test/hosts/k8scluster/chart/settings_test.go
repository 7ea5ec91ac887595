package chart

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"theseus/config"
	"theseus/internal/etcd/setting"
)

// TestSettings checks the chart's list of the flags that a variable can set.
func TestSettings(t *testing.T) {
	names := slices.Collect(maps.Keys(setting.History()))
	for _, f := range config.Describe("etcd").Flags {
		names = append(names, f.Name)
	}
	names = slices.DeleteFunc(names, func(name string) bool {
		if name == "config-file" {
			return true
		}
		c, err := config.Parse(nil, []string{setting.VariableOf(name) + "=1"}, nil)
		used := func(w config.Warning) bool { return w.Message == "recognized and used environment variable" }
		return err == nil && !slices.ContainsFunc(c.Warnings, used)
	})
	slices.Sort(names)
	generated(t, chartPath+"/settings.txt", strings.Join(slices.Compact(names), "\n")+"\n")
}
