package write

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/write/returning"
)

// Transaction collects the changes of the statements between BEGIN and COMMIT in one batch. It is
// also the result.Sink of these statements. It holds their results until the batch is applied,
// because they are not final before that.
type Transaction struct {
	changes  *access.Pending
	caller   identity.Caller
	actor    *identity.Caller // see call.Call
	policies *policy.Engine
	state    *materializer.Materializer
	catchUp  *log.CatchUp
	begin    int // number of BEGIN among the statements of the request
	results  []heldResult
	held     int // size of the rows in results, in bytes
	written  int // size of the rows and expressions in changes, in bytes

	interactive *Interactive  // nil for a Script
	collected   *searchMemory // nil for an Interactive
	target      log.TableID   // of its last write, even if that has changed nothing
	writesView  bool          // see Interactive.NoteViewWrite

	permits []*policy.Permit // of its statements
	planned *catalog.Catalog // at BEGIN

	lost    *mutation.Address         // a pinned row that another client has changed, or nil
	receipt materializer.WriteReceipt // of COMMIT; if it is Replayed, the statements only read
	preview *materializer.Preview     // of ROLLBACK
}

func (e *Engine) begin(s Script) *Transaction {
	b := s.Once.Batch(s.Call)
	return &Transaction{
		changes: access.NewPending(&b, e.Materializer, s.Call.Now), caller: s.Call.Caller, policies: e.Policies, state: e.Materializer,
		actor: s.Call.Actor, catchUp: s.Call.CatchUp, begin: s.Number, results: []heldResult{{}}, planned: e.Materializer.Catalog(),
	}
}

// CatchUp precedes a read in the transaction, which may be nil. That read evaluates the earlier
// changes, so the node must have applied what others have acknowledged.
func (x *Transaction) CatchUp(ctx context.Context) error {
	if x == nil || x.changes.IsEmpty() {
		return nil
	}
	return x.catchUp.Wait(ctx)
}

// heldResult is the result of one statement. That of a query is complete. That of a write has what
// is known before COMMIT.
type heldResult struct {
	columns []result.Column
	rows    [][]datum.Value
	summary result.Summary

	write     bool
	table     *catalog.Table
	returning *returning.Clause
	from, to  int  // range of its mutations in the batch
	silent    int  // as in proposal
	moves     bool // as in proposal
	found     bool // as in proposal
}

// maxHeldBytes is the largest size of the rows that the queries of a transaction return together.
const maxHeldBytes = 16 << 20

// Begin implements result.Sink for the results of queries in the transaction.
func (x *Transaction) Begin(columns []result.Column) error {
	x.results = append(x.results, heldResult{columns: columns})
	return nil
}

// Row implements result.Sink.
func (x *Transaction) Row(values []datum.Value) error {
	row, err := result.Keep(values)
	if err != nil {
		return err
	}
	for _, v := range row {
		x.held += v.Size()
	}
	if x.held > maxHeldBytes {
		return problem.New(problem.NotAtomic, "the queries of a transaction return more than %d MiB, which are held until COMMIT", maxHeldBytes>>20).
			WithReason(problem.Oversized).WithHint("run large queries outside of the transaction")
	}
	r := &x.results[len(x.results)-1]
	r.rows = append(r.rows, row)
	return nil
}

// End implements result.Sink.
func (x *Transaction) End(s result.Summary) error {
	x.results[len(x.results)-1].summary = s
	return nil
}

// add adds the changes of a statement as the row policies allow them. searched says that they
// expect the versions that a query has read.
func (x *Transaction) add(ctx context.Context, s *statement, t *catalog.Table, b *proposal, ret *returning.Clause, searched bool) error {
	if x.interactive != nil {
		x.target = t.ID
		return x.interactive.add(ctx, s, t, b, ret, searched)
	}
	s.markEnd(ctx, t, b)
	if x.written += sizeOf(b.Mutations); x.written > maxAtomicBytes || s.exceedsSpillRows(len(x.changes.Batch.Mutations)+len(b.Mutations)) {
		return errOversized
	}
	if !x.receipt.Replayed {
		if err := x.guard(ctx, s, b, ret != nil, searched); err != nil {
			return err
		}
	}
	from := len(x.changes.Batch.Mutations)
	x.changes.Add(b.Mutations)
	x.changes.Batch.Table = t.ID
	x.results = append(x.results, heldResult{
		write: true, table: t, returning: ret, from: from, to: from + len(b.Mutations), silent: b.silent,
		moves: b.moves, found: b.found, summary: result.Summary{PlanCache: s.PlanCache, Warnings: sourceWarnings(s)},
	})
	return nil
}

// guard applies the row policies to the mutations of b, and pins the rows that the statement or the
// policies have read.
func (x *Transaction) guard(ctx context.Context, s *statement, b *proposal, returns, searched bool) error {
	if b.unguarded {
		return nil
	}
	for i := range b.Mutations {
		if m := &b.Mutations[i]; searched && m.Version != mutation.AnyVersion {
			x.changes.Pin(m)
		}
	}
	kind := policy.Kind{Reads: returns || b.probes, CatchUp: s.CatchUp, Frozen: b.bounds}
	guarded, err := s.policies().Guard(ctx, s.Caller, &b.Batch, kind, s.Now)
	if problem.Is(err, problem.Timeout) {
		return err
	}
	if err != nil {
		if late := x.CatchUp(ctx); late != nil {
			return late
		}
		if earlier := x.changes.Settle(); earlier != nil {
			return earlier
		}
		if refusal, ok := errors.AsType[*rejection.Refusal](err); ok && b.chunk == nil {
			refusal.Mutation += len(x.changes.Batch.Mutations)
		}
		return err
	}
	if guarded != nil {
		b.Mutations = guarded.Mutations
	}
	for i := range b.Mutations {
		if guarded.Pinned(i) {
			x.changes.Pin(&b.Mutations[i])
		}
	}
	return nil
}

// Blame adds to an error the number of the statement that has caused it, and removes what it tells
// of rows and columns that the caller does not see. It also records whether the transaction has to
// run again.
func (x *Transaction) Blame(ctx context.Context, err error) error {
	if at, lost := x.changes.Lost(err); lost {
		x.lost = &at
	}
	err = x.policies.Hide(ctx, x.caller, x.changes.Batch, err)
	err = rejection.Redact(x.changes.Catalog(), x.caller, x.changes.Batch, err)
	refusal, ok := errors.AsType[*rejection.Refusal](err)
	if !ok {
		return err
	}
	for i, r := range x.results {
		if r.write && refusal.Mutation >= r.from && refusal.Mutation < r.to {
			return parse.InStatement(err, x.begin+i)
		}
	}
	return err
}

// changed sends the changes of a write to w: those that COMMIT has made, or after ROLLBACK those
// that it would have made.
func (x *Transaction) changed(ctx context.Context, r heldResult, w *writing) error {
	first := r.from + r.silent
	if x.preview == nil {
		all := x.receipt.Applied
		if x.receipt.Replayed && r.moves {
			return w.movedBefore(ctx, all[min(r.from, len(all)):min(r.to, len(all))])
		}
		return w.applied(ctx, all[min(first, len(all)):min(r.to, len(all))])
	}
	for i := first; i < r.to; i++ {
		if !x.preview.Applied[i].Done {
			continue
		}
		if err := w.changed(ctx, *x.preview.Change(i), i-first); err != nil {
			return uncommitted(err)
		}
	}
	return nil
}

// answer sends the held results to out, in the order of their statements.
func (x *Transaction) answer(ctx context.Context, e *Engine, out result.Sink) error {
	at := x.receipt.Position
	if at.IsZero() {
		at = e.Log.Position()
	}
	if x.receipt.Replayed {
		if err := x.realign(ctx, e); err != nil {
			return err
		}
	}
	for _, r := range append(x.results, heldResult{}) { // the last is for COMMIT or ROLLBACK
		if r.write {
			s := &statement{Engine: e, Statement: call.Statement{PlanCache: r.summary.PlanCache, Call: &call.Call{Caller: x.caller}}, out: out}
			w := &writing{statement: s, table: r.table, returning: r.returning, sum: result.Summary{Batches: 1, Position: at, Warnings: r.summary.Warnings}}
			if x.receipt.Replayed {
				w.replayed, w.beside = true, x.results
			}
			if err := x.changed(ctx, r, w); err != nil {
				return err
			}
			if err := w.end(ctx); err != nil {
				return err
			}
			continue
		}
		if err := out.Begin(r.columns); err != nil {
			return err
		}
		for _, row := range r.rows {
			if err := out.Row(row); err != nil {
				return err
			}
		}
		if r.summary.Position.IsZero() {
			r.summary.Position = at
		}
		if err := out.End(r.summary); err != nil {
			return err
		}
	}
	return nil
}
