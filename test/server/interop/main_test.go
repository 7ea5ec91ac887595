package interop

import (
	"testing"

	"theseus/test/harness/cluster"
)

func TestMain(m *testing.M) { cluster.RunParallel(m, 3) }
