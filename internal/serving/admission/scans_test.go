package admission

import "testing"

func TestScanLimits(t *testing.T) {
	for _, c := range []struct {
		procs, mib    int64
		alone, shared scanLimits
	}{
		{2, 8192, scanLimits{16, 0, 1}, scanLimits{2, 1, 1}},
		{8, 8192, scanLimits{16, 0, 2}, scanLimits{8, 1, 2}},
		{64, 65536, scanLimits{65, 0, 16}, scanLimits{64, 1, 16}},
		{64, 2048, scanLimits{32, 0, 2}, scanLimits{31, 1, 2}},
		{64, 256, scanLimits{16, 0, 1}, scanLimits{15, 1, 1}},
	} {
		for shared, want := range map[bool]scanLimits{false: c.alone, true: c.shared} {
			if got := scanLimitsFor(c.procs, c.mib<<20, shared); got != want {
				t.Errorf("%d processors, %d MiB, shared %t: got %+v, want %+v", c.procs, c.mib, shared, got, want)
			}
		}
	}
}
