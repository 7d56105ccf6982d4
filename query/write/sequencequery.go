package write

import (
	"cmp"
	"context"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/sequencefunc"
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

// queryWithSequences runs q without its uses of sequences. DuckDB returns a list of inputs in place of
// each such item of the select list, from which a sink computes the value.
func (s *statement) queryWithSequences(ctx context.Context, q *composed, uses []parse.SequenceUse, out result.Sink) error {
	functions := s.sequencer(new(s.numbers()))
	sink := functions.NewSink(ctx, uses, out)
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
			n, err := functions.Resolve(ctx, u.Expr)
			if err != nil {
				return err
			}
			inner.WriteString(" " + expr.SQL(n))
			continue
		}
		if err := functions.LockNamed(ctx, u.Expr); err != nil {
			return err
		}
		inner.WriteString(" list_value(")
		for _, input := range u.Inputs {
			inner.clause("CAST((", input)
			inner.WriteString(") AS VARCHAR), ")
		}
		inner.WriteString("'') AS " + sequencefunc.ItemPrefix + strconv.Itoa(i) + " ")
	}
	keep(q.Len())
	err := s.plainQuery(ctx, inner, sink)
	return cmp.Or(sink.Err(), err)
}

func (s *statement) sequencer(source *drafting.Numbers) sequencefunc.Evaluator {
	return sequencefunc.Evaluator{Call: s.Call, Materializer: s.Materializer, Sequences: s.Sequences, Locker: s, Source: source}
}

// numbers returns a source of sequence values for the statement.
func (s *statement) numbers() drafting.Numbers {
	return drafting.Numbers{IDs: s.IDs, Catalog: s.Catalog(s.Materializer), Drawn: s.Drawn, CaughtUp: s.CatchUp.Passed()}
}

func (s *statement) newDrafter(t *catalog.Table) *drafting.Drafter {
	d := drafting.NewDrafter(t, s.Caller, s.Now, s.IDs)
	d.Numbers, d.Defaults, d.Tentative = s.numbers(), s.Defaults, 0
	if s.fires != nil {
		d.Tentative = triggerdef.Insert
	}
	return d
}

// defaultFor is defaultNode for one row: it takes the next value if the default is a sequence.
func (s *statement) defaultFor(c row.Column, numbers *drafting.Numbers) (expr.Node, error) {
	if local := s.Defaults.Of(&c); local != nil {
		v, err := local()
		return expr.Literal{Value: v}, err
	}
	if c.Sequence() == "" {
		return defaultNode(c), nil
	}
	v, err := numbers.Next(c.Sequence())
	return expr.Literal{Value: v}, err
}

// AwaitLock implements sequencefunc.Locker. Only a transaction keeps the lock.
func (s *statement) AwaitLock(ctx context.Context, c lock.Claim) error {
	if x := s.Interactive(); x != nil {
		return x.Locks.Lock(ctx, c)
	}
	pass, err := s.Materializer.Locks().Admit(ctx, []*mutation.Batch{{Caller: s.Caller.Name}}, func() []lock.Claim { return []lock.Claim{c} }, c)
	pass.Done(ctx)
	return err
}
