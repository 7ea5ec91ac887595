package cluster

import (
	"flag"
	"os"
	"strconv"
	"testing"
)

// RunParallel is the TestMain of a package whose tests mostly wait for elections and timeouts. It runs n
// of them at once, however many cores there are, unless -parallel is given.
func RunParallel(m *testing.M, n int) {
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
