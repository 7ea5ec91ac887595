package setting

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"theseus/internal/etcd/version"
	"theseus/test/harness/cluster"
	"theseus/test/harness/tier"
)

// samples are values with which all flags of a release start together. Flags that are not here get one of their kind.
var samples = map[string]string{
	"name": "m", "data-dir": "data", "wal-dir": "wal", "initial-cluster-state": "new",
	"listen-client-urls": "unix://localhost:1", "advertise-client-urls": "unix://localhost:1",
	"listen-peer-urls": "unix://localhost:2", "initial-advertise-peer-urls": "unix://localhost:2",
	"listen-metrics-urls": "unix://localhost:3", "listen-client-http-urls": "unix://localhost:4",
	"initial-cluster": "m=unix://localhost:2", "heartbeat-interval": "10", "election-timeout": "50",
	"auto-compaction-mode": "periodic", "auto-compaction-retention": "24", "auth-token": "simple",
	"metrics": "extensive", "bcrypt-cost": "4", "quota-backend-bytes": "100000000", "max-request-bytes": "1000000",
	"log-output": "stderr", "log-outputs": "stderr", "log-level": "info", "log-format": "json",
	"log-package-levels": "etcdmain=INFO", "logger": "zap", "log-rotation-config-json": "{}",
	"cipher-suites": "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", "tls-min-version": "TLS1.2", "tls-max-version": "TLS1.3",
	"cors": "http://localhost:1", "backend-bbolt-freelist-type": "map", "proxy": "off", "discovery-fallback": "exit",
	"v2-deprecation": "write-only", "feature-gates": "SetMemberLocalAddr=false", "distributed-tracing-address": "unix:trace",
	"v3demo": "false",
	// These would need other members or services, or exclude another flag.
	"force-new-cluster": "false", "enable-log-rotation": "false", "enable-distributed-tracing": "false",
	"memory-mlock": "false", "auto-tls": "false", "peer-auto-tls": "false",
	"socket-reuse-port": "false", "socket-reuse-address": "false",
	"discovery": "", "discovery-srv": "", "discovery-endpoints": "", "discovery-token": "", "discovery-proxy": "",
	"client-crl-file": "", "peer-crl-file": "", "peer-cert-allowed-hostname": "",
}

// lateFlags came with a later patch release of 3.4 than the one that is tested.
var lateFlags = []string{"listen-client-http-urls", "next-cluster-version-compatible", "tls-min-version", "tls-max-version"}

func sample(flag string, v version.Version, ca *cluster.Authority) string {
	for _, r := range RetiredValues {
		if r.Flag == flag && minorOf(v) <= r.Until {
			return r.Value
		}
	}
	if flag == "cors" && v.Less(version.V3_4) {
		return "http://localhost"
	}
	if value, ok := samples[strings.TrimPrefix(flag, "experimental-")]; ok {
		if v.V2Only() { // it has no Unix sockets
			return strings.ReplaceAll(value, "unix://localhost:", fmt.Sprintf("http://127.23.0.%d:2300", 1+os.Getpid()%250))
		}
		return value
	}
	switch kind := History()[flag].Kind; {
	case strings.HasSuffix(flag, "ca-file"):
		return ca.Path("ca.pem")
	case strings.HasSuffix(flag, "cert-file"):
		return ca.Path("m.pem")
	case strings.HasSuffix(flag, "key-file"):
		return ca.Path("m.key")
	case kind == "bool":
		return "true"
	case kind == "duration":
		return "1m0s"
	case kind == "int" || kind == "uint":
		return "100"
	}
	return "x"
}

// allSettings returns a change for each flag that a release's help names and that the release has.
func allSettings(t *testing.T, minor string, ca *cluster.Authority) (changes []Change) {
	help, _ := exec.CommandContext(t.Context(), cluster.Etcd(t, minor).Path, "--help").CombinedOutput() // some exit with 2
	v := parseMinor(t, minor)
	flags := map[string]bool{}
	for _, match := range regexp.MustCompile(`(?m)^\s+--([a-z][\w-]*)`).FindAllStringSubmatch(string(help), -1) {
		flags[match[1]] = true
	}
	for name, f := range History() { // the help omits some
		flags[name] = flags[name] || (f.in(v) && f.Until > 0 && v.AtLeast(version.V3_1))
	}
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		if !flags[flag] || flag == "version" || flag == configFile || flag == "help" {
			continue
		}
		if _, known := History()[flag]; !known || v.Less(version.V3_1) || !History()[flag].in(v) {
			out, _ := exec.CommandContext(t.Context(), cluster.Etcd(t, minor).Path, "--version", "--"+flag).CombinedOutput()
			if strings.Contains(string(out), "not defined") {
				continue // the help is wrong
			}
		}
		older := olderName(flag)
		value := sample(flag, v, ca)
		if value != "" && !(flags[older] && History()[older].in(v)) {
			changes = append(changes, Change{Flag: flag, Value: value})
		}
	}
	if len(changes) < 30 {
		t.Fatalf("etcd %s has only %d flags", minor, len(changes))
	}
	return changes
}

func parseMinor(t *testing.T, minor string) version.Version {
	v, err := version.Parse(minor + ".0")
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// TestRealTranslation starts a release with all its flags, and another with their translation.
func TestRealTranslation(t *testing.T) {
	type trial struct {
		from, to string
		source   Source
	}
	trials := []trial{{"3.4", "3.5", FromFlag}, {"3.5", "3.6", FromVariable}, {"3.6", "3.7", FromFlag}}
	if tier.Runs(tier.Long) {
		trials = nil
		for i, from := range releases {
			for j, to := range releases {
				if j == i+1 || (i != j && i > 1 && j > 1 && (i == len(releases)-1 || j == len(releases)-1 || j == i-1)) {
					trials = append(trials, trial{from, to, FromFlag}, trial{from, to, FromVariable}, trial{from, to, FromFile})
				}
			}
		}
	}
	ca := cluster.NewAuthority(t)
	ca.Issue("m", "x", 2, "localhost")
	for _, c := range trials {
		if c.source == FromFile && c.from < "3.1" {
			continue
		}
		t.Run(fmt.Sprintf("%s_%s_%d", c.from, c.to, c.source), func(t *testing.T) {
			hop := Hop{From: parseMinor(t, c.from), To: parseMinor(t, c.to)}
			all := slices.DeleteFunc(allSettings(t, c.from, ca), func(s Change) bool {
				return (c.from == "3.4" || c.to == "3.4") && slices.Contains(lateFlags, s.Flag)
			})
			old := writeAll(t, all, c.source, hop.From)
			serves(t, c.from, old)
			translated := old.with(t, Translate(old.read(), hop).For(old.read(), hop.To))
			if log := serves(t, c.to, translated); strings.Contains(log, "unrecognized environment variable") {
				t.Errorf("etcd %s ignores a variable:\n%s", c.to, log)
			}
		})
	}
}

// writeAll writes the changes in one kind of place.
func writeAll(t *testing.T, changes []Change, source Source, v version.Version) (w written) {
	if source == FromFile {
		w = inFile("name: m\n")
	}
	for _, c := range changes {
		c.Source = source
		if c.Flag == retention && v.Less(version.V3_3) {
			c.Type = TypeNumber
		} else if c.Flag == retention {
			c.Type = TypeString
		} else if c.Flag == "log-output" && v.AtLeast(version.V3_4) {
			c.Type = TypeList
		}
		if source != FromFile || Reads(v, c.Flag, w.read().keyFor(c.Flag)) {
			w = w.with(t, []Change{c})
		}
	}
	return w
}

// serves runs etcd until it is ready, and returns its log. It listens on Unix sockets in its temporary directory.
func serves(t *testing.T, minor string, w written) (log string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, cluster.Etcd(t, minor).Path, strings.Fields(w.args)...)
	cmd.Dir = t.TempDir()
	// With --enable-pprof, etcd 3.2 registers a path on which today's net/http panics.
	cmd.Env = append(strings.Fields(w.env), "PATH=/", "GODEBUG=httpmuxgo121=1")
	if err := os.WriteFile(filepath.Join(cmd.Dir, "f"), []byte(w.file), 0o600); err != nil {
		t.Fatal(err)
	}
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	ready := false
	for lines := bufio.NewScanner(stderr); !ready && lines.Scan(); {
		log += lines.Text() + "\n"
		ready = strings.Contains(lines.Text(), "published ")
	}
	cancel()
	_ = cmd.Wait() // it was killed
	if !ready {
		t.Fatalf("etcd %s does not start with %q:\n%.600s\n...\n%s", minor, w, log, log[max(0, len(log)-600):])
	}
	return log
}
