package subscribe

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// isWhole reports whether p may be announced, which a position within a span may not.
func (s *rowSource) isWhole(p log.Position) bool {
	return s.options.Materializer.Readiness().WasWhole(s.query.Table.ID, p)
}

// finishSpan emits the next changes for a subscriber that resumes within a span. After the last one,
// s.from is the end of the span.
func (s *rowSource) finishSpan(ctx context.Context) error {
	end, err := s.options.Materializer.Readiness().NextWhole(ctx, s.query.Table.ID, s.from)
	if err != nil {
		return err
	}
	end = s.log.TablePart(s.query.Table.ID, end)
	switch err = cmp.Or(context.Cause(ctx), s.log.Wait(ctx, end)); {
	case err != nil:
	case s.changes == nil:
		err = s.openLog()
	case len(s.changes.Pending) == 0 && s.changes.Position().Covers(end):
		s.from = end
		s.closeChanges()
	case len(s.changes.Pending) == 0:
		last := end.Parts()[0].Index
		s.from = s.changes.Position()
		err = s.changes.Poll(ctx, s.out.Budget())
		s.changes.Pending = slices.DeleteFunc(s.changes.Pending, func(r log.Record) bool { return r.Index > last })
	case !s.guard.IsOutdated():
		err = s.emitPending()
	}
	if problem.Is(err, problem.Trimmed) {
		s.followTrim()
		return nil
	}
	return err
}

// includeOpenCommit moves the position of a SELECT or a write out of the span of a large transaction.
// A subscriber with such a position has none of its changes.
func (r *Registry) includeOpenCommit(q *Request, table log.TableID) {
	if r.isKept(q.From) && q.Since == nil && q.From.Tag() == 0 && q.From.Part(r.log.TableGroup(table)).Seen == 0 {
		q.From = new(r.options.Materializer.Readiness().Committed(table, *q.From))
	}
}

// isKept reports whether there is a position, and no restore has lost it. A span that was open in a
// backup extends over all lost positions. They must not be moved to its start, which is not lost.
func (r *Registry) isKept(p *log.Position) bool { return p != nil && r.log.Lost(*p) == nil }
