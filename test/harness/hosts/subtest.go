package hosts

import "testing"

// For returns the same host for use in a subtest, to which it reports its errors.
func (h *Host) For(t testing.TB) *Host {
	same := *h
	same.t = t
	return &same
}

// For is [Host.For] for the operator's machine.
func (o *Operator) For(t testing.TB) *Operator { return &Operator{t: t, container: o.container} }
