package opsim

// Verdict is an answer of a safety rule or of a precondition.
type Verdict struct {
	What    string
	Permits bool
}

// observe records a verdict. Those after a kill or Ctrl-C say nothing about the rule.
func (p *Process) observe(what string, err error) {
	p.w.locked(func() {
		if !p.ended && !p.interrupted {
			p.w.Verdicts[Verdict{what, err == nil}] = true
		}
	})
}
