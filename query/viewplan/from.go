package viewplan

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/parse"
)

// column is a name by which a query can refer to a symbol.
type column struct {
	table, name, symbol string
	hidden              bool // * omits it
	merged              bool // USING has replaced it, so it needs a qualifier
}

// find returns the position of the column with a name, or -1. table may be empty.
func find(columns []column, table, name string) int {
	matches := func(c column) bool {
		return strings.EqualFold(c.name, name) && (table == "" && !c.merged || table != "" && strings.EqualFold(c.table, table))
	}
	i := slices.IndexFunc(columns, matches)
	if i >= 0 && slices.ContainsFunc(columns[i+1:], matches) {
		refuse("the column %q is ambiguous", name)
	}
	return i
}

// from plans an item of FROM. outer has the columns to its left, to which it must not refer.
func (b *block) from(f *parse.Relation, outer []column) (r *relation, columns []column) {
	switch {
	case f.Left != nil:
		return b.joined(f, outer)
	case f.Function != nil:
		refuse("%s() can only follow a table in FROM, after a comma or CROSS JOIN", f.Function.Name)
	case f.Query != nil:
		r, columns = b.uncorrelated(f.Query, b.with, outer)
	default:
		r, columns = b.named(f.Table)
	}
	return r, renamed(columns, f)
}

func renamed(columns []column, f *parse.Relation) []column {
	names := f.Columns
	for i := range columns {
		if columns[i].table = f.Alias; len(names) > 0 && !columns[i].hidden {
			columns[i].name, names = names[0], names[1:]
		}
	}
	return columns
}

// uncorrelated plans a subquery that must not refer to outer columns.
func (b *block) uncorrelated(q *parse.Relational, with []parse.Relation, outer []column) (*relation, []column) {
	inner := b.query(q, with, outer)
	for _, n := range inner.correlated {
		inner.rel.require(n)
	}
	return inner.rel, inner.outputs
}

// named plans a table, or a query of WITH.
func (b *block) named(name parse.TableName) (*relation, []column) {
	for i, cte := range slices.Backward(b.with) {
		if name.Namespace == "" && strings.EqualFold(cte.Alias, name.Name) {
			r, columns := b.uncorrelated(cte.Query, b.with[:i], nil)
			return r, renamed(columns, &cte)
		}
	}
	namespace := cmp.Or(name.Namespace, b.namespace)
	switch {
	case b.catalog.StoredView(namespace, name.Name) != nil:
		refuse("%s is a view that is not materialized", name)
	case namespace == catalog.SystemNamespace || namespace == "information_schema":
		refuse("%s is a system table", name)
	case len(b.sources) == maxSources:
		refuse("it reads more than %d tables", maxSources)
	}
	t, err := b.catalog.Table(namespace, name.Name)
	check(err)
	r := &relation{Node: dataflow.Node{Op: dataflow.Source, Source: len(b.sources), AppendOnly: t.Kind == catalog.Stream}, table: t}
	b.sources = append(b.sources, catalog.Source{Table: t.ID})
	var columns []column
	add := func(id int64, name string, t expr.Type, hidden bool) {
		c := column{name: name, symbol: b.namedSymbol(name, t.Plain()), hidden: hidden}
		columns, r.symbols, r.ids = append(columns, c), append(r.symbols, c.symbol), append(r.ids, id)
	}
	for _, c := range t.Schema().Columns {
		add(int64(c.ID), c.Name, c.Type, c.Hidden)
	}
	add(catalog.SourcePartition, "_partition", expr.Type{Kind: expr.Integer}, true)
	add(catalog.SourceOffset, "_offset", expr.Type{Kind: expr.BigInt}, true)
	add(catalog.SourceTimestamp, "_timestamp", expr.Type{Kind: expr.TimestampTZ}, true)
	return r, columns
}

func (b *block) joined(f *parse.Relation, outer []column) (*relation, []column) {
	left, columns := b.from(f.Left, outer)
	if f.Right.Function != nil && f.Preserved == nil && f.On == nil && len(f.Using) == 0 {
		return b.expanded(left, columns, f.Right)
	}
	right, others := b.from(f.Right, slices.Concat(columns, outer))
	var conditions []expr.Node
	for _, name := range f.Using {
		i, j := find(columns, "", name), find(others, "", name)
		if i < 0 || j < 0 {
			refuse("the column %q in USING is not found", name)
		}
		others[j].merged = true
		conditions = append(conditions, expr.Binary{Op: "=", L: ref(columns[i].symbol), R: ref(others[j].symbol)})
		if f.Preserved == f.Right {
			columns[i].merged = true
			columns = slices.Insert(columns, i, column{name: name, symbol: others[j].symbol})
		}
	}
	columns = slices.Concat(columns, others)
	conditions = append(conditions, expr.Conjuncts(b.bindInFrom(f.On, columns))...)
	switch f.Preserved {
	case f.Left:
		return b.join(dataflow.LeftJoin, left, right, conditions), columns
	case f.Right:
		return b.join(dataflow.LeftJoin, right, left, conditions), columns
	}
	return b.join(dataflow.InnerJoin, left, right, conditions), columns
}

func (b *block) bindInFrom(n expr.Node, columns []column) expr.Node {
	visit(n, func(n expr.Node) {
		if _, ok := parse.TermOf(n); ok {
			refuse("it has a subquery in ON")
		}
	})
	return (&block{planner: b.planner, columns: columns, outer: b.outer}).bind(n, false)
}

// expanded joins each row of r with the elements of unnest or generate_series.
func (b *block) expanded(r *relation, columns []column, f *parse.Relation) (*relation, []column) {
	call := b.bindInFrom(*f.Function, columns).(expr.Call)
	n, args := dataflow.Node{Op: dataflow.Expand}, call.Args
	var element expr.Type
	switch {
	case call.Name == "unnest" && len(args) == 1 && b.typeOf(args[0]).Elem != nil:
		element = *b.typeOf(args[0]).Elem
	case call.Name == "generate_series" && len(args) >= 2:
		element, n.Step = b.series(args)
		args = []expr.Node{b.cast(args[0], element), b.cast(args[1], element)}
	default:
		refuse("the only table functions are unnest(list) and generate_series(first, last, step)")
	}
	for _, arg := range args {
		var symbol string
		r, symbol = b.extend(r, arg)
		n.Keys = append(n.Keys, symbol)
	}
	n.Name = b.symbol(element)
	return above(r, n), append(columns, renamed([]column{{name: call.Name, symbol: n.Name}}, f)...)
}

// series returns the element type and the step of generate_series.
func (b *block) series(args []expr.Node) (element expr.Type, step int64) {
	switch element = b.commonType(args[0], args[1]); {
	case len(args) == 2:
		element, step = expr.Type{Kind: expr.BigInt}, 1
	case symbolsIn(args[2]) != nil:
	case isInstant(element):
		if element.Kind == expr.Date {
			element.Kind = expr.Timestamp
		}
		step = fixedShift(expr.Binary{Op: "+", L: expr.Call{Name: "now"}, R: args[2]})
	default:
		element = expr.Type{Kind: expr.BigInt}
		if v, err := expr.Constant(b.cast(args[2], element)); err == nil && !v.IsNull() {
			step = v.Int()
		}
	}
	if step <= 0 {
		refuse("the step of generate_series must be a positive constant")
	}
	return element, step
}

// united plans UNION ALL.
func (b *block) united() (*relation, []column) {
	left, columns := b.uncorrelated(b.Union[0], b.with, b.outer)
	right, others := b.uncorrelated(b.Union[1], b.with, b.outer)
	if len(columns) != len(others) {
		refuse("the operands of UNION have different columns")
	}
	r := &relation{Node: dataflow.Node{Op: dataflow.Union}}
	for i := range columns {
		x, y := ref(columns[i].symbol), ref(others[i].symbol)
		t := b.commonType(x, y)
		symbol := b.symbol(t)
		left, right = assign(left, symbol, b.cast(x, t)), assign(right, symbol, b.cast(y, t))
		columns[i].symbol, r.symbols = symbol, append(r.symbols, symbol)
	}
	r.inputs = []*relation{left, right}
	return r, columns
}
