package write

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write/compiled"
)

// Explain adds to x how a write finds its rows. isWrite is false for other statements.
func (e *Engine) Explain(ctx context.Context, st call.Statement, of parse.Statement, changes *access.Pending, x *read.Explanation) (isWrite bool, err error) {
	s := explainer{e.start(st, Terms{}, nil), changes, x}
	var t *catalog.Table
	switch of := of.(type) {
	case parse.Insert:
		if t, _, err = s.writable(of.Table, of); err == nil {
			s.addPath(t, "rows proposed to the log as one batch")
		}
	case parse.Merge:
		if t, err = s.keyedTable(of.Table, of, "MERGE"); err == nil {
			err = s.addSearch(ctx, t, &merger{statement: s.statement, Merge: of, table: t, schema: t.Schema()})
		}
	case parse.Update:
		if t, err = s.keyedTable(of.Table, of, "UPDATE"); err == nil {
			err = s.addChange(ctx, t, search{Search: of.Search, where: of.Where, sets: of.Set, moves: s.setsKey(t, &of), items: of.Returning})
		}
	case parse.Delete:
		if t, err = s.keyedTable(of.Table, of, "DELETE"); err == nil {
			err = s.addChange(ctx, t, search{Search: of.Search, where: of.Where, remove: true, items: of.Returning})
		}
	default:
		return false, nil
	}
	return true, err
}

const foundByQuery = "rows found by a query, then changed if they are still as it saw them"

// explainer describes a write without running it.
type explainer struct {
	*statement
	pending     *access.Pending
	explanation *read.Explanation
}

func (s explainer) addPath(t *catalog.Table, path string) {
	s.explanation.Add("path", "%s", path)
	s.explanation.Add("table", "%s", t.QualifiedName())
}

// addChange adds how an UPDATE or DELETE finds its rows.
func (s explainer) addChange(ctx context.Context, t *catalog.Table, of search) error {
	finder := &searcher{statement: s.statement, search: of, table: t}
	if of.Beyond || of.moves {
		return s.addSearch(ctx, t, finder)
	}
	where, _, err := s.expected(of.where)
	if err == nil {
		var filter compiled.Filter
		filter, err = s.condition(t, where, nil, false)
		where = filter.Where
	}
	if needsQuery(err) {
		return s.addSearch(ctx, t, finder)
	}
	if err != nil {
		return err
	}
	c := s.Catalog(s.Materializer)
	seen, _ := s.policies().For(ctx, s.Caller, t, identity.Select, s.Now) // the write itself reports an error
	for _, path := range s.withinPolicies(ctx, c, t, &seen, where, read.PathsTo(ctx, c, predicate.Of(t, where, s.Restricted()), where)) {
		s.explanation.Path(path, false)
	}
	return nil
}

// composer is a write that finds its rows with a query.
type composer interface {
	prepare() error
	finder() *composed
}

// addSearch adds the plan of the query that finds the rows.
func (s explainer) addSearch(ctx context.Context, t *catalog.Table, write composer) error {
	s.addPath(t, foundByQuery)
	if uses, err := parse.SequenceUses(s.Text); uses != nil || err != nil {
		return nil //nolint:nilerr // composing a query with sequence functions has effects
	}
	if err := write.prepare(); err != nil {
		return err
	}
	q := write.finder()
	plan, err := s.Reads.PlanSearch(ctx, s.Call, q.selection())
	var inner read.Explanation
	if err == nil {
		err = s.Reads.Explain(ctx, s.Statement, plan.From(q.tree), s.pending, false, &inner)
	}
	for _, row := range inner.Table().Rows {
		s.explanation.Add("search "+row[0].Str(), "%s", row[1].Str())
	}
	return explainAggregate(q.located(err))
}
