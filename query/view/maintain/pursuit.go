package maintain

import "kalamlog.dev/kalam/materializer/matview"

// pursuit enlarges the tasks of a build until it gains on the writers of its sources. A build reads
// further rows only while its backlog is small, so merely keeping up would never complete it.
type pursuit struct {
	budget int64 // the least for the next task

	scanned, received, backlog int64 // of the last status
}

const maxPursuit = 10 * matview.DefaultBudget

// observe notes the status of a generation whose own budget is base.
func (p *pursuit) observe(s *matview.Status, base int64) {
	switch {
	case s.Scanned != p.scanned:
		p.budget = p.budget * 3 / 4
	case s.Received > p.received && s.Backlog >= max(p.backlog*7/8, base/2, 1): // it hardly shrinks
		p.budget = min(max(2*p.budget, base), maxPursuit)
	}
	p.scanned, p.received, p.backlog = s.Scanned, s.Received, s.Backlog
}
