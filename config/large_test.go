package config

import (
	"fmt"
	"strings"
	"testing"
)

func parseText(text string) (*Config, error) {
	return Parse([]string{"--config-file=f"}, nil, func(string) ([]byte, error) { return []byte(text), nil })
}

// BenchmarkManyKeys reports the time for each key, which must not grow with their number.
func BenchmarkManyKeys(b *testing.B) {
	for _, keys := range []int{1000, 10_000, 100_000} {
		var file strings.Builder
		for i := range keys {
			fmt.Fprintf(&file, "k%d: 1\n", i)
		}
		b.Run(fmt.Sprint(keys), func(b *testing.B) {
			for b.Loop() {
				if _, err := parseText(file.String()); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*keys), "ns/key")
		})
	}
}

func TestAliasesCannotMultiplyTheFile(t *testing.T) {
	_, err := parseText("a: &a " + strings.Repeat("x", 1<<20) + "\nb: [" + strings.Repeat("*a, ", 50) + "]")
	if err == nil || !strings.Contains(err.Error(), "line 2: aliases repeat") {
		t.Errorf("got %v", err)
	}
}

func TestNonBlockingDefragIsAccepted(t *testing.T) {
	for _, value := range []string{"true", "false"} {
		c, err := parseText("feature-gates: NonBlockingDefrag=" + value)
		if err == nil {
			err = c.Validate()
		}
		if err != nil {
			t.Error(err)
		}
	}
}
