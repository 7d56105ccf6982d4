package viewplan

import (
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// build translates a node. The result may read the symbols of outer queries; apply removes that.
func (p *planner) build(n *plan.Node) (r *relation) {
	switch op := n.Op.(type) {
	case *plan.Scan:
		r = p.source(op)
	case *plan.Project:
		r, p.columns[op.Column] = p.extend(p.resolve(p.build(n.Inputs[0]), op.Value.Node))
	case *plan.Values:
		r = p.listed(op)
	case *plan.Unnest:
		r = p.unnested(op)
	case *plan.Sort: // the operators that depend on it read it
		r = p.build(n.Inputs[0])
	case *plan.Barrier: // the owner may see all rows within it
		p.requireVersion2("reading a plain view")
		r = p.build(n.Inputs[0])
	case *plan.Join:
		if len(n.Inputs) == 1 {
			return p.where(p.build(n.Inputs[0]), op.On)
		}
		r = p.joined(n, op)
	case *plan.Group:
		r = p.grouped(n.Inputs[0], op)
	case *plan.Window:
		r = p.windowed(n)
	case *plan.Distinct:
		r = p.distinct(n.Inputs[0], op)
	case *plan.Limit:
		r = p.limited(n.Inputs[0], op)
	case *plan.SetOperation:
		r = p.setOperation(n, op, true)
	default:
		refuse("it uses WITH RECURSIVE")
	}
	return r
}

// symbolsOf returns the distinct symbols of some columns, which r must have.
func (p *planner) symbolsOf(r *relation, columns ...plan.Column) (all []string) {
	for _, c := range columns {
		all = union(all, p.symbolOf(r, c))
	}
	return all
}

func (p *planner) symbolOf(r *relation, c plan.Column) string {
	r.require(ref(p.columns[c]))
	return p.columns[c]
}

// addSource returns the number of a new reference to t.
func (p *planner) addSource(t *catalog.Table) int {
	if t.Namespace == catalog.SystemNamespace {
		refuse("%s is a system table", t.QualifiedName())
	} else if len(p.sources) == maxSources {
		refuse("it reads tables more than %d times", maxSources)
	}
	p.sources = append(p.sources, catalog.Source{Table: t.ID})
	return len(p.sources) - 1
}

func (p *planner) source(s *plan.Scan) *relation {
	t := s.Table
	r := &relation{Node: dataflow.Node{Op: dataflow.Source, Source: p.addSource(t), AppendOnly: t.Kind == catalog.Stream}, table: t}
	for _, c := range t.Schema().Columns {
		r.ids = append(r.ids, int64(c.ID))
	}
	r.ids = append(r.ids, catalog.SourcePartition, catalog.SourceOffset, catalog.SourceTimestamp)
	for place, c := range s.Columns {
		p.columns[c] = p.namedSymbol(s.Name(place), p.Fields[c].Type)
		r.symbols = append(r.symbols, p.columns[c])
	}
	return r
}

func (p *planner) order(r *relation, order []plan.Order) (all []dataflow.Order) {
	for _, by := range order {
		all = append(all, dataflow.Order{Column: p.symbolOf(r, by.Column), Desc: by.Desc, NullsFirst: by.NullsFirst})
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
func (p *planner) grouped(in *plan.Node, op *plan.Group) *relation {
	g := *op
	g.Aggregates = slices.Clone(op.Aggregates)
	for i, a := range op.Aggregates {
		if (a.Function == plan.Collect || a.Function == plan.Concatenate) && len(a.Order) == 0 && !a.Distinct {
			g.Aggregates[i] = new(*a)
			g.Aggregates[i].Order = inheritedOrder(in)
		}
	}
	return p.group(p.build(in), &g)
}

func (p *planner) distinct(in *plan.Node, op *plan.Distinct) (r *relation) {
	if set, ok := in.Op.(*plan.SetOperation); ok {
		r = p.setOperation(in, set, false)
	} else {
		r = p.build(in)
	}
	n := dataflow.Node{Op: dataflow.Top, Keys: p.symbolsOf(r, op.Keys...), Limit: 1}
	if op.On {
		n.Order = slices.DeleteFunc(p.order(r, orderOf(in)), func(by dataflow.Order) bool { return slices.Contains(n.Keys, by.Column) })
	} else if p.Queue || !slices.ContainsFunc(n.Keys, p.hasScales) { // in a queue, another first row would be another job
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

func (p *planner) limited(in *plan.Node, op *plan.Limit) *relation {
	r, count, offset := p.build(in), rowCount(op.Count), rowCount(op.Offset)
	n := dataflow.Node{Op: dataflow.Top, Name: p.symbol(datum.Type{Kind: datum.BigInt}), Order: p.order(r, inheritedOrder(in)), Limit: int(count + offset)}
	if offset == 0 && same(op.Count.Node, expr.Literal{}) {
		return r
	}
	if count < 1 {
		refuse("it has LIMIT 0, or OFFSET without LIMIT")
	}
	if offset == 0 {
		return above(r, n)
	}
	return p.filter(above(r, n), expr.Binary{Op: ">", L: ref(n.Name), R: expr.Literal{Value: datum.IntOf(datum.BigInt, offset)}})
}
