package write

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/compiled"
	"kalamlog.dev/kalam/query/write/returning"
)

// These are the largest batches of a statement that searches for its rows. A larger statement moves to
// disk. If the request says that it need not be atomic, it takes several smaller steps.
const (
	maxAtomicRows  = 100_000
	maxAtomicBytes = 64 << 20 // size of the keys, and of the rows before and after
	maxStepRows    = 1000
	maxStepBytes   = 8 << 20
)

// Update runs UPDATE atomically. If the condition names the keys, Update does not
// read the rows first. Otherwise it finds them in the state, and the condition is evaluated again
// when the batch is applied: a row that no longer fulfils it is not changed. If the terms allow
// steps, many rows take several batches. p is the same statement, or nil.
func (e *Engine) Update(ctx context.Context, st call.Statement, terms Terms, p *Prepared, update parse.Update, out result.Sink) error {
	return e.runSearching(ctx, st, terms, p, out, func(s *statement) error { return s.conclude(ctx, update.Returning, s.update(ctx, update)) })
}

func (s *statement) update(ctx context.Context, st parse.Update) error {
	t, err := s.keyedTable(st.Table, st, "UPDATE")
	if err == nil {
		err = s.arm(t, triggerdef.Update, st.Set)
	}
	if err != nil {
		return err
	}
	moves := s.fires == nil && (s.kept.setsKey || !s.kept.keeps()) && s.setsKey(t, &st)
	search := search{Search: st.Search, where: st.Where, sets: st.Set, moves: moves, items: st.Returning}
	if st.Search.Beyond || moves || s.readChanges().Lags(t) {
		return s.search(ctx, t, search)
	}
	where, e, err := s.expectedIn(t, st.Where)
	if err != nil {
		return err
	}
	p, err := newPatcher(s, t, st.Set, where, keptPatch{s.kept.sets, s.keptCondition(e)}, false)
	if needsQuery(err) || err == nil && (s.isHeavy(t, p.filter.Where, e) || p.hasHeavyValues()) {
		return s.search(ctx, t, search)
	}
	if err != nil {
		return err
	}
	ret, err := s.returningOf(t, st.Returning, nil)
	if err != nil {
		return err
	}
	c := &changer{statement: s, table: t, filter: p.filter, expect: e, returning: ret}
	c.mutation = func(m mutation.Mutation) (mutation.Mutation, error) { return p.patch(m, nil) }
	return c.run(ctx)
}

// Delete runs DELETE. It finds and changes rows as Update does.
func (e *Engine) Delete(ctx context.Context, st call.Statement, terms Terms, p *Prepared, remove parse.Delete, out result.Sink) error {
	return e.runSearching(ctx, st, terms, p, out, func(s *statement) error { return s.conclude(ctx, remove.Returning, s.delete(ctx, remove)) })
}

func (s *statement) delete(ctx context.Context, st parse.Delete) error {
	t, err := s.keyedTable(st.Table, st, "DELETE")
	if err == nil {
		err = s.arm(t, triggerdef.Delete, nil)
	}
	if err != nil {
		return err
	}
	search := search{Search: st.Search, where: st.Where, remove: true, items: st.Returning}
	if st.Search.Beyond || s.readChanges().Lags(t) {
		return s.search(ctx, t, search)
	}
	where, e, err := s.expectedIn(t, st.Where)
	if err != nil {
		return err
	}
	filter, err := s.condition(t, where, s.keptCondition(e), false)
	if needsQuery(err) || err == nil && s.isHeavy(t, filter.Where, e) {
		return s.search(ctx, t, search)
	}
	if err != nil {
		return err
	}
	ret, err := s.returningOf(t, st.Returning, nil)
	if err != nil {
		return err
	}
	c := &changer{statement: s, table: t, filter: filter, expect: e, returning: ret}
	c.mutation = func(m mutation.Mutation) (mutation.Mutation, error) {
		m.Op, m.Where = mutation.Remove, filter.ToStore(filter.Where)
		return m, nil
	}
	return c.run(ctx)
}

// expectedIn is like expected, but first widens a condition whose parameters expected would bind.
// The method condition widens all others.
func (s *statement) expectedIn(t *catalog.Table, where expr.Node) (expr.Node, expectation, error) {
	if !mentionsOffset(where) {
		return where, expectation{}, nil
	}
	return s.expected(s.Widen(where, returning.Fields(t.Schema())))
}

// keptCondition returns the programs of WHERE, or nil if expected has removed a part of it.
func (s *statement) keptCondition(e expectation) *compiled.Condition {
	if e.given {
		return nil
	}
	return s.kept.where
}

// returningOf compiles the RETURNING clause of the statement. others are columns of other tables.
func (s *statement) returningOf(t *catalog.Table, items []parse.SelectItem, others []datum.Field) (*returning.Clause, error) {
	kept := s.kept.returning
	if len(others) > 0 { // their types can vary
		kept = nil
	}
	r, err := returning.Recall(s.Statement, t, items, others, kept)
	if r != nil {
		s.Compilations.Add(r.Compilations)
	}
	return r, err
}
