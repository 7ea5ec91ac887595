package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

func warnings(c *Config) string { return fmt.Sprint(c.Warnings) }

func TestFileSpellings(t *testing.T) {
	for file, want := range map[string]func(*Config) bool{
		"emulate-version: 3.5":                                                func(c *Config) bool { return c.EmulateVersion == "3.5" },
		"emulate-version: v3.5.21":                                            func(c *Config) bool { return c.EmulateVersion == "3.5.21" },
		"name: 01\ninitial-cluster-token: 1.30":                               func(c *Config) bool { return c.Name == "01" && c.ClusterToken == "1.30" },
		"name: no":                                                            func(c *Config) bool { return c.Name == "no" },
		"Data-Dir: /srv/a":                                                    func(c *Config) bool { return c.DataDir == "/srv/a" },
		"\ufeffname: a\r\nwal-dir: /café # caf\xe9\r\n":                       func(c *Config) bool { return c.Name == "a" && c.WALDir == "/café" },
		"\xff\xfen\x00a\x00m\x00e\x00:\x00 \x00a\x00":                         func(c *Config) bool { return c.Name == "a" },
		"\xff\xfe#\x00\xfd\xff\n\x00n\x00a\x00m\x00e\x00:\x00 \x00a\x00":      func(c *Config) bool { return c.Name == "a" },
		"memory-budget: 1.5GiB":                                               func(c *Config) bool { return c.MemoryBudget == 3<<29 },
		"memory-budget: 268435456":                                            func(c *Config) bool { return c.MemoryBudget == 256<<20 },
		"quota-backend-bytes: 8GiB":                                           func(c *Config) bool { return c.QuotaBytes == 8<<30 },
		`quota-backend-bytes: "8589934592"`:                                   func(c *Config) bool { return c.QuotaBytes == 8<<30 },
		"quota-backend-bytes: 8.589934592e+09":                                func(c *Config) bool { return c.QuotaBytes == 8<<30 },
		"election-timeout: 2s\nauth-token-ttl: 1h":                            func(c *Config) bool { return c.ElectionMs == 2000 && c.AuthTokenTTL == 3600 },
		"corrupt-check-time: 1d":                                              func(c *Config) bool { return c.CorruptCheckTime == 24*time.Hour },
		"auto-compaction-retention: 2d":                                       func(c *Config) bool { d, _, _ := c.Retention(); return d == 48*time.Hour },
		"pre-vote: 'no'\nenable-pprof: yes":                                   func(c *Config) bool { return !c.PreVote && c.EnablePprof },
		"log-outputs: stdout":                                                 func(c *Config) bool { return slices.Equal(c.LogOutputs, []string{"stdout"}) },
		"listen-metrics-urls: [http://127.0.0.1:1, http://127.0.0.1:2]":       func(c *Config) bool { return len(c.ListenMetricsURLs) == 2 },
		"listen-client-urls: ''":                                              func(c *Config) bool { return JoinURLs(c.ListenClientURLs) == "http://localhost:2379" },
		"experimental-snapshot-catch-up-entries: 7":                           func(c *Config) bool { return c.CatchUpEntries == 7 },
		"client-transport-security: {allowed-cn: [app]}":                      func(c *Config) bool { return slices.Equal(c.ClientAllowedCN, []string{"app"}) },
		"trusted-ca-file: a\nclient-transport-security: {trusted-ca-file: b}": func(c *Config) bool { return c.ClientTLS.TrustedCA == "b" },
	} {
		if c, err := parse([]string{"--config-file=f"}, nil, file); err != nil || !want(c) {
			t.Errorf("%q: %v, %+v", file, err, c)
		}
	}
}

// TestFileWarnings covers the files that start a member, but may not do what their author meant.
func TestFileWarnings(t *testing.T) {
	for file, want := range map[string]string{
		"client-cert-auth: true":                   "Theseus applies it; move it or remove it [key client-cert-auth key-that-both-read client-transport-security.client-cert-auth]",
		"peer-crl-file: a":                         "Theseus applies it [key peer-crl-file]",
		"name: default\n---\nname: b":              "only the first YAML document",
		"name: b\nname: default":                   "repeated",
		"watch-progress-notify-interval: 5":        "nanoseconds",
		"raft-read-timeout: soon":                  "invalid value and is ignored",
		"# nothing":                                "has no settings",
		"auth-token: jwt,sign-method=HS256,tll=5m": "unknown option",
		"ca-file: a":                               "invalid value and is ignored",
		"bcrypt-cost: 99":                          "using the default",
		"auto-compaction-mode: revision\nauto-compaction-retention: 5m": "nothing is compacted",
	} {
		if c, err := parse([]string{"--config-file=f"}, nil, file); err != nil || !strings.Contains(warnings(c), want) {
			t.Errorf("%q: got %v, %+v; want a warning with %q", file, err, c, want)
		}
	}
}

func TestFileErrors(t *testing.T) {
	for file, want := range map[string]string{
		"ETCD_NAME=a":                         "line 1: expected keys with values",
		"\nname: [a, b]":                      "line 2: name: expected a single value, found a list",
		"data-dir: {path: a}":                 "data-dir: expected a value",
		"client-transport-security: true":     "client-transport-security: expected keys with values",
		"socket-options:\n  reuse-port: 7":    `line 2: socket-options.reuse-port: invalid value "7": parse error: expected true or false`,
		"socket-options:\n\treuse-port: true": "line 2 is indented with a tab",
		"name: a\nwal-dir: /caf\xe9":          "line 2 is not UTF-8",
		"n\x00a\x00m\x00e\x00":                "NUL bytes",
		"name: {{ host }}":                    "template",
		"snapshot-count: 10,000":              "expected a whole number",
		"quota-backend-bytes: 1,5GB":          "comma",
		"heartbeat-interval: 1500us":          "whole number of this flag's unit",
		"emulate-version: 3":                  "expected a version",
		"proxy: 'on'":                         "there is no v2 proxy",
	} {
		if _, err := parse([]string{"--config-file=f"}, nil, file); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "unmarshal") {
			t.Errorf("%q: got %v, want %q", file, err, want)
		}
	}
}
