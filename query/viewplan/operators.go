package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// build translates a node that must not refer to an outer query.
func (p *planner) build(n *plan.Node) *relation {
	r, correlated := p.open(n)
	for _, condition := range correlated {
		r.require(condition)
	}
	return r
}

// open translates a node, and returns its conditions on the columns of an outer query separately.
func (p *planner) open(n *plan.Node) (r *relation, correlated []expr.Node) {
	switch op := n.Op.(type) {
	case *plan.Scan:
		r = p.source(op)
	case *plan.Project:
		r, correlated = p.open(n.Inputs[0])
		r, p.columns[op.Column] = p.extend(p.resolve(r, op.Value.Node))
	case *plan.Sort: // Limit and Distinct read it
		return p.open(n.Inputs[0])
	case *plan.Join:
		if len(n.Inputs) == 1 {
			return p.where(n.Inputs[0], op.On)
		}
		r = p.joined(n, op)
	case *plan.Group:
		r = p.group(p.build(n.Inputs[0]), op)
	case *plan.Window:
		r = p.numbered(n.Inputs[0], op)
	case *plan.Distinct:
		r = p.distinct(n.Inputs[0], op)
	case *plan.Limit:
		r = p.limited(n.Inputs[0], op)
	case *plan.SetOperation:
		r = p.united(n, op)
	default:
		refuse("it uses %s", constructOf(op))
	}
	return r, correlated
}

// constructOf names the syntax of an operator that a dataflow lacks.
func constructOf(op plan.Operator) string {
	switch op := op.(type) {
	case *plan.Recursion:
		return "WITH RECURSIVE"
	case *plan.Values:
		if len(op.Columns) == 0 {
			return "SELECT without FROM"
		}
		return "VALUES"
	}
	return "a table function that does not follow a table in FROM, after a comma or CROSS JOIN"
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

func (p *planner) source(s *plan.Scan) *relation {
	t := s.Table
	if t.Namespace == catalog.SystemNamespace {
		refuse("%s is a system table", t.QualifiedName())
	} else if len(p.sources) == maxSources {
		refuse("it reads more than %d tables", maxSources)
	}
	r := &relation{Node: dataflow.Node{Op: dataflow.Source, Source: len(p.sources), AppendOnly: t.Kind == catalog.Stream}, table: t}
	p.sources = append(p.sources, catalog.Source{Table: t.ID})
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

func (p *planner) joined(n *plan.Node, op *plan.Join) *relation {
	left, kind := p.build(n.Inputs[0]), dataflow.InnerJoin
	switch u, expands := n.Inputs[1].Op.(*plan.Unnest); {
	case op.Kind == plan.Full:
		refuse("it uses a FULL JOIN")
	case op.Kind == plan.Left:
		kind = dataflow.LeftJoin
	case expands && len(op.On) == 0 && len(u.Lists) == 1:
		return p.expanded(left, u.Lists[0], u.Columns[0])
	}
	right := p.build(n.Inputs[1])
	conditions := make([]expr.Node, len(op.On))
	for i, c := range op.On {
		conditions[i] = p.plain(c.Scalar)
	}
	return p.join(kind, left, right, conditions)
}

// expanded joins each row of r with the elements of a list or a series.
func (p *planner) expanded(r *relation, list *plan.Scalar, element plan.Column) *relation {
	n, t := dataflow.Node{Op: dataflow.Expand}, p.Fields[element].Type
	var args []expr.Node
	if l := p.LazyOf(list.Node); l != nil && l.Kind == plan.Series {
		args, n.Step = []expr.Node{p.cast(p.plain(l.Fields[0]), t), p.cast(p.plain(l.Fields[1]), t)}, 1
		if len(l.Fields) > 2 {
			n.Step = p.step(p.plain(l.Fields[2]), t)
		}
	} else {
		args = []expr.Node{p.plain(list)}
	}
	n.Keys = make([]string, len(args))
	for i, arg := range args {
		r, n.Keys[i] = p.extend(r, arg)
	}
	n.Name = p.define(element)
	return above(r, n)
}

// step evaluates the last argument of generate_series.
func (p *planner) step(n expr.Node, element datum.Type) (step int64) {
	switch {
	case symbolsIn(n) != nil:
	case isInstant(element):
		step = fixedShift(expr.Binary{Op: "+", L: expr.Call{Name: "now"}, R: n})
	default:
		if v, err := expr.Constant(p.cast(n, element)); err == nil && !v.IsNull() {
			step = v.Int()
		}
	}
	if step <= 0 {
		refuse("the step of generate_series must be a positive constant")
	}
	return step
}

func (p *planner) united(n *plan.Node, op *plan.SetOperation) *relation {
	if op.Kind != plan.Union {
		refuse("it uses INTERSECT or EXCEPT")
	}
	r := &relation{Node: dataflow.Node{Op: dataflow.Union}, inputs: []*relation{p.build(n.Inputs[0]), p.build(n.Inputs[1])}}
	for i, c := range op.Columns {
		r.symbols = append(r.symbols, p.define(c))
		for side, in := range r.inputs {
			r.inputs[side] = assign(in, r.symbols[i], ref(p.symbolOf(in, op.Operands[side][i])))
		}
	}
	return r
}

// numbered translates row_number(). A later condition must limit the number.
func (p *planner) numbered(in *plan.Node, op *plan.Window) *relation {
	if op.Function != plan.RowNumber {
		refuse("it uses the window function %s", op.Call.Name)
	}
	if _, ok := in.Op.(*plan.Window); ok {
		refuse("it has several window functions in one SELECT")
	}
	r := p.build(in)
	return above(r, dataflow.Node{Op: dataflow.Top, Name: p.define(op.Call.Result), Keys: p.symbolsOf(r, op.Partition...), Order: p.order(r, op.Order)})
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

func (p *planner) distinct(in *plan.Node, op *plan.Distinct) *relation {
	r := p.build(in)
	n := dataflow.Node{Op: dataflow.Top, Keys: p.symbolsOf(r, op.Keys...), Limit: 1}
	if op.On {
		n.Order = slices.DeleteFunc(p.order(r, orderOf(in)), func(by dataflow.Order) bool { return slices.Contains(n.Keys, by.Column) })
	} else if p.Queue || !slices.ContainsFunc(n.Keys, p.hasScales) { // in a queue, another first row would be another job
		return &relation{Node: dataflow.Node{Op: dataflow.Group, Keys: n.Keys}, inputs: []*relation{r}, symbols: n.Keys}
	}
	return above(r, n)
}

// rowCount returns the value of LIMIT or OFFSET, or 0 if there is none.
func rowCount(s *plan.Scalar) int64 {
	l, _ := s.Node.(expr.Literal)
	if l.Value.IsNull() { // the clause is omitted
		return 0
	}
	return min(l.Value.Int(), dataflow.MaxLimit+1)
}

func (p *planner) limited(in *plan.Node, op *plan.Limit) *relation {
	r, count, offset := p.build(in), rowCount(op.Count), rowCount(op.Offset)
	n := dataflow.Node{Op: dataflow.Top, Name: p.symbol(datum.Type{Kind: datum.BigInt}), Order: p.order(r, orderOf(in)), Limit: int(count + offset)}
	if len(n.Order) == 0 || count < 1 {
		refuse("LIMIT and OFFSET need ORDER BY and a positive LIMIT")
	}
	if offset == 0 {
		return above(r, n)
	}
	return p.filter(above(r, n), expr.Binary{Op: ">", L: ref(n.Name), R: expr.Literal{Value: datum.IntOf(datum.BigInt, offset)}})
}
