package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// localize replaces the outer columns in n that the conditions of in equate with inner values.
func (d decorrelator) localize(in lifted, n expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		if _, ok := n.(expr.Column); !ok || !d.outer.provides(n) {
			return nil
		}
		for _, condition := range in.on {
			e, _ := d.keys.equalityOf(condition, d.outer, in.relation)
			if !same(e.sides[0], d.symbols.identifying(n)) {
				continue
			}
			if x, y := d.symbols.typeOf(e.sides[0]).Plain(), d.symbols.typeOf(e.sides[1]).Plain(); x.Equal(y) || e.op == "=" && e.exact {
				return d.symbols.tryCast(e.sides[1], d.symbols.typeOf(n)) // a value that does not fit has no outer row
			}
		}
		return nil
	})
}

func (d decorrelator) localizeAll(in lifted, nodes []expr.Node) (all []expr.Node) {
	for _, n := range nodes {
		all = append(all, d.localize(in, n))
	}
	return all
}

// determines reports whether localize replaces all outer columns in the expressions.
func (d decorrelator) determines(in lifted, nodes ...expr.Node) bool {
	return !d.outer.contributes(d.localizeAll(in, nodes)...)
}

// supply returns an equivalent of in that determines the expressions.
func (d decorrelator) supply(in lifted, nodes ...expr.Node) lifted {
	if d.determines(in, nodes...) {
		return in
	}
	return d.joinDomain(in, nodes...)
}

// joinDomain joins in with the outer values that its conditions and further expressions read.
func (d decorrelator) joinDomain(in lifted, further ...expr.Node) lifted {
	values := d.domain(slices.Concat(in.on, further)...)
	on := d.localizeAll(values, in.on)
	return lifted{d.rewriter.filterAll(d.rewriter.lateral(values.relation, in.relation), on), values.on}
}

// domain returns each combination of the outer columns in the expressions once.
func (d decorrelator) domain(nodes ...expr.Node) lifted {
	values, symbols, on := d.outerValues(nodes)
	r := d.rewriter.sources.copyOf(d.outer.originOf(symbolsIn(values...)))
	for i, value := range values {
		r = assign(r, symbols[i], value)
	}
	return lifted{distinctOf(r, symbols...), on}
}

// outerValues identifies the outer columns in the expressions. It returns a new symbol for each value,
// and the condition that equates the two.
func (d decorrelator) outerValues(nodes []expr.Node) (values []expr.Node, symbols []string, on []expr.Node) {
	d.symbols.requireVersion2("this correlated subquery")
	for _, column := range intersect(symbolsIn(nodes...), d.outer.symbols) {
		value := d.symbols.identifying(ref(column))
		symbol := d.symbols.addNamed(column, d.symbols.typeOf(value))
		values, symbols, on = append(values, value), append(symbols, symbol), append(on, binary(value, notDistinct, ref(symbol)))
	}
	return values, symbols, on
}

// originOf returns a part of r that has at least the same combinations of values in some columns.
func (r *relation) originOf(symbols []string) *relation {
	switch {
	case (r.overJoin() || r.Op == flowplan.Project) && subset(symbols, r.inputs[0].symbols):
		return r.inputs[0].originOf(symbols)
	case r.Op == flowplan.InnerJoin && subset(symbols, r.inputs[1].symbols):
		return r.inputs[1].originOf(symbols)
	}
	return r
}
