package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// exactly returns a node that has the given columns of r, in that order. Consecutive projections
// become one, unless they depend on each other.
func (p *planner) exactly(r *relation, symbols []string) *dataflow.Node {
	values := map[string]expr.Node{}
	var read []string // by the values
	for ; r.Op == dataflow.Project && !slices.Contains(read, r.Name); r = r.inputs[0] {
		if slices.Contains(symbols, r.Name) {
			values[r.Name], read = r.value, union(read, symbolsIn(r.value)...)
		}
	}
	project := &dataflow.Node{Op: dataflow.Project}
	for _, symbol := range symbols {
		c := dataflow.Column{Name: symbol}
		if value := values[symbol]; value != nil {
			c.Expr = p.encode(value)
		} else {
			read = union(read, symbol)
		}
		project.Columns = append(project.Columns, c)
	}
	in, has := p.lower(r, read)
	if slices.Equal(has, symbols) {
		return in
	}
	project.Inputs = []*dataflow.Node{in}
	return project
}

// lower returns a node that has at least the needed columns of r, and all its columns.
func (p *planner) lower(r *relation, need []string) (*dataflow.Node, []string) {
	if p.Queue {
		checkJobs(r)
	}
	n := r.Node
	switch r.Op {
	case dataflow.Source:
		source := &p.sources[n.Source]
		for _, symbol := range need {
			n.Fields = append(n.Fields, datum.Field{Name: symbol, Type: p.typeOf(ref(symbol))})
			source.Columns = append(source.Columns, r.ids[slices.Index(r.symbols, symbol)])
		}
		if r.table.Kind != catalog.Stream && slices.Contains(source.Columns, catalog.SourceTimestamp) {
			refuse("_timestamp is available only for streams and topics; add a column with DEFAULT now()")
		}
		return &n, need
	case dataflow.Unit:
		p.requireVersion2("a query that reads no table")
		return &n, nil
	case dataflow.Project:
		return p.exactly(r, need), need
	case dataflow.Filter:
		in, has := p.lower(r.inputs[0], union(need, symbolsIn(r.conditions...)...))
		n.Inputs, n.Where = []*dataflow.Node{in}, p.condition(r.conditions)
		return &n, has
	case dataflow.Union:
		n.Inputs = []*dataflow.Node{p.exactly(r.inputs[0], need), p.exactly(r.inputs[1], need)}
		return &n, need
	case dataflow.InnerJoin, dataflow.LeftJoin, dataflow.MarkJoin:
		return p.lowerJoin(r, need)
	case dataflow.Group:
		for _, key := range r.Keys {
			check(datum.CheckGroupKey(p.typeOf(ref(key))))
		}
		return p.lowerGroup(r, need)
	case dataflow.Window:
		return p.lowerWindow(r, need)
	case dataflow.AsOf:
		return p.lowerAsOf(r, need)
	case dataflow.Top:
		if n.Limit == 0 || n.Limit > dataflow.MaxLimit {
			return p.lowerWindow(r, need)
		}
		if !slices.Contains(need, n.Name) {
			n.Name = ""
		}
		if p.Queue {
			n.Identity = 1
		}
	case dataflow.Collect, dataflow.Expand, dataflow.Temporal, dataflow.Admit, dataflow.Freeze:
	}
	read := p.withOrder(union(intersect(need, r.inputs[0].symbols), n.Keys...), n.Order)
	read = withBounds(read, n.Bounds)
	n.Inputs = []*dataflow.Node{p.exactly(r.inputs[0], read)}
	return &n, union(read, n.Name)
}

func withBounds(symbols []string, bounds []dataflow.Bound) []string {
	for _, b := range bounds {
		symbols = union(symbols, b.Column)
	}
	return symbols
}

func (p *planner) withOrder(symbols []string, order []dataflow.Order) []string {
	for _, by := range order {
		if p.typeOf(ref(by.Column)).Kind == datum.List {
			refuse("it sorts lists")
		}
		symbols = union(symbols, by.Column)
	}
	return symbols
}

// condition encodes a conjunction. It returns nil if that is empty.
func (p *planner) condition(all []expr.Node) []byte {
	if len(all) == 0 {
		return nil
	}
	return p.encode(p.cast(chain("AND", all), datum.Type{Kind: datum.Bool}))
}

func (p *planner) cast(n expr.Node, t datum.Type) expr.Node {
	if p.typeOf(n).Plain().Equal(t.Plain()) {
		return n
	}
	return expr.Cast{X: n, Type: t.Plain()}
}

func (p *planner) lowerJoin(r *relation, need []string) (*dataflow.Node, []string) {
	equalities, others := p.equalities(r)
	n := r.Node
	n.Identity = p.identity(r)
	if n.Identity == 0 { // otherwise a lookup by key is better
		n.Interval = p.interval(r, others)
	}
	n.Where, need = p.condition(others), withBounds(union(need, symbolsIn(others...)...), n.Expires)
	for i, e := range equalities {
		if e.op == notDistinct {
			n.NullSafe = append(n.NullSafe, i)
		}
	}
	var keys, has [2][]string
	for side, in := range r.inputs {
		for _, e := range equalities {
			var symbol string
			in, symbol = p.extend(in, p.cast(e.sides[side], p.commonType(e.sides[0], e.sides[1])))
			keys[side] = append(keys[side], symbol)
		}
		has[side] = union(intersect(need, in.symbols), keys[side]...)
		n.Inputs = append(n.Inputs, p.exactly(in, has[side]))
	}
	if n.Keys, n.RightKeys = keys[0], keys[1]; n.Op == dataflow.MarkJoin {
		return &n, union(has[0], n.Name)
	}
	return &n, slices.Concat(has[0], has[1])
}

func (p *planner) lowerGroup(r *relation, need []string) (*dataflow.Node, []string) {
	n, read, has := r.Node, withBounds(r.Keys, r.Expires), r.Keys
	n.Aggregates = nil
	for _, a := range r.Aggregates {
		if slices.Contains(need, a.Name) {
			n.Aggregates, has = append(n.Aggregates, a), union(has, a.Name)
			read = p.withOrder(union(read, a.Arg, a.When), a.Order)
		}
	}
	n.Inputs = []*dataflow.Node{p.exactly(r.inputs[0], read)}
	return p.collected(&n), has
}
