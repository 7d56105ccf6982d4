package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// cte is a common table expression.
type cte struct {
	name       string
	alias      *sqltree.Node
	names      []string // of its first columns
	query      *query   // nil until the non-recursive term is known
	referenced bool
	sorted     bool // see sortsRows

	kind       sqltree.Kind  // of its clause
	definition *sqltree.Node // nil until it is translated, and for a write without RETURNING
	step       *Step         // of a write or a locking query
}

func (s *scope) findCTE(r *pg.RangeVar) *cte {
	for ; s != nil && r.Schemaname == ""; s = s.parent {
		if i := slices.IndexFunc(s.ctes, func(c *cte) bool { return c.name == r.Relname }); i >= 0 {
			return s.ctes[i]
		}
	}
	return nil
}

func (a queryTranslator) readCTE(c *cte, r *pg.RangeVar) from {
	if c.step != nil {
		if c.step.When = Before; c.query == nil {
			a.fail(r.Location, problem.Unsupported, "WITH query %q does not have a RETURNING clause", c.name)
		}
	}
	if c.referenced = true; c.query == nil {
		a.invalid(r.Location, "42P19", "query %q can be referenced only after its definition or its non-recursive term", c.name)
	}
	f := a.derived(c.alias, c.name, c.query, &pg.Alias{Aliasname: r.Alias.GetAliasname(), Colnames: each(c.names, pg.MakeStrNode)})
	return fromTranslator(a).named(f.node, f.sources[0], r.Alias)
}

// with adds the expressions of a WITH clause to s, and returns its translation.
func (a queryTranslator) with(w *pg.WithClause, s *scope) *sqltree.Node {
	if w == nil {
		return nil
	}
	var all []*cte
	for _, n := range w.Ctes {
		d := n.GetCommonTableExpr()
		switch {
		case d.Ctequery.GetSelectStmt() == nil && !a.staging.allowed:
			a.fail(d.Location, problem.Unsupported, "a write in WITH is not supported in a view, a live query or EXPLAIN")
		case d.Ctequery.GetSelectStmt() == nil && w != a.staging.top:
			a.fail(d.Location, problem.Unsupported, "WITH clause containing a data-modifying statement must be at the top level")
		case d.SearchClause != nil || d.CycleClause != nil:
			a.unsupported(d.Location, "SEARCH or CYCLE")
		case slices.ContainsFunc(all, func(c *cte) bool { return c.name == d.Ctename }):
			a.invalid(d.Location, "42712", "WITH query name %q specified more than once", d.Ctename)
		}
		all = append(all, &cte{name: d.Ctename, alias: sqltree.Name.With(a.names.add(d.Ctename)), names: words(d.Aliascolnames)})
	}
	kind := cmp.Or(when(w.Recursive, sqltree.WithRecursive), sqltree.With)
	a.staging.ctes = append(a.staging.ctes, all...)
	for i, c := range all {
		if s.ctes, c.kind = all[:i], kind; w.Recursive {
			s.ctes = all
		}
		a.defineCTE(c, w.Ctes[i].GetCommonTableExpr(), s)
	}
	s.ctes = all
	return kind.Of(each(all, func(c *cte) *sqltree.Node { return c.definition })...)
}

func (a queryTranslator) defineCTE(c *cte, d *pg.CommonTableExpr, s *scope) {
	c.sorted = sortsRows(d.Ctequery.GetSelectStmt(), s)
	switch st := d.Ctequery.GetSelectStmt(); {
	case st == nil:
		stager(a).modifying(c, d, s)
	case c.kind == sqltree.WithRecursive && st.Op == pg.SetOperation_SETOP_UNION:
		c.query = a.setQuery(st, &scope{parent: s}, c)
	default:
		q := a.subquery(d.Ctequery, s)
		if c.step = q.step; c.step != nil {
			c.step.When = OnDemand // until it is referenced
		}
		c.query = stager(a).shared(q, s, when(a.staging.effects && readsOnce(s.tree, c.name), s.tree))
	}
	if c.query != nil {
		c.definition = sqltree.As.Of(c.alias, c.query.nested())
	}
}

// readsOnce reports whether a query, which may be nil, names a relation only as its first item of FROM.
func readsOnce(st *pg.SelectStmt, name string) bool {
	uses := 0
	if len(st.GetFromClause()) > 0 && st.FromClause[0].GetRangeVar().GetRelname() == name {
		visit(st, func(r *pg.RangeVar) { uses += when(r.Relname == name, 1) })
	}
	return uses == 1
}

// checkRecursion ensures that the non-recursive term determines the types of the whole union.
func (a queryTranslator) checkRecursion(c *cte, whole []target) {
	for i, t := range c.query.targets {
		if t.Type.OID != whole[i].Type.OID {
			a.fail(-1, problem.TypeMismatch, "recursive query %q column %d has type %s in non-recursive term but type %s overall", c.name, i+1, t.Type, whole[i].Type)
		}
		if t.Type.Held.Scale < whole[i].Type.Held.Scale {
			a.check(-1, problem.New(problem.Unsupported, "column %d of recursive query %q gains digits in each step", i+1, c.name).
				WithHint("cast both terms to numeric(precision, scale)"))
		}
	}
}
