package call

import "sync/atomic"

// Progress tells other sessions how far a large write has come. It is safe for concurrent use. A nil
// *Progress records nothing.
type Progress struct{ step atomic.Pointer[Step] }

// Step is a phase of a large write, and the rows that the phase has processed. Other statements have
// the zero value.
type Step struct {
	Phase string
	Rows  int64
}

// Report records the current step.
func (p *Progress) Report(phase string, rows int64) {
	if p != nil {
		p.step.Store(&Step{phase, rows})
	}
}

// Reset forgets the step.
func (p *Progress) Reset() { p.step.Store(nil) }

// Step returns the last reported step.
func (p *Progress) Step() Step {
	if s := p.step.Load(); s != nil {
		return *s
	}
	return Step{}
}
