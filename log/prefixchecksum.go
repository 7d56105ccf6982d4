package log

import "context"

// Each node compacts its batches independently (rewrite.go). Old batches from one node must not be
// followed by newer batches from another node, which may have removed the tombstones that the old
// batches need. The offer for a compacted partition therefore includes checksums, and the follower
// keeps only the data that matches them.

// prefixChecksum is the checksum of a partition's frames from its start offset to End.
type prefixChecksum struct {
	End Offset `json:"end"`
	Sum uint32 `json:"sum"`
}

// eachPrefixChecksum calls f after each frame from start to end, until f returns false.
func (p *partition) eachPrefixChecksum(ctx context.Context, start, end Offset, f func(m prefixChecksum, size int64) bool) error {
	rd := newReader(p, start, scanChunk)
	rd.below, rd.reuse = true, true
	generation := p.generation.Load()
	for m := (prefixChecksum{}); ctx.Err() == nil; {
		fr, ok, err := rd.nextOf(generation, end)
		if err != nil || !ok {
			return err
		}
		m = prefixChecksum{End: fr.end(), Sum: checksum(m.Sum, fr.raw[:frameBodyStart])} // the frame's length and CRC
		if !f(m, fr.size) {
			return nil
		}
	}
	return context.Cause(ctx)
}

// prefixChecksums returns about 16 checksums per segment of r, and one at the end of r.
func (t *outgoing) prefixChecksums(ctx context.Context, r partitionRange) (sums []prefixChecksum, err error) {
	p, err := t.group.store.partition(r.id)
	if err != nil {
		return nil, err
	}
	since := int64(0)
	err = p.eachPrefixChecksum(ctx, r.start, r.end, func(m prefixChecksum, size int64) bool {
		if since += size; since >= p.store.segmentBytes/16 || m.End == r.end {
			sums, since = append(sums, m), 0
			t.moved.Store(true)
		}
		return true
	})
	return sums, err
}

// lastMatch returns the end offset of the last checksum of r that matches the staged frames before
// end, or 0 if none matches.
func (p *partition) lastMatch(ctx context.Context, r offeredRange, end Offset) (last Offset, err error) {
	p.reopen(Start{Offset: r.Start}, end)
	defer p.reopen(Start{}, 0)
	sums := r.Checksums
	err = p.eachPrefixChecksum(ctx, r.Start, end, func(m prefixChecksum, _ int64) bool {
		if m == sums[0] {
			last, sums = m.End, sums[1:]
		}
		return len(sums) > 0 && m.End < sums[0].End
	})
	return last, err
}
