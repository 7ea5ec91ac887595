package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"theseus/test/harness/cluster"
	"theseus/test/harness/short"
)

// What the packages may allocate before main begins. Each etcdctl of each script pays for
// it, whatever it was called for.
const (
	maxInitAllocs  = 1000    // of one package that is not ours
	maxOwnAllocs   = 400     // of one that is: see internal/base/lazy
	maxInitedBytes = 7 << 19 // of all together: 3.5 MiB
	maxEarlyBytes  = 2 << 20 // before firstgc; at 2.8 MB Go would begin to collect garbage
)

// heavyInits are the exceptions, with what they may come to.
var heavyInits = map[string]int{
	"github.com/distribution/reference":        3900, // of the client of Docker's engine
	"github.com/minio/minio-go/v7/pkg/s3utils": 1900, // of the client of S3: 0.2 ms
}

// TestStart counts what is allocated before main begins, in the program as it is built: the
// race detector, under which this test may run, allocates more.
func TestStart(t *testing.T) {
	short.SkipSlow(t)
	cmd := exec.Command(cluster.Theseus(t).Path, "version")
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	packages, total, delayed := 0, 0, false
	for line := range strings.Lines(string(out)) {
		var name string
		var at, took float64
		var bytes, allocs int
		if _, err := fmt.Sscanf(line, "init %s @%f ms, %f ms clock, %d bytes, %d allocs", &name, &at, &took, &bytes, &allocs); err != nil {
			continue
		}
		packages++
		total += bytes
		delayed = delayed || (strings.HasSuffix(name, "/firstgc") && total <= maxEarlyBytes)
		limit := maxInitAllocs
		if strings.HasPrefix(name, "theseus/") {
			limit = maxOwnAllocs
		}
		if allocs > max(limit, heavyInits[name]) {
			t.Errorf("%s allocates %d times (%d bytes) at each start of the program: have it done at its first use", name, allocs, bytes)
		}
	}
	if packages < 100 {
		t.Errorf("only %d packages told what they do:\n%s", packages, out)
	}
	if !delayed {
		t.Errorf("package firstgc is initialized too late to delay the first garbage collection:\n%s", out)
	}
	if total > maxInitedBytes {
		t.Errorf("%d bytes are allocated before main begins", total)
	}
}
