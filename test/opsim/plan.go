package opsim

import "strings"

func (p *Process) leavesOut(h *Host) bool { return strings.Contains(p.Output(), h.Name+" is left out") }
func (p *Process) turnsAuthOff() bool     { return strings.Contains(p.Output(), "authentication") }
