package policy

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
)

// condition is a condition over one row. Each subquery is the call memberCall(i, values ...) in
// Node, where i is its index in Members. Node is nil if there is no condition.
type condition struct {
	Node    expr.Node
	Members []membership
}

// memberCall is not the name of any function.
const memberCall = "\x00member"

// membership asks whether Table has a row that satisfies Where and has the given values in Columns.
type membership struct {
	Table   parse.TableName
	Columns []expr.Node // over a row of Table; there may be none
	Where   condition   // over a row of Table
	// The answer is never NULL, as for EXISTS. Otherwise it is that of IN, and there is one column.
	Exists bool
	// The answer is the value of the one column in the one row that satisfies Where, or NULL.
	Scalar bool

	definer parse.Definer // zero if it reads as the caller
	first   *firstRow     // not nil if a Scalar has LIMIT 1, which allows several rows and more columns
	wasIn   bool          // a correlated IN has become EXISTS, which is false where IN is NULL
}

// lowering converts a plan to a condition whose subqueries are not correlated.
type lowering struct {
	*plan.Query
	names   map[plan.Column]bind.Name
	tables  map[*plan.Scan]*parse.Relation
	stored  bool    // see planOf
	scalars int     // the correlated scalar subqueries so far
	keyed   []block // copies of them, as they were written
	err     error   // the first one
}

// lower returns the condition of a policy's plan, and the subqueries that need a unique key.
func lower(r bind.Result, stored bool) (_ condition, keyed []block, _ error) {
	w := &lowering{Query: r.Query, stored: stored, names: map[plan.Column]bind.Name{}, tables: map[*plan.Scan]*parse.Relation{}}
	for _, s := range r.Sources {
		w.tables[s.Scan] = s.Written
	}
	for _, name := range r.Names {
		w.names[name.Column] = name
	}
	b := w.open(r.Root, r.Outputs[0].Column)
	return condition{Node: w.named(b.where), Members: b.members}, w.keyed, w.err
}

// named replaces the columns of the plan with their names in their tables.
func (w *lowering) named(n expr.Node) expr.Node {
	return w.Expand(n, func(c plan.Column) expr.Node { return expr.Column{Name: w.names[c].Name} })
}

// block is SELECT item FROM scans WHERE where. The expressions still read the columns of the plan.
type block struct {
	*lowering
	scans       []*plan.Scan
	item, where expr.Node
	members     []membership
	first       *firstRow // nil without LIMIT 1
}

// open returns the block of a query whose result is value.
func (w *lowering) open(n *plan.Node, value plan.Column) *block {
	b := &block{lowering: w, item: plan.Ref(value)}
	if p, ok := n.Op.(*plan.Project); ok {
		b.item, n = b.expand(p.Value.Node), n.Inputs[0]
	}
	b.item, b.first = splitFirstRow(b.item)
	if j, ok := n.Op.(*plan.Join); ok && len(j.On) == 1 && len(n.Inputs) == 1 {
		b.where, n = b.filter(j.On[0].Node), n.Inputs[0]
	}
	if b.scans = scansOf(n); len(b.scans) == 0 {
		b.scans = []*plan.Scan{nil}
		b.refuse("this subquery is not supported in a policy", "")
	}
	b.checkPositive(b.where)
	return b
}

func (b *block) written() *parse.Relation { return cmp.Or(b.tables[b.scans[0]], new(parse.Relation)) }

func (b *block) refuse(message, hint string) {
	b.err = cmp.Or[error](b.err, problem.New(problem.Unsupported, "%s", message).At(b.written().Table.Position).WithHint("%s", hint))
}

// expand replaces the subqueries in n. Each occurrence has its own membership, because its context
// decides whether it is strict.
func (b *block) expand(n expr.Node) expr.Node {
	return b.Expand(n, func(c plan.Column) expr.Node {
		l := b.Lazy[c]
		if l == nil {
			return plan.Ref(c)
		}
		var values []expr.Node
		for _, f := range l.Fields {
			values = append(values, b.expand(f.Node))
		}
		return b.add(b.open(l.Rows, l.Value), l.Kind, values)
	})
}

// add returns the call that stands for a subquery. values are the left operand of IN.
func (b *block) add(subquery *block, kind plan.LazyKind, values []expr.Node) expr.Node {
	m, correlated := subquery.membership(kind)
	index := expr.Literal{Value: datum.IntOf(datum.Integer, int64(len(b.members)))}
	b.members = append(b.members, m)
	return expr.Call{Name: memberCall, Args: slices.Concat([]expr.Node{index}, values, correlated)}
}

// membership converts a subquery. It also returns the values of the outer row that WHERE compares.
func (b *block) membership(kind plan.LazyKind) (m membership, values []expr.Node) {
	if kind == plan.Exists {
		b.item, b.first = nil, nil
	}
	if len(b.scans) > 1 {
		b.nestJoins()
	}
	m = membership{Table: b.written().Table, definer: parse.DefinerOf(b.written().Alias), Scalar: kind == plan.Single, first: b.first}
	for _, n := range b.outputs() {
		if b.readsOuter(n) {
			b.refuse("the subquery gives a column of the row, not of its own table", "")
		}
		m.Columns = append(m.Columns, b.named(n))
	}
	if m.Scalar && b.readsOuter(b.where) {
		b.refuse("a scalar subquery of a policy cannot refer to the row here", "write EXISTS (SELECT 1 FROM t WHERE t.column = x AND ...)")
	}
	var own []expr.Node
	for _, n := range expr.Conjuncts(b.where) {
		if !b.readsOuter(n) {
			own = append(own, b.named(n))
			continue
		}
		inner, outer := b.operands(n)
		m.Columns, values = append(m.Columns, b.named(inner)), append(values, outer)
	}
	if len(own) > 0 {
		m.Where.Node = balanced("AND", true, own)
	}
	m.Where.Members, m.wasIn = b.members, kind == plan.Member && len(values) > 0
	m.Exists = kind == plan.Exists || m.wasIn
	return m, values
}

// outputs returns the item of b, if it has one, and its sort keys.
func (b *block) outputs() []expr.Node {
	if b.item == nil {
		return nil
	}
	return append([]expr.Node{b.item}, b.first.keys()...)
}

// operands returns the two sides of a correlated condition.
func (b *block) operands(n expr.Node) (inner, outer expr.Node) {
	x, _ := n.(expr.Binary)
	if b.readsOuter(x.L) {
		x.L, x.R = x.R, x.L
	}
	if x.Op != "=" || b.readsOuter(x.L) || b.readsInner(x.R) {
		b.refuse("a subquery of a policy may only compare its columns with those of the row or of a joined table by =",
			"write what is about the row alone outside of the subquery")
		return nil, nil
	}
	return x.L, x.R
}

func (b *block) readsOuter(n expr.Node) bool {
	return contains(n, func(n expr.Node) bool {
		c, ok := plan.ColumnOf(n)
		return ok && !slices.Contains(b.scans, b.names[c].Source.Scan)
	})
}

// readsInner reports whether n reads a column or a subquery of b.
func (b *block) readsInner(n expr.Node) bool {
	return b.reads(n, b.scans...) || contains(n, func(n expr.Node) bool { return b.memberAt(n) != nil })
}

// reads reports whether n reads a column of one of the scans.
func (w *lowering) reads(n expr.Node, scans ...*plan.Scan) bool {
	return contains(n, func(n expr.Node) bool {
		c, ok := plan.ColumnOf(n)
		return ok && slices.Contains(scans, w.names[c].Source.Scan)
	})
}

// memberAt returns the subquery for which n stands, or nil.
func (b *block) memberAt(n expr.Node) *membership {
	if call, ok := n.(expr.Call); ok && call.Name == memberCall {
		return &b.members[memberOf(call)]
	}
	return nil
}

// checkPositive refuses a correlated IN below anything but AND and OR, where NULL differs from false.
func (b *block) checkPositive(n expr.Node) {
	wasIn := func(n expr.Node) bool { return b.memberAt(n) != nil && b.memberAt(n).wasIn }
	if x, ok := n.(expr.Binary); ok && (x.Op == "AND" || x.Op == "OR") {
		b.checkPositive(x.L)
		b.checkPositive(x.R)
	} else if b.memberAt(n) == nil && contains(n, wasIn) {
		b.refuse("NOT IN with a subquery that refers to the row is not supported in a policy", "write NOT EXISTS (SELECT ...)")
	}
}

// contains reports whether any part of n matches.
func contains(n expr.Node, matches func(expr.Node) bool) (found bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		found = found || matches(n)
		return n
	})
	return found
}
