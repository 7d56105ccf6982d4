package materializer

import "kalamlog.dev/kalam/materializer/mutation"

// maxIdlePreviewWrites is the number of mutations for which a Preview keeps its buffers between calls.
const maxIdlePreviewWrites = 64

// trim frees the buffers of a large evaluation. The arena remains, because it has the rows.
func (p *Preview) trim() {
	s := p.step
	if s == nil {
		return
	}
	s.reader = mutation.BatchReader{}
	if cap(s.drafts) > maxIdlePreviewWrites {
		s.drafts, s.applied, s.prefetch = nil, nil, prefetch{}
		s.overlay.writes, s.overlay.newest = nil, nil
	}
	clear(s.drafts)
	s.claims = nil
}

// Release frees the changes. Only Catalog may be called afterwards.
func (p *Preview) Release() { *p = Preview{state: p.state, private: p.private} }

// Memory estimates the bytes that p occupies.
func (p *Preview) Memory() int {
	const (
		perMutation   = 40
		perChange     = 170
		perRow        = 100
		perOutcome    = 90
		perCheck      = 350
		perDefinition = 4 << 10
		keyCopies     = 4 // including those of the transaction
	)
	s := p.step
	if s == nil {
		return 0
	}
	n := len(p.Applied)*perMutation + len(p.changes)*perChange + len(p.last)*perRow + len(p.outcomes)*perOutcome +
		s.constraints.Deferred()*perCheck + len(p.private.changes)*perDefinition +
		p.volume + p.keyBytes*keyCopies + int(s.applier.programs.bytes)
	for _, o := range s.ordered {
		n += o.Memory()
	}
	return n
}
