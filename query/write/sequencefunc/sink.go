package sequencefunc

import (
	"context"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// ItemPrefix begins the names of the columns that sequenceSink replaces.
const ItemPrefix = "_kalam_sequence_"

// Sink evaluates the items with sequence functions for each row.
type Sink struct {
	result.Sink
	ctx       context.Context //nolint:containedctx // it lives as long as its query
	sequencer Evaluator
	uses      []parse.SequenceUse
	items     []expr.Node // by column; nil for those of DuckDB
	failed    error
}

// NewSink returns a Sink that sends its rows to out.
func (s Evaluator) NewSink(ctx context.Context, uses []parse.SequenceUse, out result.Sink) *Sink {
	return &Sink{Sink: out, ctx: ctx, sequencer: s, uses: uses}
}

// Err returns the error of a sequence function that has ended the query, if any.
func (k *Sink) Err() error { return k.failed }

// Begin implements result.Sink.
func (k *Sink) Begin(columns []result.Column) error {
	columns, k.items = slices.Clone(columns), make([]expr.Node, len(columns))
	for i, u := range k.uses {
		at := slices.IndexFunc(columns, func(c result.Column) bool { return c.Name == ItemPrefix+strconv.Itoa(i) })
		if at < 0 {
			continue
		}
		n, err := k.sequencer.Fix(WithoutSequences(u.Expr))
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

// WithoutSequences replaces sequence functions with constants of their types.
func WithoutSequences(n expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		if f, ok := n.(expr.Call); ok && parse.IsSequenceFunction(f.Name) {
			return sequenceResult(f.Name, datum.IntOf(datum.BigInt, 1))
		}
		return nil
	})
}

// Row implements result.Sink.
func (k *Sink) Row(values []datum.Value) error {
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
		if n, k.failed = k.sequencer.Resolve(k.ctx, n); k.failed == nil {
			values[at], k.failed = k.sequencer.Constant(n)
		}
		if k.failed != nil {
			return k.failed
		}
	}
	return k.Sink.Row(values)
}
