package jsonstream

import (
	"strings"
	"testing"
)

type writes []string

func (w *writes) Write(p []byte) (int, error) {
	*w = append(*w, string(p))
	return len(p), nil
}

func TestOneChunkWhileTheBudgetAllows(t *testing.T) {
	for limit, want := range map[int64]string{8: "abcdefgh", 7: "abcd ef gh", 1: "ab cd ef gh"} {
		var got writes
		budget := &chunkBudget{limit: limit}
		c := chunkWriter{w: &got, budget: budget, expected: 4}
		for _, part := range []string{"ab", "cd", "ef", "gh"} {
			if _, err := c.Write([]byte(part)); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.flush(); err != nil || strings.Join(got, " ") != want || budget.used.Load() != 0 {
			t.Errorf("limit %d: wrote %q, kept %d bytes, %v", limit, got, budget.used.Load(), err)
		}
	}
}
