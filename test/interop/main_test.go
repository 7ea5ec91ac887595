package interop

import (
	"testing"

	"theseus/test/cluster"
)

func TestMain(m *testing.M) { cluster.RunParallel(m, 3) }
