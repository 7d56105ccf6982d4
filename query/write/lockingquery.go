package write

import (
	"context"
	"slices"
	"strconv"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/read"
)

// Locking is a parsed statement with a locking clause. It is safe for concurrent use.
type Locking struct {
	parse.Locking
	limit, offset expr.Node // nil without the clause
	hasEffects    bool      // it matters for how many rows the query is evaluated
	last          atomic.Pointer[lockingQuery]
}

// Locking parses a statement that has a locking clause, unless it has done so before.
func (p *Prepared) Locking() (l *Locking, err error) {
	if l = p.locking.Load(); l != nil {
		return l, nil
	}
	l = new(Locking)
	if l.Locking, err = parse.ParseLocking(p.Piece); err != nil {
		return nil, err
	}
	if l.offset, err = parseCount(l.Offset); err != nil {
		return nil, err
	}
	if l.limit, err = parseCount(l.Limit); err != nil {
		return nil, err
	}
	l.hasEffects = sqltree.TreeOf(l.Tree).HasEffects()
	p.locking.Store(l)
	return l, nil
}

func parseCount(sql string) (expr.Node, error) {
	if sql == "" {
		return nil, nil //nolint:nilnil // no clause is not an error
	}
	if n, err := strconv.ParseInt(sql, 10, 64); err == nil { // parsing takes longer than locking a row
		return expr.Literal{Value: datum.IntOf(datum.BigInt, n)}, nil
	}
	return parse.Expr(sql)
}

// lockingQuery is the query of a Locking with the keys of its rows, for one limit and one catalog.
type lockingQuery struct {
	*composed
	statement *read.Statement
	keys      int // number of the columns at the end

	limit     int
	catalog   uint64
	namespace string
	tables    []*catalog.Table
}

// tableAt is call.Call.Writable for one of the locked tables.
func (l *rowLocker) tableAt(i int) (t *catalog.Table, err error) {
	const needs = identity.Select | identity.Update
	cat, name := l.Catalog(l.Materializer), l.Tables[i].Table
	if q := l.last.Load(); q != nil && !cat.IsPrivate() && q.catalog == cat.Version() && q.namespace == l.Namespace && cat.TableByID(q.tables[i].ID) == q.tables[i] {
		_, err = l.MayWrite(cat, q.tables[i], name, needs)
		return q.tables[i], err
	}
	t, _, err = l.Writable(cat, name, needs)
	return t, err
}

// queryFor returns the query for up to limit rows.
func (l *rowLocker) queryFor(limit int) (*lockingQuery, error) {
	cat := l.Catalog(l.Materializer)
	if q := l.last.Load(); q != nil && q.limit == limit && q.catalog == cat.Version() &&
		slices.EqualFunc(q.tables, l.tables, func(t *catalog.Table, locked lockedTable) bool { return t == locked.table }) {
		return q, nil
	}
	q := &lockingQuery{limit: limit, catalog: cat.Version(), namespace: l.Namespace}
	var keys []*sqltree.Node
	for _, t := range l.tables {
		q.tables = append(q.tables, t.table)
		for _, key := range internalColumns(t.Alias, t.table.Schema(), t.table.Schema().Key) {
			keys = append(keys, sqltree.As.Of(key, identifier("_key_"+strconv.Itoa(len(keys)+1))))
		}
	}
	var count *sqltree.Node
	if limit < noLimit {
		count = sqltree.Int(limit)
	}
	head := sqltree.List.Of(append([]*sqltree.Node{l.excerpt(parse.Clause{Part: l.Head})}, keys...)...)
	q.composed = l.compose(sqltree.Query.Of(head, l.excerpt(parse.Clause{Part: l.Body}), sqltree.Limit.Of(count)))
	q.tree, q.keys = sqltree.Unlocked(sqltree.TreeOf(l.Tree), keys, count), len(keys)
	pieces, err := parse.Split(q.String())
	if err != nil {
		return nil, q.located(err)
	}
	q.statement = read.NewStatement(pieces[0])
	if !cat.IsPrivate() {
		l.last.Store(q)
	}
	return q, nil
}

// run runs q through the plan cache. The caller needs SELECT on the key, since ORDER BY could name it.
func (l *rowLocker) run(ctx context.Context, q *lockingQuery, out result.Sink) error {
	p, _, err := l.Reads.PlanOf(ctx, l.Call, q.statement)
	switch {
	case err != nil:
	case p.Query == nil:
		err = problem.New(problem.Unsupported, "the query of this locking clause must be in parentheses")
	case p.Params > len(l.Params):
		err = problem.New(problem.BadRequest, "parameter $%d has no value", p.Params)
	default:
		l.sources = []*read.Plan{p.Query}
		err = l.Reads.Run(ctx, call.Statement{Call: l.Call, Text: p.Text}, p.Query.From(q.tree), l.Changes(), out)
	}
	return q.located(err)
}
