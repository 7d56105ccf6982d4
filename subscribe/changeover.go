package subscribe

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/changeover"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
)

// newestQuery returns the query whose rows the subscriber has after the running changeover, if any.
func (s *rowSource) newestQuery() *compiled.Query {
	if s.changeover != nil {
		return s.changeover.Now
	}
	return s.query
}

// SetVisibility starts a changeover or, if the subscriber does not have all rows yet, starts over. If
// ctx ends, the next refresh repeats the attempt.
func (s *rowSource) SetVisibility(ctx context.Context, t *catalog.Table, v compiled.Visibility) (err error) {
	query := s.newestQuery()
	same := v.Equal(query.Visibility())
	if !same {
		if query, err = s.query.WithVisibility(t, v); err != nil {
			return err
		}
	}
	switch {
	case same && (s.resetReason != "" || s.inFiles):
		return nil
	case same && (s.changeover == nil || s.changeover.Begun):
		// A membership may have been removed and restored.
		var interim []*compiled.Query
		if interim, err = s.guard.State().Interim(ctx, query, s.rowsPosition()); err == nil && len(interim) == 0 {
			return nil
		}
	}
	if err == nil && s.canChangeOver(query) {
		if err = s.startChangeover(ctx, query); err == nil {
			return nil
		}
	}
	if err != nil && event.IsEndOf(ctx, err) {
		s.guard.MarkStale()
		return err
	}
	s.Restart(query, event.OtherRows)
	return nil
}

// rowsPosition returns the position of the rows that the subscriber has, or is being sent.
func (s *rowSource) rowsPosition() log.Position {
	if c := s.changeover; c != nil && c.Begun {
		return s.log.TablePart(s.query.Table.ID, c.Position())
	}
	return s.log.TablePart(s.query.Table.ID, s.from.Max(s.entry.Sent()).Max(s.Position()))
}

// canChangeOver reports whether s has all rows of its query as of one position. A changeover must
// read all rows of a stream, which is worthwhile only for a named query.
func (s *rowSource) canChangeOver(query *compiled.Query) bool {
	resumesByName := s.request.From != nil && s.request.Name != "" && s.request.Since == nil
	return s.resetReason == "" && s.initial == nil && !s.inFiles && (!s.readyDue || resumesByName) &&
		(s.changeover == nil || !s.changeover.Begun) && !s.request.Coalesce &&
		(s.query.Table.Kind != catalog.Stream || s.request.Name != "") && s.query.Visibility().Owner == query.Visibility().Owner
}

// resumeByChangeover continues a named query whose caller has different memberships or more
// privileges than at the requested position. If it returns false, s must be restarted.
func (s *rowSource) resumeByChangeover(ctx context.Context, row *stored.Row) bool {
	vs, now, from := s.guard.State(), s.query, *s.request.From
	if row == nil || s.request.Name == "" || s.request.Replace || s.resetReason != "" || from.Tag() == tag.Void {
		return false
	}
	// Without a tag, only the stored position shows that the subscriber has rows of this query.
	if from.Tag() == 0 && (row.Position == nil || !from.Covers(*row.Position) || vs.TableChanged(from, now)) {
		return false
	}
	before := vs.Reconstruct(ctx, now, from, row.Created)
	if before == nil {
		return false
	}
	s.query = before
	s.entry.StartAt(before.Tagged(from))
	return s.startChangeover(ctx, now) == nil
}

// startChangeover starts a changeover of s to another query on the same table.
func (s *rowSource) startChangeover(ctx context.Context, now *compiled.Query) (err error) {
	from := s.rowsPosition()
	s.from = s.from.Max(from)
	s.closeChanges()
	s.closeChangeover()
	s.closeReplay()
	s.changeover, err = changeover.Start(ctx, s.scanner, s.guard, s.query, now, from)
	return err
}

// changeOver continues the changeover of s. If the changeover fails, s starts over.
func (s *rowSource) changeOver(ctx context.Context) error {
	c := s.changeover
	if s.readyDue && s.isWhole(s.from) { // a resumed query; its subscriber has the rows of c.Before
		s.out.Batch().AddPosition(event.Ready, c.Before.Tagged(s.from))
		s.readyDue = false
	}
	done, err := c.Read(ctx, s.out.Batch(), s.out.Budget())
	switch {
	case err != nil && event.IsEndOf(ctx, err):
		return err
	case err != nil:
		s.Restart(c.Now, event.OtherRows) // an error of the query itself recurs after the reset
	case done:
		s.from, s.query = c.Position(), c.Now
		s.out.Batch().AddPosition(event.Progress, s.query.Tagged(s.from))
		s.closeChangeover()
	}
	return nil
}

func (s *rowSource) closeChangeover() {
	if s.changeover == nil {
		return
	}
	if err := s.changeover.Close(); err != nil {
		s.options.Logger.Error("close view of live query", "id", s.entry.Key, "err", err)
	}
	s.changeover = nil
}
