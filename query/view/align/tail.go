package align

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// tail describes the changes of a table from a moment to the position of a search.
type tail struct {
	offsets []log.Offset   // at which they start
	first   matview.Moment // precedes the first of them; that of the position if there is none
}

func (s *search) tailOf(ctx context.Context, p point) (t tail, err error) {
	if known, ok := s.tails[p]; ok {
		return known, nil
	}
	completed := log.PositionOf(log.Part{Group: s.groupOf(p.table), Index: p.at.Completed()})
	if err := s.checkSpans(p); err != nil {
		return t, err
	}
	if t.offsets, err = s.endsAt(ctx, p.table, s.state.Readiness().Committed(p.table.ID, completed)); err != nil {
		return t, err
	}
	if t.first, err = s.skip(p, t.offsets); err != nil {
		return t, err
	}
	if s.tails == nil {
		s.tails = map[point]tail{}
	}
	s.tails[p] = t
	return t, nil
}

// errLargeTransaction reports a lag that is too long to rewind, or to pause writers for.
var errLargeTransaction = fmt.Errorf("%w a large transaction", ErrLags)

// checkSpans fails if a large transaction of a table has ended between p and the position.
func (s *search) checkSpans(p point) error {
	if p.table.IsMaterialized() {
		return nil
	}
	span, err := s.state.Readiness().FirstSpan(p.table.ID, func(span matview.Span) bool { return span.To > p.at.Completed() })
	if err == nil && span.To <= s.position.Part(s.groupOf(p.table)).Index {
		return errLargeTransaction
	}
	return err
}

// offsetsSince returns the ends of a table at p and at the position. Both are nil after an error.
func (s *search) offsetsSince(ctx context.Context, p point) (from, until []log.Offset, _ error) {
	then, err := s.tailOf(ctx, p)
	if err != nil {
		return nil, nil, err
	}
	now, err := s.tailOf(ctx, s.pointAt(p.table, s.position))
	if err != nil {
		return nil, nil, err
	}
	return then.offsets, now.offsets, nil
}

func (s *search) endsAt(ctx context.Context, t *catalog.Table, at log.Position) ([]log.Offset, error) {
	if err := s.log.Wait(ctx, s.position); err != nil { // the state can be ahead of the log
		return nil, err
	}
	ends, err := s.log.EndsAt(t.ID, t.Partitions, at)
	return ends, lagsIfTrimmed(err)
}

// skip advances offsets over the changes before p, and returns tail.first.
func (s *search) skip(p point, offsets []log.Offset) (matview.Moment, error) {
	first := s.pointAt(p.table, s.position).at
	visible := s.pointAt(p.table, s.state.Readiness().Committed(p.table.ID, s.position)).at
	for i, from := range offsets {
		partition := partitionOf(p.table, i)
		for c, err := range Changes(s.log, partition, from, s.log.End(partition)) {
			if err != nil {
				return 0, err
			}
			at := matview.Before(c.Index, c.Batch)
			if at >= visible && visible < s.pointAt(p.table, s.position).at { // in an open span
				break
			}
			if at >= p.at {
				first = min(first, at)
				break
			}
			offsets[i] = c.Offset + 1
		}
	}
	return first, nil
}

// fedUntil returns the last moment at which a source had the ends that a view includes. On a follower, the
// view can be ahead of the source's Raft group, and the moment is then just after the position.
func (s *search) fedUntil(ctx context.Context, view, t *catalog.Table, fed []log.Offset) (matview.Moment, error) {
	present := s.pointAt(t, s.position).at
	if s.groupOf(t) == s.groupOf(view) && s.isFed(t, fed) {
		return present, nil
	}
	now, err := s.tailOf(ctx, point{t, present})
	if err != nil {
		return 0, err
	}
	ends := make([]log.Offset, len(now.offsets))
	copy(ends, fed)
	for i, end := range ends {
		if end > now.offsets[i] {
			return present + 1, nil
		}
	}
	return s.skip(point{table: t}, ends)
}

// isFed reports whether t has no changes after some ends. It does not read the log.
func (s *search) isFed(t *catalog.Table, ends []log.Offset) bool {
	fed := len(ends) == t.Partitions && s.log.Position().Covers(s.position)
	for i, end := range ends {
		fed = fed && s.log.End(partitionOf(t, i)) == end
	}
	return fed
}

func partitionOf(t *catalog.Table, i int) log.Partition {
	return log.Partition{Table: t.ID, ID: log.PartitionID(i)}
}

const readBytes = 256 << 10

// Changes yields the changes between two offsets. An error ends it, which is ErrLags if the log lacks them.
func Changes(l *log.Log, p log.Partition, from, end log.Offset) iter.Seq2[row.Change, error] {
	return func(yield func(row.Change, error) bool) {
		for next, size := from, 1; next < end; size = readBytes { // most callers need only the first
			records, err := l.Read(p, next, size)
			if err != nil || len(records) == 0 {
				yield(row.Change{}, cmp.Or(lagsIfTrimmed(err), ErrLags))
				return
			}
			for _, r := range records {
				if c, err := row.DecodeChange(r); r.Offset >= end || !yield(c, err) || err != nil {
					return
				}
				next = r.Offset + 1
			}
		}
	}
}

// lagsIfTrimmed makes the reader try a later state if the log no longer has a change.
func lagsIfTrimmed(err error) error {
	if problem.Is(err, problem.Trimmed) {
		return ErrLags
	}
	return err
}
