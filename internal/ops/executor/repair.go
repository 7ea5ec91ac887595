package executor

import (
	"context"
	"io"
	"time"

	"theseus/internal/ops/volume"
)

// Extent says how many members a repair stops at the same time.
type Extent int

// The extents.
const (
	OneMember Extent = iota + 1
	AllMembers
)

// Repairer is an executor whose supervisor hides the member's data, or stops and starts members only
// while the cluster is healthy.
type Repairer interface {
	// ForRepair returns an executor of the same member without those limits. It needs no Close of its own.
	ForRepair(Extent) Repair
}

// Repair is the executor of a member whose data is being replaced.
type Repair interface {
	Full
	// CallVolume runs an operation of package volume on the member's files.
	CallVolume(ctx context.Context, r volume.Request, in io.Reader, out io.Writer) error
	// Release undoes Stop without starting the member: its supervisor decides again whether it runs.
	Release(ctx context.Context) error
}

// ForRepair calls x's [Repairer]. An executor that is none is returned as it is.
func ForRepair(x Executor, e Extent) Executor {
	if r, ok := x.(Repairer); ok {
		return r.ForRepair(e)
	}
	return x
}

// podTimeout is for a call that starts a pod, which may pull an image and attach a volume.
const podTimeout = 4 * time.Minute

// Patience returns how long to wait for a call that takes other hosts up to usual.
func Patience(x Executor, usual time.Duration) time.Duration {
	if _, ok := x.(Repair); ok {
		return max(usual, podTimeout)
	}
	return usual
}

// Disabler is an executor whose stopped member would start again when its host boots.
type Disabler interface {
	// Disable prevents that, until the next Start.
	Disable(ctx context.Context) error
}
