package interop

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// helpLine is a flag with its default in the text of a real --help: --name 'value' or --name 5000.
var helpLine = regexp.MustCompile(`(?m)^\s+--([a-z0-9-]+)(?: '([^']*)'| (\d+))?(?: \[DEPRECATED\])?\s*$`)

// ownAddresses are the flags that a test gives itself, since members share a machine.
var ownAddresses = regexp.MustCompile(`^(name|data-dir|config-file|version|initial-cluster.*|(listen|advertise|initial-advertise)-.*urls)$`)

// notAtDefault are defaults that etcd itself refuses today, or that mean something else here.
var notAtDefault = map[string]string{
	"v2-deprecation":         "not-yet, the default of 3.5, is refused by etcd since 3.6",
	"max-concurrent-streams": "shown as a name of Go",
	"backend-batch-interval": "shown as empty, which no etcd takes",
	"backend-batch-limit":    "shown as empty, which no etcd takes",
}

// TestHelpOfEveryVersion: a member starts with every flag that the --help of a real etcd
// names, each at the default that is shown there, on the command line.
func TestHelpOfEveryVersion(t *testing.T) {
	t.Parallel()
	for _, minor := range []string{"3.3", "3.4", "3.5", "3.6", "3.7"} {
		t.Run(minor, func(t *testing.T) {
			text, _ := exec.Command(cluster.Etcd(t, minor).Path, "--help").CombinedOutput()
			c := cluster.Prepare(t, cluster.Options{})
			m := c.Members[0]
			n := 0
			for _, x := range helpLine.FindAllStringSubmatch(string(text), -1) {
				name, value := x[1], x[2]+x[3]
				if ownAddresses.MatchString(name) || notAtDefault[name] != "" {
					continue
				}
				n++
				if value == "" && !strings.Contains(x[0], "''") {
					continue // shown without a default
				}
				m.Args = append(m.Args, "--"+name+"="+value)
			}
			if n < 40 {
				t.Fatalf("only %d flags were read in\n%s", n, text)
			}
			m.Start()
			c.WaitHealthy()
			ctx, cancel := within(minute)
			defer cancel()
			_, err := c.Client().Put(ctx, "k", "v")
			must(t, err)
		})
	}
}
