package log

import "context"

// Each node compacts its batches at its own time (rewrite.go). Old batches of one node must not be
// followed by newer ones of another, which may have removed the tombstones that they need. So the
// offer of such a partition has checksums, and the follower keeps only what matches them.

// mark is the checksum of a partition's frames from its start to an offset.
type mark struct {
	End Offset `json:"end"`
	Sum uint32 `json:"sum"`
}

// eachMark calls f after each frame from start to end, until f returns false.
func (p *partition) eachMark(ctx context.Context, start, end Offset, f func(m mark, size int64) bool) error {
	rd := newReader(p, start, scanChunk)
	rd.below, rd.reuse = true, true
	generation := p.generation.Load()
	for m := (mark{}); ctx.Err() == nil; {
		fr, ok, err := rd.nextOf(generation, end)
		if err != nil || !ok {
			return err
		}
		m = mark{End: fr.end(), Sum: checksum(m.Sum, fr.raw[:frameBodyStart])} // its length and checksum
		if !f(m, fr.size) {
			return nil
		}
	}
	return context.Cause(ctx)
}

// marks returns about 16 marks for each segment of r, and one at its end.
func (t *outgoing) marks(ctx context.Context, r partitionRange) (marks []mark, err error) {
	p, err := t.group.store.partition(r.id)
	if err != nil {
		return nil, err
	}
	since := int64(0)
	err = p.eachMark(ctx, r.start, r.end, func(m mark, size int64) bool {
		if since += size; since >= p.store.segmentBytes/16 || m.End == r.end {
			marks, since = append(marks, m), 0
			t.moved.Store(true)
		}
		return true
	})
	return marks, err
}

// lastMatch returns the last mark of r that the staged frames before end match, 0 if there is none.
func (p *partition) lastMatch(ctx context.Context, r offeredRange, end Offset) (last Offset, err error) {
	p.reopen(Start{Offset: r.Start}, end)
	defer p.reopen(Start{}, 0)
	marks := r.Marks
	err = p.eachMark(ctx, r.Start, end, func(m mark, _ int64) bool {
		if m == marks[0] {
			last, marks = m.End, marks[1:]
		}
		return len(marks) > 0 && m.End < marks[0].End
	})
	return last, err
}
