package segment

import (
	"context"

	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// A follower keeps only those of its changes that match the leader's checksums. They differ if it
// has diverged, or if the partition is compacted, which each node does independently (rewrite.go).
// Old batches from one node must not be followed by newer batches from another node, which may have
// removed the tombstones that the old batches need.

// prefixChecksum is the checksum of a partition's frames from its start offset to End.
type prefixChecksum struct {
	End types.Offset `json:"end"`
	Sum uint32       `json:"sum"`
}

// eachPrefixChecksum calls f after each frame from start to end, until f returns false.
func (p *Partition) eachPrefixChecksum(ctx context.Context, start, end types.Offset, f func(m prefixChecksum, size int64) bool) error {
	rd := newReader(p, start, ScanChunk)
	rd.below, rd.reuse = true, true
	generation := p.generation.Load()
	for m := (prefixChecksum{}); ctx.Err() == nil; {
		fr, ok, err := rd.nextOf(generation, end)
		if err != nil || !ok {
			return err
		}
		m = prefixChecksum{End: fr.end(), Sum: fileio.Checksum(m.Sum, fr.raw[:frameBodyStart])} // the frame's length and CRC
		if !f(m, fr.size) {
			return nil
		}
	}
	return context.Cause(ctx)
}

// Describe returns r with its Segments.
func (s *Store) Describe(r Range) (Range, error) {
	p, err := s.Partition(r.Partition)
	if err == nil {
		r.Segments, err = p.Segments()
	}
	return r, err
}

// Checksums returns r with about 16 Checksums per segment, of which the last is that of the first
// frame to reach an offset. It calls progress after each.
func (s *Store) Checksums(ctx context.Context, r Range, until types.Offset, progress func()) (Range, error) {
	p, err := s.Partition(r.Partition)
	if err != nil {
		return r, err
	}
	r.Checksums, until = nil, min(until, r.End)
	since := int64(0)
	err = p.eachPrefixChecksum(ctx, r.Start, r.End, func(m prefixChecksum, size int64) bool {
		if since += size; since >= s.segmentBytes/16 || m.End >= until {
			r.Checksums, since = append(r.Checksums, m), 0
			progress()
		}
		return m.End < until
	})
	return r, err
}

// lastMatch returns the end offset of the last checksum of r that matches the staged frames before
// end, or 0 if none matches. differs reports that the next one does not match.
func (p *Partition) lastMatch(ctx context.Context, r Range, end types.Offset) (last types.Offset, differs bool, err error) {
	p.reopen(types.Start{Offset: r.Start}, end)
	defer p.reopen(types.Start{}, 0)
	sums := r.Checksums
	err = p.eachPrefixChecksum(ctx, r.Start, end, func(m prefixChecksum, _ int64) bool {
		if m == sums[0] {
			last, sums = m.End, sums[1:]
			return len(sums) > 0
		}
		differs = m.End >= sums[0].End
		return !differs
	})
	return last, differs, err
}
