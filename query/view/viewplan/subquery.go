package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

// resolve returns a bound expression over symbols, and r joined with its subqueries.
func (tr *translator) resolve(r *relation, n expr.Node) (*relation, expr.Node) {
	n = tr.query.Expand(n, func(c plan.Column) expr.Node {
		if tr.query.Lazy[c] == nil {
			return ref(tr.columns[c])
		}
		if known := tr.subqueries[c]; known == nil || !r.provides(known) {
			r, tr.subqueries[c] = tr.subquery(r, c)
		}
		return tr.subqueries[c]
	})
	return r, n
}

func (tr *translator) resolveAll(r *relation, scalars []*plan.Scalar) (*relation, []expr.Node) {
	all := make([]expr.Node, len(scalars))
	for i, s := range scalars {
		r, all[i] = tr.resolve(r, s.Node)
	}
	return r, all
}

// resolveCondition is resolve where NULL has the effect of false.
func (tr *translator) resolveCondition(r *relation, n expr.Node) (*relation, expr.Node) {
	if b, _ := n.(expr.Binary); b.Op == "AND" || b.Op == "OR" {
		r, b.L = tr.resolveCondition(r, b.L)
		r, b.R = tr.resolveCondition(r, b.R)
		return r, b
	}
	if l := tr.query.LazyOf(n); l != nil && l.Kind == plan.Member && l.Comparison == "=" {
		r, operands := tr.resolveAll(r, l.Fields)
		return tr.contained(r, operands, l)
	}
	return tr.resolve(r, n)
}

// where applies bound conditions to r.
func (tr *translator) where(r *relation, conditions []*plan.Condition) *relation {
	for _, n := range tr.subqueriesLast(conditions) {
		r = tr.rewriter.filter(tr.resolveCondition(r, n))
	}
	return r
}

// subqueriesLast orders conditions so that subqueries are joined with as few rows as possible. It
// omits TRUE.
func (tr *translator) subqueriesLast(conditions []*plan.Condition) []expr.Node {
	var plain, others []expr.Node
	for _, c := range conditions {
		if slices.ContainsFunc(c.Columns(), func(i int) bool { return tr.query.Lazy[plan.Column(i)] != nil }) {
			others = append(others, c.Node)
		} else if !same(c.Node, boolean(true)) {
			plain = append(plain, c.Node)
		}
	}
	return append(plain, others...)
}

// subquery joins r with what a lazy column reads, and returns the value of that column.
func (tr *translator) subquery(r *relation, c plan.Column) (*relation, expr.Node) {
	l := tr.query.Lazy[c]
	r, fields := tr.resolveAll(r, l.Fields)
	switch l.Kind {
	case plan.Member:
		return tr.quantified(r, fields, l)
	case plan.Single:
		if q := tr.nearestOf(l.Rows); q != nil {
			r, found := tr.asOf(r, q)
			return r, onlyIf(found, ref(tr.columns[l.Value]))
		}
		return tr.scalar(r, l)
	case plan.List:
		list := &plan.Aggregate{Name: "list", Function: plan.Collect, Args: []plan.Column{l.Value}, KeepsNulls: true, Result: c}
		r = tr.rewriter.apply(flowplan.LeftJoin, r, tr.grouped(l.Rows, &plan.Group{Aggregates: []*plan.Aggregate{list}}))
		return r, call("coalesce", ref(tr.columns[c]), expr.Array{})
	case plan.Record: // pg_to_json takes the names and types of the fields from another argument
		return r, call("pg_json_build_array", fields...)
	case plan.Series:
		refuse("it uses generate_series as a value, or with WITH ORDINALITY")
	case plan.Exists, plan.Callback, plan.HostedCall:
	}
	rows := tr.build(l.Rows)
	for rows.Op == flowplan.Project {
		rows = rows.inputs[0]
	}
	return tr.rewriter.exists(r, rows)
}

// scalar joins r with a subquery that stands for a value. The select list of a correlated one becomes
// a part of the outer expression, so it is evaluated only where CASE needs it.
func (tr *translator) scalar(r *relation, l *plan.Lazy) (*relation, expr.Node) {
	inner := tr.build(l.Rows)
	value := ref(tr.columns[l.Value])
	if !inner.refersTo(r) && tr.keys.isUnique(inner, nil) {
		return tr.rewriter.join(flowplan.LeftJoin, r, inner, nil), value
	}
	if inner.Op == flowplan.Project && inner.Name == tr.columns[l.Value] && symbolsIn(inner.value) != nil {
		inner, value = inner.inputs[0], inner.value
	}
	if tr.keys.hasOneRow(inner) {
		return tr.rewriter.lateral(r, inner), value
	}
	d := tr.rewriter.decorrelator(r)
	rows := d.lift(inner)
	if !tr.keys.matchesOnce(&relation{inputs: []*relation{r, rows.relation}, conditions: rows.on, generated: true}, 1, tr.keys.of(rows.relation)) {
		rows, value = d.onlyRow(rows, value)
	} else if _, plain := value.(expr.Column); !plain || !rows.provides(value) {
		var found string
		rows.relation, found = tr.symbols.extend(rows.relation, boolean(true))
		value = onlyIf(ref(found), value)
	}
	return tr.rewriter.joinLifted(flowplan.LeftJoin, r, rows), value
}

// onlyRow aggregates the rows of each outer row. The returned value fails if there are several.
func (d decorrelator) onlyRow(rows lifted, value expr.Node) (lifted, expr.Node) {
	d.symbols.requireVersion2("a scalar subquery that may return several rows")
	g := distinctOf(rows.relation)
	count := d.symbols.addAggregate(g, flowplan.Aggregate{Func: "count"})
	for _, symbol := range intersect(symbolsIn(value), rows.symbols) {
		value = expr.Rename(value, symbol, d.symbols.addAggregate(g, flowplan.Aggregate{Func: "first", Arg: symbol}))
	}
	return d.partition(g, rows), onlyIf(call("pg_single_row", call("nullif", ref(count), integer(0))), value)
}
