package write

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// Truncate runs TRUNCATE. It deletes each row by a change of its own, which live queries and
// consumers see. It is all or nothing. Below feature.Recovery, rows that do not fit into one batch take
// several steps, except in a transaction, with an idempotency key or in PostgreSQL's dialect.
func (e *Engine) Truncate(ctx context.Context, st call.Statement, terms Terms, truncate parse.Truncate, out result.Sink) error {
	s := e.start(st, terms, out)
	defer s.close(ctx)
	tables, _, err := s.truncated(truncate)
	if err != nil {
		return err
	}
	if len(tables) > 1 || s.Translated || s.truncatesTriggered(tables[0]) ||
		s.Isolation != nil && authorize.For(s.Catalog(s.Materializer), s.Caller).ShowsAllRows(tables[0]) {
		return s.conclude(ctx, nil, s.truncateAll(ctx, truncate, tables))
	}
	t := tables[0]
	err = s.removeAll(ctx, t)
	if isOversized(err) && !e.canSpill() && !terms.Steps && terms.Transaction == nil && terms.Once.Key == "" {
		s.Steps = true
		err = s.removeAll(ctx, t)
	}
	if p := problem.As(err); p != nil && p.Kept != nil {
		return p.WithHint("TRUNCATE took several steps and has deleted at least %d rows: run it again to delete the rest", *p.Kept)
	}
	return err
}

// removeAll deletes the rows of a table that the caller may delete.
func (s *statement) removeAll(ctx context.Context, t *catalog.Table) error {
	c := &changer{statement: s, table: t}
	c.mutation = func(m mutation.Mutation) (mutation.Mutation, error) {
		m.Op = mutation.Remove
		return m, nil
	}
	return c.run(ctx)
}

// Truncated returns the tables of a TRUNCATE, including those that CASCADE adds.
func (e *Engine) Truncated(st call.Statement, truncate parse.Truncate) ([]*catalog.Table, error) {
	tables, _, err := e.start(st, Terms{}, nil).truncated(truncate)
	return tables, err
}

func (s *statement) truncated(st parse.Truncate) (tables []*catalog.Table, permits []*policy.Permit, err error) {
	c, named := s.Catalog(s.Materializer), append([]parse.TableName{st.Table}, st.Others...)
	for open := slices.Clone(named); len(open) > 0; open = open[1:] {
		t, err := s.truncatable(open[0], st)
		if err != nil {
			return nil, nil, err
		}
		if slices.ContainsFunc(tables, func(o *catalog.Table) bool { return o.ID == t.ID }) {
			continue
		}
		if tables = append(tables, t); s.permit != nil {
			permits = append(permits, s.permit)
		}
		for _, by := range c.OtherReferrers(t.ID) {
			child := parse.TableName{Namespace: by.Table.Namespace, Name: by.Table.Name}
			isChild := func(n parse.TableName) bool { return n.Name == child.Name && s.NamespaceOf(n) == child.Namespace }
			if !slices.ContainsFunc(named, isChild) && (!st.Cascade || !authorize.For(c, s.Caller).Sees(by.Table)) {
				return nil, nil, problem.New(problem.Unsupported, "%s cannot be truncated, because foreign key %q references it", t.QualifiedName(), by.Key.Label()).
					At(open[0].Position).WithHint("truncate both tables in one statement, or use DELETE")
			}
			open = append(open, child)
		}
	}
	for _, t := range tables {
		if (len(tables) > 1 || s.Translated || s.truncatesTriggered(t)) && !authorize.For(c, s.Caller).ShowsAllRows(t) {
			return nil, nil, problem.New(problem.Forbidden, "%s may have rows that %s cannot see", t.QualifiedName(), s.Caller.Describe()).WithHint("use DELETE")
		}
	}
	return tables, permits, nil
}

func (s *statement) truncatable(name parse.TableName, st parse.Truncate) (*catalog.Table, error) {
	t, _, err := s.writable(name, st)
	if err == nil && t.Kind == catalog.Stream && !s.Translated {
		return nil, untruncatable(t).At(name.Position)
	}
	return t, err
}

func untruncatable(stream *catalog.Table) *problem.Error {
	return problem.New(problem.Unsupported, "%s is a stream: its changes are its rows, and cannot be truncated", stream.QualifiedName()).
		WithHint("let them expire with ALTER TABLE ... SET (ttl = ...), or drop the table")
}

// truncateAll locks tables and empties them as one statement, at whose end no foreign key has a row to check.
func (s *statement) truncateAll(ctx context.Context, st parse.Truncate, tables []*catalog.Table) error {
	x := s.Interactive()
	if x == nil {
		return ErrNeedsTransaction
	}
	for _, t := range tables {
		if err := x.Locks.Lock(ctx, lock.OnTable(t.ID, lock.Update)); err != nil {
			return err
		}
	}
	now, permits, err := s.truncated(st)
	if err != nil || !slices.Equal(now, tables) {
		return cmp.Or(err, restart.ErrCatalogChanged)
	}
	var rows int64
	err = s.aroundTruncate(ctx, tables, func() (err error) {
		rows, err = x.empty(ctx, tables)
		return rejection.WithDetail(x.Catalog(), s.Caller, err)
	})
	if err != nil {
		return err
	}
	x.tx.permits = append(x.tx.permits, permits...)
	return result.Table{}.Send(s.out, result.Summary{RowCount: rows, Batches: 1, Position: s.Log.Position(), PlanCache: s.PlanCache})
}

// empty removes all rows of some locked tables, and returns their number. A stream passes only if it has
// never had a row: pg_restore truncates the tables that it has just created.
func (x *Interactive) empty(ctx context.Context, tables []*catalog.Table) (int64, error) {
	return x.Stream(ctx, func(emit func(mutation.Mutation) error) (err error) {
		for i := 0; err == nil && i < len(tables); i++ {
			if tables[i].Kind == catalog.Stream {
				err = x.checkUnwritten(ctx, tables[i])
			} else {
				err = x.Removals(ctx, tables[i], emit)
			}
		}
		return err
	})
}

func (x *Interactive) checkUnwritten(ctx context.Context, stream *catalog.Table) error {
	if err := x.engine.Log.CatchUpWith(ctx, groupscope.GroupOf(x.Catalog(), stream.ID)); err != nil {
		return err
	}
	counts, err := x.Changes().CountByPartition(stream)
	var ends []log.Offset
	if err == nil && !stream.IsNew() {
		ends, err = stream.Ends(x.engine.Materializer.VisibleEnd)
	}
	if err == nil && slices.ContainsFunc(slices.Concat(counts, ends), func(n log.Offset) bool { return n > 0 }) {
		return untruncatable(stream)
	}
	return err
}
