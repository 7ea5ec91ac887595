package executor

import (
	"context"
	"errors"

	"theseus/internal/ops/runner"
)

// StartCause says why a member cannot start.
type StartCause int

// The causes.
const (
	ProgramMissing   StartCause = iota + 1 // the binary or image is not on the host, or cannot be run there
	SettingRejected                        // the program refuses a flag, a variable or the configuration file
	FileUnusable                           // a certificate, key or configuration file is missing or not valid
	Exited                                 // the program started and ended, once or in a loop
	SupervisorFailed                       // what starts the member, such as the kubelet, does not run or refuses
)

// StartError is the error for a start that cannot succeed until the operator changes something, so
// waiting for the member is useless. Start and CheckStart return it.
type StartError struct {
	Cause StartCause
	Why   string // what was found
	Next  string // what the operator can do
}

func (e *StartError) Error() string { return e.Why + ": " + e.Next }

// StartChecker is an executor that can tell whether its member would start.
type StartChecker interface {
	// CheckStart returns nil if the member, as it is defined now, would start after a Swap to p. The
	// zero Program stands for the one that is defined. A [*StartError] means that it would not, and
	// any other error that this could not be learned.
	//
	// The member may be running or stopped. Its definition, data and ports are not touched.
	CheckStart(ctx context.Context, p Program) error
}

// CanStart answers whether x's member would start with p: the program is on the host, and accepts
// the member's current flags, variables, configuration file and certificates. The zero Program stands
// for the one that is defined, as in a restart.
func CanStart(ctx context.Context, x Executor, p Program) error {
	err := CheckStart(ctx, x, p)
	if refused, ok := errors.AsType[*StartError](err); ok {
		return runner.No(refused.Why, refused.Next)
	}
	if err != nil {
		return runner.Unknown(err.Error(), "correct that, then run the command again")
	}
	return nil
}

// CheckStart calls x's [StartChecker]. An executor that is none is asked to stage the program.
func CheckStart(ctx context.Context, x Executor, p Program) error {
	if checker, ok := x.(StartChecker); ok {
		return checker.CheckStart(ctx, p)
	}
	if p == (Program{}) {
		st, err := x.Inspect(ctx)
		if err != nil {
			return err
		}
		p = st.Program
	}
	_, err := x.Stage(ctx, p)
	return err
}

// Versioner is an executor that can ask the program that its member is defined with for its version.
type Versioner interface {
	// DefinedVersion returns the version as the program printed it. The member may be running or
	// stopped, and its definition need not be writable.
	DefinedVersion(ctx context.Context) (string, error)
}

// DefinedVersion calls x's [Versioner]. An executor that is none is asked to stage its program.
func DefinedVersion(ctx context.Context, x Executor) (string, error) {
	if v, ok := x.(Versioner); ok {
		return v.DefinedVersion(ctx)
	}
	st, err := x.Inspect(ctx)
	if err != nil {
		return "", err
	}
	return x.Stage(ctx, st.Program)
}
