package write

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/keptresult"
)

// ErrRepeated answers the repetition of a request whose results cannot be reconstructed.
var ErrRepeated = problem.New(problem.AlreadyApplied, "the transaction with this idempotency key was committed, but its results are not kept")

// Progress records how far a request with an idempotency key has come.
type Progress struct {
	Wrote    bool   // it has applied a batch itself, so no earlier request came further
	Answered string // Place of the last statement that needs no lookup of its key
	noted    string // Place of the last statement that has got a receipt

	Position log.Position // covers all receipts
}

// Pass records that the statement has succeeded.
func (o Once) Pass() {
	if o.Progress != nil {
		o.Progress.Answered = o.Place
	}
}

// HasReceipt reports whether the log has answered the statement's batch.
func (o Once) HasReceipt() bool { return o.Progress != nil && o.Progress.noted == o.Place }

// Recall returns the batch that an earlier request has applied for the statement, if there is one.
func (e *Engine) Recall(o Once, now int64) (materializer.Remembered, bool, error) {
	r, found, err := e.Materializer.Recall(o.key(), now, e.Writer.IdempotencyLimits().Age)
	return r, found && o.matches(&r), err
}

// RecallRefused is Engine.Recall for a statement that has failed; see Writer.RecallRefused.
func (o Once) RecallRefused(ctx context.Context, w *materializer.Writer, now int64, failed error) (materializer.Remembered, bool, error) {
	r, found, err := w.RecallRefused(ctx, o.key(), now, failed)
	return r, found && o.matches(&r), err
}

func (o Once) matches(r *materializer.Remembered) bool {
	return r.Fingerprint == o.Fingerprint || r.Fingerprint == o.Part().Fingerprint
}

// Part returns the Once for a commit within a procedure. It takes the key, but does not prove that the
// statement has ended.
func (o Once) Part() Once {
	o.Fingerprint ^= 1 // the complement marks a commit that was settled as failed
	return o
}

// RecallWhole is like Recall, but ignores the batch of a Part.
func (e *Engine) RecallWhole(o Once, now int64) (materializer.Remembered, bool, error) {
	r, found, err := e.Recall(o, now)
	return r, found && r.Fingerprint == o.Fingerprint, err
}

// AnswersWithCount reports whether st is a write whose result is a row count alone.
func AnswersWithCount(st parse.Statement) bool {
	switch x := st.(type) {
	case parse.Insert:
		return len(x.Returning) == 0
	case parse.Update:
		return len(x.Returning) == 0
	case parse.Delete:
		return len(x.Returning) == 0
	case parse.Merge, parse.Truncate:
		return true
	}
	return false
}

// FirstAnswer returns the result that an earlier request has got for a statement, for which
// AnswersWithCount holds. It reports false if there was none, or if the rows cannot be counted.
func (e *Engine) FirstAnswer(ctx context.Context, c *call.Call, o Once, st parse.Statement, failed error) (result.Summary, bool) {
	r, found, err := o.RecallRefused(ctx, e.Writer, c.Now, failed)
	if err != nil || !found || e.Log.Reach(ctx, r.Position) != nil {
		return result.Summary{}, false
	}
	if r.Large {
		r.Applied = nil
	}
	_, inserts := st.(parse.Insert)
	_, updates := st.(parse.Update)
	w, tables := &writing{statement: &statement{Engine: e}}, e.Materializer.Catalog()
	if updates {
		if r.Applied, err = w.withoutRemovals(r.Applied); err != nil {
			return result.Summary{}, false
		}
	}
	sum := result.Summary{RowCount: r.Rows, Batches: 1, Position: r.Position, PlanCache: "miss"}
	for _, a := range r.Applied {
		if !a.Done || a.Partition.Table == catalog.SystemNotifications || keptresult.IsKept(a) {
			continue
		}
		if t := tables.TableByID(a.Partition.Table); inserts && (t == nil || t.Topic != nil) {
			return result.Summary{}, false // a mutation of a topic has many records
		}
		sum.RowCount++
	}
	o.Note(r.WriteReceipt)
	return sum, true
}
