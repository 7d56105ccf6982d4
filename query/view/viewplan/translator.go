package viewplan

import (
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// translator turns a bound query into relations.
type translator struct {
	query      *plan.Query
	columns    map[plan.Column]string    // their current symbols
	subqueries map[plan.Column]expr.Node // the latest values of lazy columns

	symbols  *symbolTable
	keys     keyFinder
	sources  *sourceList
	rewriter rewriter
}

// translate returns the relation of a query, and the symbols of its outputs in the given order.
func translate(q *plan.Query, order []int, rw rewriter) (r *relation, outputs []string) {
	tr := &translator{
		query: q, columns: map[plan.Column]string{}, subqueries: map[plan.Column]expr.Node{},
		symbols: rw.symbols, keys: rw.keys, sources: rw.sources, rewriter: rw,
	}
	r = tr.build(q.Root)
	if len(q.Outputs) != len(order) {
		refuse("its select list expands to other columns than in a SELECT")
	}
	for _, i := range order {
		symbol := tr.symbolOf(r, q.Outputs[i].Column)
		if tr.symbols.typeOf(ref(symbol)).Kind == datum.Null {
			r, symbol = tr.symbols.extend(r, expr.Cast{X: ref(symbol), Type: datum.Type{Kind: datum.Integer}})
		}
		outputs = append(outputs, symbol)
	}
	return r, outputs
}

// build translates a node. The result may read the symbols of outer queries; apply removes that.
func (tr *translator) build(n *plan.Node) (r *relation) {
	switch op := n.Op.(type) {
	case *plan.Scan:
		r = tr.source(op)
	case *plan.Project:
		r, tr.columns[op.Column] = tr.computed(tr.build(n.Inputs[0]), op.Value.Node)
	case *plan.Values:
		r = tr.listed(op)
	case *plan.Unnest:
		r = tr.unnested(op)
	case *plan.Sort: // the operators that depend on it read it
		r = tr.build(n.Inputs[0])
	case *plan.Barrier: // the owner may see all rows within it
		tr.symbols.requireVersion2("reading a plain view")
		r = tr.build(n.Inputs[0])
	case *plan.Join:
		if len(n.Inputs) == 1 {
			return tr.where(tr.build(n.Inputs[0]), op.On)
		}
		r = tr.joined(n, op)
	case *plan.Group:
		r = tr.grouped(n.Inputs[0], op)
	case *plan.Window:
		r = tr.windowed(n)
	case *plan.Distinct:
		r = tr.distinct(n.Inputs[0], op)
	case *plan.Limit:
		r = tr.limited(n.Inputs[0], op)
	case *plan.SetOperation:
		r = tr.setOperation(n, op, true)
	default:
		refuse("it uses WITH RECURSIVE")
	}
	return r
}

// computed returns r with a column for a bound expression, and the symbol of that column.
func (tr *translator) computed(r *relation, n expr.Node) (*relation, string) {
	return tr.symbols.extend(tr.rewriter.withoutClock(tr.resolve(r, n)))
}

// symbolsOf returns the distinct symbols of some columns, which r must have.
func (tr *translator) symbolsOf(r *relation, columns ...plan.Column) (all []string) {
	for _, c := range columns {
		all = union(all, tr.symbolOf(r, c))
	}
	return all
}

func (tr *translator) symbolOf(r *relation, c plan.Column) string {
	r.require(ref(tr.columns[c]))
	return tr.columns[c]
}

func (tr *translator) source(s *plan.Scan) *relation {
	t := s.Table
	r := &relation{Node: flowplan.Node{Op: flowplan.Source, Source: tr.sources.add(t), AppendOnly: t.Kind == catalog.Stream}, table: t}
	for _, c := range t.Schema().Columns {
		r.ids = append(r.ids, int64(c.ID))
	}
	r.ids = append(r.ids, catalog.SourcePartition, catalog.SourceOffset, catalog.SourceTimestamp)
	for place, c := range s.Columns {
		tr.columns[c] = tr.symbols.addNamed(s.Name(place), tr.query.Fields[c].Type)
		r.symbols = append(r.symbols, tr.columns[c])
	}
	return r
}

func (tr *translator) order(r *relation, order []plan.Order) (all []flowplan.Order) {
	for _, by := range order {
		all = append(all, flowplan.Order{Column: tr.symbolOf(r, by.Column), Desc: by.Desc, NullsFirst: by.NullsFirst})
	}
	return all
}

// orderOf returns the ORDER BY of the query that ends in n.
func orderOf(n *plan.Node) []plan.Order {
	switch op := n.Op.(type) {
	case *plan.Sort:
		return op.Order
	case *plan.Project, *plan.Distinct:
		return orderOf(n.Inputs[0])
	}
	return nil
}

// inheritedOrder is like orderOf, but also finds the ORDER BY of a subquery whose order n preserves.
func inheritedOrder(n *plan.Node) []plan.Order {
	preserves := false
	switch op := n.Op.(type) {
	case *plan.Sort:
		return op.Order
	case *plan.Project, *plan.Limit, *plan.Barrier:
		preserves = true
	case *plan.Distinct:
		preserves = op.On
	case *plan.Join:
		preserves = op.Kind != plan.Full
	}
	if !preserves {
		return nil
	}
	return inheritedOrder(n.Inputs[0])
}

// grouped translates a Group. A list without ORDER BY takes the order of its input, on which ORMs rely.
func (tr *translator) grouped(in *plan.Node, op *plan.Group) *relation {
	g := *op
	g.Aggregates = slices.Clone(op.Aggregates)
	for i, a := range op.Aggregates {
		if (a.Function == plan.Collect || a.Function == plan.Concatenate) && len(a.Order) == 0 && !a.Distinct {
			g.Aggregates[i] = new(*a)
			g.Aggregates[i].Order = inheritedOrder(in)
		}
	}
	return tr.group(tr.build(in), &g)
}

func (tr *translator) distinct(in *plan.Node, op *plan.Distinct) (r *relation) {
	if set, ok := in.Op.(*plan.SetOperation); ok {
		r = tr.setOperation(in, set, false)
	} else {
		r = tr.build(in)
	}
	n := flowplan.Node{Op: flowplan.Top, Keys: tr.symbolsOf(r, op.Keys...), Limit: 1}
	if op.On {
		n.Order = slices.DeleteFunc(tr.order(r, orderOf(in)), func(by flowplan.Order) bool { return slices.Contains(n.Keys, by.Column) })
	} else if tr.keys.queue || !slices.ContainsFunc(n.Keys, tr.symbols.hasScales) { // in a queue, another first row would be another job
		return distinctOf(r, n.Keys...)
	}
	return above(r, n)
}

// rowCount returns the value of LIMIT or OFFSET, or 0 if there is none.
func rowCount(s *plan.Scalar) int64 {
	l, _ := s.Node.(expr.Literal)
	if l.Value.IsNull() { // the clause is omitted
		return 0
	}
	return min(l.Value.Int(), math.MaxInt64/2)
}

func (tr *translator) limited(in *plan.Node, op *plan.Limit) *relation {
	r, count, offset := tr.build(in), rowCount(op.Count), rowCount(op.Offset)
	n := flowplan.Node{Op: flowplan.Top, Name: tr.symbols.add(bigint), Order: tr.order(r, inheritedOrder(in)), Limit: int(count + offset)}
	if offset == 0 && same(op.Count.Node, expr.Literal{}) {
		return r
	}
	if count < 1 {
		refuse("it has LIMIT 0, or OFFSET without LIMIT")
	}
	limitSortedRank(r, n)
	if offset == 0 {
		return above(r, n)
	}
	return tr.rewriter.filter(above(r, n), expr.Binary{Op: ">", L: ref(n.Name), R: expr.Literal{Value: datum.IntOf(datum.BigInt, offset)}})
}

// define gives a column a new symbol.
func (tr *translator) define(c plan.Column) string {
	tr.columns[c] = tr.symbols.add(tr.query.Fields[c].Type)
	return tr.columns[c]
}
