package viewplan

import (
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// lowerer turns relations into the nodes of a plan, with only the columns that the result needs.
type lowerer struct {
	tables  []catalog.Source // it adds the columns that the plan reads
	symbols *symbolTable
	keys    keyFinder
	times   timeFinder
}

// exactly returns a node that has the given columns of r, in that order. Consecutive projections
// become one, unless they depend on each other.
func (l lowerer) exactly(r *relation, symbols []string) *flowplan.Node {
	values := map[string]expr.Node{}
	var read []string // by the values
	for ; r.Op == flowplan.Project && !slices.Contains(read, r.Name); r = r.inputs[0] {
		if slices.Contains(symbols, r.Name) {
			values[r.Name], read = r.value, union(read, symbolsIn(r.value)...)
		}
	}
	project := &flowplan.Node{Op: flowplan.Project}
	for _, symbol := range symbols {
		c := flowplan.Column{Name: symbol}
		if value := values[symbol]; value != nil {
			c.Expr = l.symbols.encode(value)
		} else {
			read = union(read, symbol)
		}
		project.Columns = append(project.Columns, c)
	}
	in, has := l.lower(r, read)
	if slices.Equal(has, symbols) {
		return in
	}
	project.Inputs = []*flowplan.Node{in}
	return project
}

// lower returns a node that has at least the needed columns of r, and all its columns.
func (l lowerer) lower(r *relation, need []string) (*flowplan.Node, []string) {
	if l.keys.queue {
		checkJobs(r)
	}
	n := r.Node
	switch r.Op {
	case flowplan.Source:
		source := &l.tables[n.Source]
		source.Events = r.events
		for _, symbol := range need {
			n.Fields = append(n.Fields, datum.Field{Name: symbol, Type: l.symbols.typeOf(ref(symbol))})
			source.Columns = append(source.Columns, r.ids[slices.Index(r.symbols, symbol)])
		}
		if r.table.Kind != catalog.Stream && slices.Contains(source.Columns, catalog.SourceTimestamp) {
			refuse("_timestamp is available only for streams and topics; add a column with DEFAULT now()")
		}
		return &n, need
	case flowplan.Unit:
		l.symbols.requireVersion2("a query that reads no table")
		return &n, nil
	case flowplan.Project:
		return l.exactly(r, need), need
	case flowplan.Filter:
		r = l.withThreshold(r, need)
		in, has := l.lower(r.inputs[0], union(need, symbolsIn(r.conditions...)...))
		n.Inputs, n.Where = []*flowplan.Node{in}, l.symbols.condition(r.conditions)
		return &n, has
	case flowplan.Union:
		n.Inputs = []*flowplan.Node{l.exactly(r.inputs[0], need), l.exactly(r.inputs[1], need)}
		return &n, need
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin:
		return l.lowerJoin(r, need)
	case flowplan.Group:
		for _, key := range r.Keys {
			check(datum.CheckGroupKey(l.symbols.typeOf(ref(key))))
		}
		return l.lowerGroup(r, need)
	case flowplan.Window:
		return l.lowerWindow(r, need)
	case flowplan.AsOf:
		return l.lowerAsOf(r, need)
	case flowplan.Top:
		if n.Limit == 0 || n.Limit > dataflow.MaxLimit {
			return l.lowerWindow(r, need)
		}
		if !slices.Contains(need, n.Name) {
			n.Name = ""
		}
		if l.keys.queue {
			n.Identity = 1
		}
	case flowplan.Expand:
		n.DropsList = l.symbols.version > flowplan.FirstVersion && len(n.Keys) == 1 && !slices.Contains(need, n.Keys[0])
	case flowplan.Collect, flowplan.Temporal, flowplan.Tick, flowplan.Admit, flowplan.Freeze:
	}
	read := l.withOrder(union(intersect(need, r.inputs[0].symbols), n.Keys...), n.Order)
	read = withBounds(read, n.Bounds)
	n.Inputs = []*flowplan.Node{l.exactly(r.inputs[0], read)}
	return &n, union(read, n.Name)
}

func withBounds(symbols []string, bounds []flowplan.Bound) []string {
	for _, b := range bounds {
		symbols = union(symbols, b.Column)
	}
	return symbols
}

func (l lowerer) withOrder(symbols []string, order []flowplan.Order) []string {
	for _, by := range order {
		if l.symbols.typeOf(ref(by.Column)).Kind == datum.List {
			refuse("it sorts lists")
		}
		symbols = union(symbols, by.Column)
	}
	return symbols
}

func (l lowerer) lowerJoin(r *relation, need []string) (*flowplan.Node, []string) {
	if ordered := l.asThreshold(r, need); ordered != nil {
		return l.lower(ordered, need)
	}
	r = l.withAlternatives(r)
	equalities, others := l.keys.equalities(r)
	n := r.Node
	n.Identity = l.keys.identity(r)
	if n.Identity == 0 { // otherwise a lookup by key is better
		n.Interval = l.times.interval(r, others)
	}
	n.Where, need = l.symbols.condition(others), withBounds(union(need, symbolsIn(others...)...), n.Expires)
	for i, e := range equalities {
		if e.op == notDistinct {
			n.NullSafe = append(n.NullSafe, i)
		}
	}
	var keys, has [2][]string
	for side, in := range r.inputs {
		in, keys[side] = l.withJoinKeys(in, side, equalities)
		has[side] = union(intersect(need, in.symbols), keys[side]...)
		n.Inputs = append(n.Inputs, l.exactly(in, has[side]))
	}
	if n.Keys, n.RightKeys = keys[0], keys[1]; n.Op == flowplan.MarkJoin {
		return &n, union(has[0], n.Name)
	}
	return &n, slices.Concat(has[0], has[1])
}

// withJoinKeys returns an input of a join with a column for each equality.
func (l lowerer) withJoinKeys(in *relation, side int, equalities []equality) (_ *relation, keys []string) {
	for _, e := range equalities {
		var symbol string
		in, symbol = l.symbols.extend(in, l.symbols.cast(e.sides[side], l.symbols.commonType(e.sides[0], e.sides[1])))
		keys = append(keys, symbol)
	}
	return in, keys
}

func (l lowerer) lowerGroup(r *relation, need []string) (*flowplan.Node, []string) {
	n, read, has := r.Node, withBounds(r.Keys, r.Expires), r.Keys
	n.Aggregates = nil
	for _, a := range r.Aggregates {
		if slices.Contains(need, a.Name) {
			n.Aggregates, has = append(n.Aggregates, a), union(has, a.Name)
			read = l.withOrder(union(read, a.Arg, a.When), a.Order)
		}
	}
	n.Inputs = []*flowplan.Node{l.exactly(r.inputs[0], read)}
	return l.collected(&n), has
}

// collected returns a lowered Group with the Collect that its aggregates need.
func (l lowerer) collected(group *flowplan.Node) *flowplan.Node {
	n := &flowplan.Node{Op: flowplan.Collect, Inputs: []*flowplan.Node{group}}
	for _, a := range group.Aggregates {
		if a.Collects() {
			n.Fields = append(n.Fields, datum.Field{Name: a.Name, Type: l.symbols.typeOf(ref(a.Name))})
		}
	}
	if n.Fields == nil {
		return group
	}
	return n
}

func (l lowerer) lowerAsOf(r *relation, need []string) (*flowplan.Node, []string) {
	n := r.Node
	left := l.withOrder(union(intersect(need, r.inputs[0].symbols), n.Keys...), n.Order)
	right := l.withOrder(union(intersect(need, r.inputs[1].symbols), n.RightKeys...), n.RightOrder)
	n.Inputs = []*flowplan.Node{l.exactly(r.inputs[0], left), l.exactly(r.inputs[1], right)}
	if n.Only != "" {
		right = []string{n.Only}
	}
	return &n, slices.Concat(left, right)
}

// lowerWindow lowers a Window, or a Top that keeps too many rows for one entry.
func (l lowerer) lowerWindow(r *relation, need []string) (*flowplan.Node, []string) {
	n, calls := r.Node, r.Calls
	if r.Op == flowplan.Top {
		l.symbols.requireVersion2(fmt.Sprintf("row_number() or LIMIT with more than %d rows", dataflow.MaxLimit))
		calls = []flowplan.Call{{Name: cmp.Or(n.Name, l.symbols.add(bigint)), Func: flowplan.RowNumber, Limit: int64(n.Limit)}}
	}
	n.Op, n.Calls, n.Name, n.Limit = flowplan.Window, nil, "", 0
	var results []string
	for _, c := range slices.Backward(calls) {
		if slices.Contains(need, c.Name) || c.Limit > 0 {
			n.Calls, results = slices.Insert(n.Calls, 0, c), slices.Insert(results, 0, c.Name)
			need = union(union(need, c.Arg, c.Other, c.Ahead), c.Start...)
		}
	}
	if n.Calls == nil {
		return l.lower(r.inputs[0], need)
	}
	read := l.withOrder(union(intersect(need, r.inputs[0].symbols), n.Keys...), n.Order)
	n.Inputs = []*flowplan.Node{l.exactly(r.inputs[0], read)}
	return &n, union(read, results...)
}

// checkJobs refuses an operator whose rows have no identity that users could predict.
func checkJobs(r *relation) {
	if r.Op == flowplan.Expand && r.isUpdatable() {
		refuse("a queue can expand only the rows of streams, topics and event tables")
	}
	if t := r.table; t != nil && t.Derived != nil && t.Derived.Salt != nil {
		refuse("a queue cannot tell new rows of %s from changed ones, because it has no primary key", t.QualifiedName())
	}
}
