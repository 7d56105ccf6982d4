package pgsql

import (
	"cmp"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// query is a translated query whose columns can still be converted.
type query struct {
	with       *sqltree.Node
	distinct   bool
	distinctOn []typed
	targets    []target
	from       []*sqltree.Node
	where      *sqltree.Node
	group      []typed
	having     *sqltree.Node
	set        *sqltree.Node // a set operation, which replaces all from distinct to having
	operation  *setOperation // the source of set, or nil
	order      []pgfunc.Sort
	tail       tail
	oneRow     bool  // it aggregates all its input, or has none
	step       *Step // that locks its rows, or nil
}

// tail has the optional clauses after ORDER BY.
type tail struct{ limit, offset, locking *sqltree.Node }

// target is an item of a select list.
type target struct {
	typed
	name   string
	tree   *pg.Node // unless it comes from a star
	column *column  // if it is a plain reference
}

func columnTarget(c *column) target {
	return target{typed: c.value(), name: catalog.UnescapedName(c.Name), column: c}
}

func (t target) isNotNull() bool {
	return t.column != nil && t.column.notNull && !t.column.of.nullable
}

func (q *query) columns() []pgvalue.Column {
	return each(q.targets, func(t target) (c pgvalue.Column) {
		if t.column != nil {
			c = t.column.Column
		}
		c.Name, c.Type = t.name, t.Type
		return c
	})
}

// labels returns the distinct names of the columns in the translation.
func (q *query) labels() []*sqltree.Node {
	names := nameSet{}
	return each(q.targets, func(t target) *sqltree.Node { return sqltree.Name.With(names.add(t.name)) })
}

func (q *query) selectList() *sqltree.Node {
	if len(q.targets) == 0 {
		return sqltree.List.Of(sqltree.As.Of(sqltree.True, sqltree.Name.With("empty")))
	}
	items := q.labels()
	for i, t := range q.targets {
		if t.column != nil && t.Node.Equal(t.column.node) && t.Node.Is(sqltree.Path) && t.Node.Arg(0).Is(sqltree.Name) && t.Node.Arg(1).Equal(items[i]) {
			items[i] = t.Node
		} else {
			items[i] = sqltree.As.Of(t.Node, items[i])
		}
	}
	return sqltree.List.Of(items...)
}

// key spells an item of GROUP BY, DISTINCT ON or ORDER BY. It refers to a computed column by its
// number, so that it is evaluated once.
func (q *query) key(x typed) *sqltree.Node {
	switch i := slices.IndexFunc(q.targets, func(t target) bool { return t.Node.Equal(x.Node) }); {
	case i >= 0 && q.targets[i].column == nil:
		return sqltree.Int(i + 1)
	case x.Constant != nil || x.Null:
		return sqltree.Fill("CAST(0 AS INTEGER)")
	}
	return x.Node
}

func (q *query) node() *sqltree.Node {
	head := q.set
	if head == nil {
		distinct := cmp.Or(sqltree.DistinctOn.Of(each(q.distinctKeys(), q.key)...), when(q.distinct, sqltree.Distinct.With("")))
		head = sqltree.Select.Of(distinct, q.selectList())
	}
	order := each(q.order, func(s pgfunc.Sort) *sqltree.Node { return s.Apply(q.key(pgfunc.Ordered(s.Expr))) })
	return sqltree.Query.Of(q.with, head, sqltree.From.Of(q.from...), sqltree.Where.Of(q.where),
		sqltree.GroupBy.Of(each(q.group, q.key)...), sqltree.Having.Of(q.having), sqltree.OrderBy.Of(order...),
		sqltree.Limit.Of(q.tail.limit), sqltree.Offset.Of(q.tail.offset), q.tail.locking)
}

// nested returns q in parentheses.
func (q *query) nested() *sqltree.Node { return sqltree.Group.Of(q.node()) }

// selectFrom returns a subquery without further clauses.
func selectFrom(source *sqltree.Node, items ...*sqltree.Node) *sqltree.Node {
	return sqltree.Group.Of(sqltree.Query.Of(sqltree.Select.Of(sqltree.List.Of(items...)), sqltree.From.Of(source)))
}

// convert applies f to the columns of q. lossless tells that f keeps distinct values distinct.
func (a *analyzer) convert(q *query, f func(int, typed) typed, lossless bool) *query {
	converted, changed := slices.Clone(q.targets), false
	for i, t := range q.targets {
		converted[i].typed = f(i, t.typed)
		changed = changed || !converted[i].Node.Equal(t.Node) && t.Type.OID != pgvalue.Unknown
	}
	if changed && (q.set != nil || q.distinct && !lossless) {
		return a.convert(a.wrap(q), f, lossless)
	}
	q = new(*q)
	q.targets = converted
	return q
}

// wrap returns a plain query that has the rows of q.
func (a *analyzer) wrap(q *query) *query {
	f := a.derived(q.nested(), "", q, nil)
	outer := &query{targets: each(f.columns, columnTarget), from: []*sqltree.Node{f.node}}
	for _, s := range q.order {
		i := slices.IndexFunc(q.targets, func(t target) bool { return t.Node.Equal(s.Node) })
		if i < 0 { // DuckDB keeps the order of the subquery
			outer.order = nil
			break
		}
		outer.order = append(outer.order, pgfunc.Sort{Expr: outer.targets[i].typed, Direction: s.Direction})
	}
	return outer
}
