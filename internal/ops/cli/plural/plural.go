// Package plural words a number of things for display.
package plural

import (
	"fmt"
	"strings"
)

// Count returns the number with a noun, which gets its regular plural unless the number is 1.
func Count[N int | int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	if stem, ok := strings.CutSuffix(noun, "y"); ok && strings.TrimRight(stem, "aeiou") == stem {
		noun = stem + "ie"
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
