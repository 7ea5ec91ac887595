package config_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	. "theseus/config"
	"theseus/internal/etcd/setting"
	"theseus/test/harness/compat"
)

// sample is a value that an etcd of the flag's time took, by the kind of the flag.
var sample = map[string]string{"bool": "true", "string": "x", "uint": "7", "int": "7", "duration": "7s", "urls": "http://127.0.0.1:7", "float": "0.5"}

// values are those that "x" is none of.
var values = map[string]string{
	"auto-compaction-mode": "periodic", "auto-compaction-retention": "24", "initial-cluster-state": "new", "discovery-fallback": "exit",
	"proxy": "off", "logger": "capnslog", "log-level": "debug", "log-format": "console", "metrics": "basic", "feature-gates": "InitialCorruptCheck=true",
	"backend-bbolt-freelist-type": "array", "experimental-backend-bbolt-freelist-type": "array", "v2-deprecation": "gone", "tls-min-version": "TLS1.2",
	"tls-max-version": "TLS1.3", "enable-v2": "true", "log-package-levels": "etcdserver=DEBUG", "initial-cluster": "default=http://localhost:2380",
	"config-file": "", "proxy-write-timeout": "5000",
}

// outcome is what became of one flag.
func outcome(name string, c *Config, err error) compat.Row {
	if err != nil {
		text := strings.ReplaceAll(err.Error(), "\n", " ")
		if _, why, ok := strings.Cut(text, "flag -"+name+": "); ok {
			text = why
		}
		return compat.Row{Name: "--" + name, Is: compat.Refused, Note: text}
	}
	if name == "proxy" { // TestOlderMeaning checks the refusal
		const note = "`off` is accepted with a warning; `on` and `readonly` are refused, because there is no v2 proxy"
		return compat.Row{Name: "--" + name, Is: compat.Better, Note: note}
	}
	for _, w := range c.Warnings {
		if !w.Info {
			return compat.Row{Name: "--" + name, Is: compat.Better, Note: "accepted, with the warning: " + w.Message}
		}
	}
	if name == "backend-bbolt-freelist-type" {
		return compat.Row{Name: "--" + name, Is: compat.Better, Note: "accepted and ignored: there is only one free list implementation"}
	}
	return compat.Row{Name: "--" + name, Is: compat.Same}
}

// TestOlderFlags: every flag that an etcd from 3.1 to 3.7 had is taken on the command line,
// from the environment and from the file, or refused with what to write instead.
// docs/reference/compatibility.md has what becomes of each.
func TestOlderFlags(t *testing.T) {
	var rows []compat.Row
	for _, name := range slices.Sorted(maps.Keys(setting.History())) {
		f := setting.History()[name]
		if f.Kind == "group" || name == "config-file" || name == "version" || name == "help" {
			continue
		}
		value, ok := values[name]
		if !ok {
			value = sample[f.Kind]
		}
		c, err := Parse([]string{"--" + name + "=" + value}, nil, nil)
		flag := outcome(name, c, err)
		c, err = Parse(nil, []string{"ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value}, nil)
		variable := outcome(name, c, err)
		rows = append(rows, flag)
		if variable.Is != flag.Is {
			t.Errorf("%s: as a flag %v, in the environment %v", name, flag, variable)
		}
		for _, none := range []string{"", "null", `""`} {
			if _, err := parseFile(name + ": " + none + "\n"); err != nil && (none != `""` || f.Kind == "string" || f.Kind == "urls") {
				t.Errorf("an empty %s in the file (%q): %v", name, none, err)
			}
		}
	}
	compat.Table(t, "flags", "flag", rows)
}

func parseFile(text string) (*Config, error) {
	return Parse([]string{"--config-file=f"}, nil, func(string) ([]byte, error) { return []byte(text), nil })
}

// TestOlderMeaning: what an older flag meant is what it does.
func TestOlderMeaning(t *testing.T) {
	for _, x := range []struct {
		args []string
		file string
		want func(c *Config) bool
	}{
		{[]string{"--experimental-initial-corrupt-check=true"}, "experimental-initial-corrupt-check: true", func(c *Config) bool { g, _ := c.Gates(); return g["InitialCorruptCheck"] }},
		{[]string{"--experimental-initial-corrupt-check"}, "", func(c *Config) bool { g, _ := c.Gates(); return g["InitialCorruptCheck"] }},
		{[]string{"--experimental-initial-corrupt-check", "--feature-gates=InitialCorruptCheck=false"}, "", func(c *Config) bool { g, _ := c.Gates(); return !g["InitialCorruptCheck"] }},
		{[]string{"--experimental-corrupt-check-time=4h"}, "experimental-corrupt-check-time: 14400000000000", func(c *Config) bool { return c.CorruptCheckTime.Hours() == 4 && c.AsksForCorruptAlarm() }},
		{[]string{"--debug"}, "debug: true", func(c *Config) bool { return c.LogLevel == "debug" }},
		{[]string{"--debug=false"}, "debug: false", func(c *Config) bool { return c.LogLevel == "info" }},
		{[]string{"--log-output=stdout"}, "log-output: [stdout]", func(c *Config) bool { return slices.Equal(c.LogOutputs, []string{"stdout"}) }},
		{[]string{"--auto-compaction-retention=24"}, "auto-compaction-retention: 24", func(c *Config) bool { d, _, _ := c.Retention(); return d.Hours() == 24 }},
		{[]string{"--proxy=off"}, "proxy: off", func(c *Config) bool { return true }},
		{nil, "enable-v2: true\nproxy-write-timeout: 5000\nlog-package-levels:\ndiscovery-srv:\ndiscovery: ''\nclient-transport-security:\n  ca-file: ''\n", func(c *Config) bool { return true }},
	} {
		if x.args != nil {
			if c, err := Parse(x.args, nil, nil); err != nil || !x.want(c) {
				t.Errorf("%q: %v, %+v", x.args, err, c)
			}
		}
		if x.file != "" {
			if c, err := parseFile(x.file); err != nil || !x.want(c) {
				t.Errorf("%s: %v, %+v", x.file, err, c)
			}
		}
	}
	for _, args := range []string{"--proxy=on", "--proxy=readonly", "--ca-file=x", "--peer-ca-file=x", "--discovery=https://x", "--v2-deprecation=not-yet"} {
		if _, err := Parse([]string{args}, nil, nil); err == nil {
			t.Errorf("%s is taken", args)
		}
	}
}
