package nightly

import (
	"errors"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
)

// strict makes a test fail instead of skipping when a program is missing. `make gate` and CI set it.
const strict = "CI=true"

// releaseTests returns the tests that name the release tier, without their need for the weekly one.
func releaseTests(tests []test) []test {
	var found []test
	for _, t := range tests {
		if slices.Contains(t.needs, releaseTier) {
			t.needs = slices.DeleteFunc(slices.Clone(t.needs), func(need string) bool { return need == weeklyTier })
			found = append(found, t)
		}
	}
	return found
}

func TestGateRunsTheReleaseTierAndCI(t *testing.T) {
	tests := loadSource(t, cluster.Root()).tests()
	parts := strings.Fields(runMake(t, "parts"))
	gate := makeCommands(t, append(parts, strict)...)
	for _, test := range unreachable(releaseTests(tests), gate) {
		t.Errorf("%s: no part of `make gate` runs %s with the variables %v", test.file, test.name, test.needs)
	}

	ci := makeCommands(t, "test", strict)
	for _, test := range tests {
		test.needs = slices.DeleteFunc(slices.Clone(test.needs), func(need string) bool { return need == releaseTier || need == weeklyTier })
		runs := func(c command) bool { return c.runs(test) }
		if slices.ContainsFunc(ci, runs) && !slices.ContainsFunc(gate, runs) {
			t.Errorf("%s: `make test` runs %s, but `make gate` does not", test.file, test.name)
		}
	}

	t.Run("without some parts", func(t *testing.T) {
		lost := unreachable(releaseTests(tests), makeCommands(t, "gate-emergencies-rest", "gate-procedures", strict))
		for file, want := range map[string]bool{"/test/hosts/emergencies/": true, "/test/commands/recovery/": true, "/test/server/procedures/": false} {
			if got := slices.ContainsFunc(lost, func(t test) bool { return strings.Contains(t.file, file) }); got != want {
				t.Errorf("a test in %s is unreachable: %v, want %v", file, got, want)
			}
		}
	})
}

// A dry run that started the runner would record every part as passed.
func TestDryRunOfTheGateStartsNoPart(t *testing.T) {
	out := runMake(t, "-n", "gate", "PARTS=gate-unit", "RUNNER=false")
	if want := strict + " false resume -jobs 2 -alone gate-alone build/gate make gate-unit"; !strings.Contains(out, want) {
		t.Errorf("no %q in\n%s", want, out)
	}
}

func TestGateRefusesAnUnknownPart(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "make", "-C", cluster.Root(), "-n", "gate", "PARTS=gate-unit clean").CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		cluster.Missing(t, "needs make")
	}
	if err == nil || !strings.Contains(string(out), "clean is not a part of the gate") {
		t.Errorf("got %v:\n%s", err, out)
	}
}
