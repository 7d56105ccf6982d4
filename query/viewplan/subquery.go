package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// resolve returns a bound expression over symbols, and r joined with its subqueries.
func (p *planner) resolve(r *relation, n expr.Node) (*relation, expr.Node) {
	n = p.Expand(n, func(c plan.Column) expr.Node {
		if p.Lazy[c] == nil {
			return ref(p.columns[c])
		}
		if known := p.subqueries[c]; known == nil || !r.provides(known) {
			r, p.subqueries[c] = p.subquery(r, c)
		}
		return p.subqueries[c]
	})
	return r, n
}

func (p *planner) resolveAll(r *relation, scalars []*plan.Scalar) (*relation, []expr.Node) {
	all := make([]expr.Node, len(scalars))
	for i, s := range scalars {
		r, all[i] = p.resolve(r, s.Node)
	}
	return r, all
}

// resolveCondition is resolve where NULL has the effect of false.
func (p *planner) resolveCondition(r *relation, n expr.Node) (*relation, expr.Node) {
	if b, _ := n.(expr.Binary); b.Op == "AND" || b.Op == "OR" {
		r, b.L = p.resolveCondition(r, b.L)
		r, b.R = p.resolveCondition(r, b.R)
		return r, b
	}
	if l := p.LazyOf(n); l != nil && l.Kind == plan.Member && l.Comparison == "=" {
		r, operands := p.resolveAll(r, l.Fields)
		return p.contained(r, operands, l)
	}
	return p.resolve(r, n)
}

// where applies bound conditions to r.
func (p *planner) where(r *relation, conditions []*plan.Condition) *relation {
	for _, n := range p.subqueriesLast(conditions) {
		r = p.filter(p.resolveCondition(r, n))
	}
	return r
}

// subqueriesLast orders conditions so that subqueries are joined with as few rows as possible. It
// omits TRUE.
func (p *planner) subqueriesLast(conditions []*plan.Condition) []expr.Node {
	var plain, others []expr.Node
	for _, c := range conditions {
		if slices.ContainsFunc(c.Columns(), func(i int) bool { return p.Lazy[plan.Column(i)] != nil }) {
			others = append(others, c.Node)
		} else if !same(c.Node, boolean(true)) {
			plain = append(plain, c.Node)
		}
	}
	return append(plain, others...)
}

// subquery joins r with what a lazy column reads, and returns the value of that column.
func (p *planner) subquery(r *relation, c plan.Column) (*relation, expr.Node) {
	l := p.Lazy[c]
	r, fields := p.resolveAll(r, l.Fields)
	switch l.Kind {
	case plan.Member:
		return p.quantified(r, fields, l)
	case plan.Single:
		if q := p.nearestOf(l.Rows); q != nil {
			r, found := p.asOf(r, q)
			return r, onlyIf(found, ref(p.columns[l.Value]))
		}
		return p.scalar(r, l)
	case plan.List:
		list := &plan.Aggregate{Name: "list", Function: plan.Collect, Args: []plan.Column{l.Value}, KeepsNulls: true, Result: c}
		r = p.apply(dataflow.LeftJoin, r, p.grouped(l.Rows, &plan.Group{Aggregates: []*plan.Aggregate{list}}))
		return r, call("coalesce", ref(p.columns[c]), expr.Array{})
	case plan.Record: // pg_to_json takes the names and types of the fields from another argument
		return r, call("pg_json_build_array", fields...)
	case plan.Series:
		refuse("it uses generate_series as a value, or with WITH ORDINALITY")
	case plan.Exists:
	}
	rows := p.build(l.Rows)
	for rows.Op == dataflow.Project {
		rows = rows.inputs[0]
	}
	return p.exists(r, rows)
}

// exists returns r with a column that tells whether one of rows satisfies the conditions.
func (p *planner) exists(r, rows *relation, on ...expr.Node) (*relation, expr.Node) {
	r = p.apply(dataflow.MarkJoin, r, rows, on...)
	if rows = r.inputs[1]; !rows.contributes(r.conditions...) { // otherwise each of its changes would read all of r
		r.inputs[1] = distinctOf(p.extend(rows, boolean(true)))
	}
	return r, ref(r.Name)
}

// scalar joins r with a subquery that stands for a value. The select list of a correlated one becomes
// a part of the outer expression, so it is evaluated only where CASE needs it.
func (p *planner) scalar(r *relation, l *plan.Lazy) (*relation, expr.Node) {
	inner := p.build(l.Rows)
	value := ref(p.columns[l.Value])
	if !inner.refersTo(r) && p.isUnique(inner, nil) {
		return p.join(dataflow.LeftJoin, r, inner, nil), value
	}
	if inner.Op == dataflow.Project && inner.Name == p.columns[l.Value] && symbolsIn(inner.value) != nil {
		inner, value = inner.inputs[0], inner.value
	}
	if p.hasOneRow(inner) {
		return p.lateral(r, inner), value
	}
	d := decorrelator{p, r}
	rows := d.lift(inner)
	if !p.matchesOnce(&relation{inputs: []*relation{r, rows.relation}, conditions: rows.on, generated: true}, 1, p.keys(rows.relation)) {
		rows, value = d.onlyRow(rows, value)
	} else if _, plain := value.(expr.Column); !plain || !rows.provides(value) {
		var found string
		rows.relation, found = p.extend(rows.relation, boolean(true))
		value = onlyIf(ref(found), value)
	}
	return p.joinLifted(dataflow.LeftJoin, r, rows), value
}

// onlyRow aggregates the rows of each outer row. The returned value fails if there are several.
func (d decorrelator) onlyRow(rows lifted, value expr.Node) (lifted, expr.Node) {
	d.requireVersion2("a scalar subquery that may return several rows")
	g := distinctOf(rows.relation)
	count := d.addAggregate(g, dataflow.Aggregate{Func: "count"})
	for _, symbol := range intersect(symbolsIn(value), rows.symbols) {
		value = expr.Rename(value, symbol, d.addAggregate(g, dataflow.Aggregate{Func: "first", Arg: symbol}))
	}
	return d.partition(g, rows), onlyIf(call("pg_single_row", call("nullif", ref(count), integer(0))), value)
}

// distinctOf returns a Group without aggregates.
func distinctOf(r *relation, keys ...string) *relation {
	return &relation{Node: dataflow.Node{Op: dataflow.Group, Keys: keys}, inputs: []*relation{r}, symbols: keys}
}

// addAggregate adds count or first to a Group, and returns its symbol.
func (p *planner) addAggregate(g *relation, a dataflow.Aggregate) string {
	t := datum.Type{Kind: datum.BigInt}
	if a.Func != "count" {
		t = p.typeOf(ref(a.Arg))
	}
	a.Name = p.symbol(t)
	g.Aggregates, g.symbols = append(g.Aggregates, a), union(g.symbols, a.Name)
	return a.Name
}
