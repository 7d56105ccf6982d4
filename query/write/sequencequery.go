package write

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// SelectSequences runs a query that calls sequence functions.
func (e *Engine) SelectSequences(ctx context.Context, st call.Statement, terms Terms, out result.Sink) error {
	q := &composed{statement: st.Text}
	q.copy(parse.Part{End: len(st.Text)})
	var held result.Buffer // an error must precede the result, because the statement may run again
	if err := e.start(st, terms, out).query(ctx, q, &held); err != nil {
		return err
	}
	return held.Send(out, log.Position{})
}

// sequenceItem begins the names of the columns that sequenceSink replaces.
const sequenceItem = "_kalam_sequence_"

// queryWithSequences runs q without its uses of sequences. DuckDB returns a list of inputs in place of
// each such item of the select list, from which a sink computes the value.
func (s *statement) queryWithSequences(ctx context.Context, q *composed, uses []parse.SequenceUse, out result.Sink) error {
	sink := &sequenceSink{Sink: out, ctx: ctx, sequencer: sequencer{s, new(s.numbers())}, uses: uses}
	inner, from := &composed{statement: q.String(), bytes: q.bytes}, 0
	keep := func(end int) {
		for _, at := range q.internal {
			if at >= from && at < end {
				inner.internal = append(inner.internal, at-from+inner.Len())
			}
		}
		inner.copy(parse.Part{Start: from, End: end})
	}
	for i, u := range uses {
		keep(u.Text.Start)
		if from = u.Text.End; u.Name == "" {
			n, err := sink.sequencer.resolve(ctx, u.Expr)
			if err != nil {
				return err
			}
			inner.WriteString(" " + expr.SQL(n))
			continue
		}
		if err := sink.sequencer.lockNamed(ctx, u.Expr); err != nil {
			return err
		}
		inner.WriteString(" list_value(")
		for _, input := range u.Inputs {
			inner.clause("CAST((", input)
			inner.WriteString(") AS VARCHAR), ")
		}
		inner.WriteString("'') AS " + sequenceItem + strconv.Itoa(i) + " ")
	}
	keep(q.Len())
	err := s.plainQuery(ctx, inner, sink)
	return cmp.Or(sink.failed, err)
}

// sequenceSink evaluates the items with sequence functions for each row.
type sequenceSink struct {
	result.Sink
	ctx       context.Context //nolint:containedctx // it lives as long as its query
	sequencer sequencer
	uses      []parse.SequenceUse
	items     []expr.Node // by column; nil for those of DuckDB
	failed    error
}

// Begin implements result.Sink.
func (k *sequenceSink) Begin(columns []result.Column) error {
	columns, k.items = slices.Clone(columns), make([]expr.Node, len(columns))
	for i, u := range k.uses {
		at := slices.IndexFunc(columns, func(c result.Column) bool { return c.Name == sequenceItem+strconv.Itoa(i) })
		if at < 0 {
			continue
		}
		n, err := k.sequencer.Fix(withoutSequences(u.Expr))
		var p *expr.Program
		if err == nil {
			p, err = expr.Compile(n, nil)
		}
		if k.failed = err; err != nil {
			return err
		}
		columns[at], k.items[at] = result.Column{Name: u.Name, Type: p.Type().String()}, u.Expr
	}
	return k.Sink.Begin(columns)
}

// withoutSequences replaces sequence functions with constants of their types.
func withoutSequences(n expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		if f, ok := n.(expr.Call); ok && parse.IsSequenceFunction(f.Name) {
			return sequenceResult(f.Name, datum.IntOf(datum.BigInt, 1))
		}
		return nil
	})
}

// Row implements result.Sink.
func (k *sequenceSink) Row(values []datum.Value) error {
	values = slices.Clone(values)
	for at, n := range k.items {
		if n == nil {
			continue
		}
		n = expr.Rewrite(n, func(n expr.Node) expr.Node {
			if c, ok := n.(expr.Column); ok && values[at].Kind() == datum.List {
				if i, err := strconv.Atoi(c.Name); err == nil && i < len(values[at].List()) {
					return expr.Literal{Value: values[at].List()[i]}
				}
			}
			return n
		})
		if n, k.failed = k.sequencer.resolve(k.ctx, n); k.failed == nil {
			values[at], k.failed = k.sequencer.Constant(n)
		}
		if k.failed != nil {
			return k.failed
		}
	}
	return k.Sink.Row(values)
}

// constant evaluates a value of VALUES for a column of type t.
func (in *inserter) constant(ctx context.Context, budget *meter.Budget, n expr.Node, t datum.Type) (datum.Value, error) {
	if v, ok := in.PlainValue(n); ok && v.Kind() == t.Kind {
		return v, nil
	}
	n, err := sequencer{in.statement, &in.drafter.Numbers}.resolve(ctx, n)
	if err != nil {
		return datum.Value{}, err
	}
	return in.ConstantWithin(budget, expr.ForColumn(n, t))
}

// needsDuckDB reports whether package expr lacks a function in VALUES. Finding that out while the rows
// are drafted would waste the sequence values of the earlier rows.
func (in *inserter) needsDuckDB() bool {
	budget := meter.DefaultBudget()
	return slices.ContainsFunc(in.Rows, func(values []expr.Node) bool {
		budget.Over(nil)
		return slices.ContainsFunc(values, func(n expr.Node) bool {
			switch n.(type) {
			case nil, expr.Literal, expr.Param:
				return false
			}
			_, err := in.ConstantWithin(budget, withoutSequences(n))
			return needsQuery(err)
		})
	})
}
