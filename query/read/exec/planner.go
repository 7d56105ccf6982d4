package exec

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan"
)

// need is what an operator tells its input.
type need struct {
	have     plan.Set          // the columns that have values when it starts
	bounds   []*plan.Bound     // rows outside of them will be discarded
	branches [][][]*plan.Bound // see plan.Condition
	order    []plan.Order      // that would be useful
	limit    *plan.Limit       // not nil if only the first rows are needed; it is empty for one row
	exact    bool              // no row is discarded before limit applies
	filtered bool              // conditions apply to the input alone
}

var oneRow = new(plan.Limit)

// across returns the need for the other side of an operator that combines or hides rows. Only bounds
// whose values are already known can cross it. to maps their columns, and may reject them.
func (n need) across(to func(plan.Column) (plan.Column, bool)) need {
	keep := func(all []*plan.Bound) (kept []*plan.Bound) {
		for _, b := range all {
			if c, ok := to(b.Column); ok && b.Reads.Within(n.have) {
				kept = append(kept, new(*b))
				kept[len(kept)-1].Column = c
			}
		}
		return kept
	}
	out := n
	out.bounds, out.branches = keep(n.bounds), nil
	for _, or := range n.branches {
		kept := make([][]*plan.Bound, len(or))
		for i, branch := range or {
			kept[i] = keep(branch)
		}
		out.branches = append(out.branches, kept)
	}
	return out
}

func (n need) on(columns plan.Set) need {
	return n.across(func(c plan.Column) (plan.Column, bool) { return c, columns.Has(c) })
}

// The access paths, from the cheapest.
const (
	noPath = iota
	keyPath
	rangePath
	indexPath
	scanPath
)

var pathNames = []string{"none", "key", "range", "index", "scan"}

// estimate is an operator with what the planner knows of it. The numbers are constants of the access
// paths, and do not depend on the data.
type estimate struct {
	op         operator
	scans      int // tables that are read whole
	rows, cost float64
	one        bool // it has at most one row
	ordered    int  // the number of leading columns of need.order by which its rows are sorted
	path       int
	lazy       plan.Set // the subqueries that it runs
}

func (e *estimate) compare(o *estimate) int {
	return cmp.Or(cmp.Compare(e.scans, o.scans), cmp.Compare(e.cost, o.cost))
}

// include adds the work of running o a number of times.
func (e *estimate) include(o *estimate, times float64) {
	e.scans, e.cost, e.path, e.lazy = e.scans+o.scans, e.cost+times*o.cost, max(e.path, o.path), e.lazy.Union(o.lazy)
}

// maxBuilds bounds the time for planning nested joins.
const maxBuilds = 5000

type planner struct {
	*plan.Query
	env    *Env
	lazy   []*subquery
	builds int
}

func newTree(q *plan.Query, e *Env) *tree {
	p := &planner{Query: q, env: e, lazy: make([]*subquery, len(q.Fields))}
	root := p.build(q.Root, need{})
	if p.builds > maxBuilds {
		return new(tree)
	}
	op := root.op
	for _, in := op.describe(); len(in) == 1; _, in = op.describe() {
		op = in[0]
	}
	if s, ok := op.(*scan); ok && len(q.Lazy) == 0 {
		s.alone = len(s.routes) == 1 && s.routes[0].key != nil
	}
	t := &tree{root: root, lazy: p.lazy}
	if e.Divides {
		t.division = p.divide(&root)
	}
	return t
}

// build chooses the operators for a node.
func (p *planner) build(n *plan.Node, want need) (e estimate) {
	p.builds++
	if p.builds > maxBuilds {
		return e
	}
	switch op := n.Op.(type) {
	case *plan.Scan:
		e = p.scan(op, want.on(n.Produces))
	case *plan.Hosted:
		e = p.hostedScan(op, want.on(n.Produces))
	case *plan.Join:
		e = p.join(n, want)
	case *plan.Barrier:
		e = p.build(n.Inputs[0], want.on(n.Produces))
	case *plan.Project:
		e = p.build(n.Inputs[0], want.below(op))
		if p.Used.Has(op.Column) || p.HasEffects(op.Value) {
			e.op = &project{e.op, op}
			p.evaluates(&e, op.Value)
		}
	case *plan.Generate:
		e = p.build(n.Inputs[0], want.on(n.Inputs[0].Produces))
		e.op = &generate{e.op, op}
	case *plan.Window:
		e = p.window(n.Inputs[0], op, want)
	case *plan.Values:
		e = estimate{op: values{op}, rows: float64(len(op.Rows)), one: len(op.Rows) == 1}
		p.evaluates(&e, slices.Concat(op.Rows...)...)
	case *plan.Unnest:
		e = estimate{op: p.unnestOperator(op), rows: listRows, one: hasOneElement(op)}
		p.evaluates(&e, op.Lists...)
	case *plan.Limit:
		e = p.build(n.Inputs[0], need{have: want.have, limit: op, exact: true})
		e.op, e.rows = &limit{in: e.op, Limit: op}, min(e.rows, prefixRows)
	case *plan.Distinct:
		want.exact, want.order = false, nil
		e = p.build(n.Inputs[0], want.on(plan.Set{}.With(op.Keys...)))
		e.op = &distinct{e.op, op.Keys}
	case *plan.Sort:
		e = p.sort(n.Inputs[0], op, want)
	case *plan.Group:
		e = p.group(n.Inputs[0], op, want)
	case *plan.SetOperation:
		e = p.setOperation(n, op, want)
	case *plan.Recursion:
		e = p.recursion(n, op, want)
	}
	return e
}

// evaluates plans the subqueries of expressions that the operator of e evaluates.
func (p *planner) evaluates(e *estimate, all ...*plan.Scalar) {
	for _, s := range all {
		for _, i := range s.Columns() {
			if c := plan.Column(i); p.Lazy[c] != nil && !e.lazy.Has(c) {
				e.include(&p.subquery(c).estimate, 1)
				e.lazy = e.lazy.With(c)
			}
		}
	}
}

// used returns the columns of a node that the query needs.
func (p *planner) used(n *plan.Node) []plan.Column { return n.Produces.Intersection(p.Used).Columns() }

// hasOneElement reports whether op expands a list of one value, as for a scalar function in FROM.
func hasOneElement(op *plan.Unnest) bool {
	list, _ := op.Lists[0].Node.(expr.Array)
	return len(op.Lists) == 1 && len(list.Elems) == 1
}
