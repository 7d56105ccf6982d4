package write

import (
	"context"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/write/returning"
)

// writing is a statement that writes one or more batches and returns one result for all of them.
type writing struct {
	*statement
	table     *catalog.Table
	returning *returning.Clause
	begun     bool
	sum       result.Summary
	changes   returning.ChangeReader
	replayed  bool         // an earlier request has made the changes
	beside    []heldResult // all results of a transaction that is replayed
}

// propose writes the only batch of a statement and sends the result. In a transaction it adds the
// batch to that instead.
func (s *statement) propose(ctx context.Context, t *catalog.Table, b *proposal, ret *returning.Clause) error {
	if s.fires != nil {
		return s.fires.write(ctx, b, ret)
	}
	if s.isLarge() {
		return s.writeLarge(ctx, t, b, ret, b.searched)
	}
	if s.Transaction != nil {
		return s.Transaction.add(ctx, s, t, b, ret, b.searched)
	}
	w, mutations := &writing{statement: s, table: t, returning: ret}, b.Mutations
	if len(mutations) == 0 && b.IdempotencyKey == "" {
		return w.end(ctx)
	}
	switch err := w.write(ctx, b); {
	case err == nil:
		return w.end(ctx)
	case w.sum.Batches > 0 || !isOversized(err):
		return err
	case t.Topic != nil:
		return errTopicSize
	case !s.canSpill():
		return tooLarge(err)
	}
	b.Mutations = mutations
	return s.writeLarge(ctx, t, b, ret, b.searched)
}

// checkOwner returns an error if the caller may not change the rows of owner. The queries that find
// rows hide those of other users already. This check is needed too, because a part of their text
// comes from the caller.
func (s *statement) checkOwner(t *catalog.Table, owner datum.Value) error {
	if t.Kind != catalog.User || s.Caller.SeesAllUsers() || owner.String() == s.Caller.RowOwner() {
		return nil
	}
	return problem.New(problem.Forbidden, "these are the rows of another user")
}

// tooLarge replaces the error for a batch that does not fit into an entry of the log.
func tooLarge(err error) error {
	if problem.Is(err, problem.BodyTooLarge) {
		return errOversized.Because(err)
	}
	return err
}

func (w *writing) write(ctx context.Context, b *proposal) error {
	w.markEnd(ctx, w.table, b)
	receipt, err := w.send(ctx, b)
	if err != nil {
		return err
	}
	w.Statements.WithLabelValues("write").Inc()
	return w.receive(ctx, b, receipt)
}

// receive adds the outcome of b to the result.
func (w *writing) receive(ctx context.Context, b *proposal, receipt materializer.WriteReceipt) error {
	if receipt.Replayed {
		w.replayed = true
	}
	w.sum.Batches++
	w.sum.Position = w.sum.Position.Max(receipt.Position)
	if receipt.Large {
		if w.returning != nil {
			return ErrRepeated
		}
		w.sum.RowCount, w.sum.Position = receipt.Rows, w.sum.Position.Max(w.Log.Position()) // after its last step
		return nil
	}
	if b.records > 0 {
		w.sum.RowCount += int64(b.records)
		return nil
	}
	if receipt.Replayed && b.moves {
		return w.movedBefore(ctx, receipt.Applied)
	}
	return w.applied(ctx, receipt.Applied[min(b.silent, len(receipt.Applied)):])
}

// step writes one of several batches. If it fails, the changes of the earlier ones stay, and the
// error says how many rows they have changed.
func (w *writing) step(ctx context.Context, b *proposal) error {
	w.collected = nil // the statement cannot start again, and later steps reuse the memory of this one
	err := w.write(ctx, b)
	if err == nil || w.sum.Batches == 0 {
		return err
	}
	if p := problem.As(call.AsProblem(ctx, err)); p != nil {
		q := *p
		q.Kept = &w.sum.RowCount
		return &q
	}
	return err
}

// applied counts the rows that a batch has changed, and sends them to the client if there is a
// RETURNING clause.
func (w *writing) applied(ctx context.Context, applied []mutation.Applied) error {
	for i, a := range applied {
		if !a.Done {
			continue
		}
		if a.Partition.Table != w.table.ID {
			w.changedElsewhere(a.Partition.Table)
			continue
		}
		if w.returning == nil {
			w.sum.RowCount++
			continue
		}
		c, err := w.changes.Read(w.Log, a, len(applied) > 1)
		if err != nil {
			return err
		}
		if err := w.changed(ctx, c, i); err != nil {
			return err
		}
	}
	return nil
}

// changed counts the change that the mutation at place has made, and sends the row to the client if
// there is a RETURNING clause.
func (w *writing) changed(ctx context.Context, c row.Change, place int) error {
	w.sum.RowCount++
	if w.returning == nil {
		return nil
	}
	if err := admission.Yield(ctx); err != nil { // the clause has a budget for each row, but none for all
		return err
	}
	if withheld, err := w.withholds(ctx, c); withheld || err != nil {
		return err
	}
	if err := w.checkReplayedColumns(c); err != nil {
		return err
	}
	if err := w.begin(); err != nil {
		return err
	}
	raw := c.New
	if c.Op == row.Deleted {
		raw = c.Old
	}
	row, err := w.decodeChanged(raw)
	if err != nil {
		return err
	}
	values, err := w.returning.Values(row, len(w.table.Schema().Columns), c, place)
	if err != nil {
		return err
	}
	return w.out.Row(values)
}

func (w *writing) begin() error {
	if w.begun {
		return nil
	}
	w.begun = true
	if w.returning == nil {
		return w.out.Begin(nil)
	}
	return w.out.Begin(w.returning.Columns)
}

func (w *writing) end(ctx context.Context) error {
	if w.sum.RowCount == 0 {
		if err := w.Writer.ConfirmUnchanged(ctx, w.table.ID); err != nil {
			return err
		}
	}
	if err := w.begin(); err != nil {
		return err
	}
	if w.sum.Position.IsZero() {
		w.sum.Position = w.Log.Position()
	}
	for _, text := range sourceWarnings(w.statement) {
		w.warn(text)
	}
	w.sum.PlanCache = w.PlanCache
	return w.out.End(w.sum)
}
