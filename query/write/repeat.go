package write

import (
	"context"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/result"
)

// repeat calls attempt until no other write changes the rows between its reading and its writing.
func (s *statement) repeat(ctx context.Context, t *catalog.Table, attempt func() error) error {
	if err := s.CatchUp.Wait(ctx); err != nil {
		return err
	}
	if s.Transaction != nil {
		return attempt() // Transact repeats the whole transaction
	}
	return s.retries.Repeat(ctx, t.ID, func() (bool, error) {
		err := attempt()
		return problem.Is(err, problem.VersionConflict), err
	})
}

// Script is the part of a request from BEGIN to COMMIT or ROLLBACK.
type Script struct {
	Call     *call.Call
	Once     Once
	Number   int  // of BEGIN among the statements of the request
	Rollback bool // it ends with ROLLBACK
	// Run runs the statements in a transaction. It passes their errors through Blame.
	Run func(*Transaction) error
}

// Transact runs a script and sends its results to out. If another client changes a row that the
// transaction has pinned, Transact runs the script again.
func (e *Engine) Transact(ctx context.Context, s Script, out result.Sink) error {
	x, err := e.attempt(ctx, s, e.Writer)
	if x.lost != nil {
		x, err = e.retry(ctx, s, x)
	}
	if err != nil {
		return err
	}
	s.Once.Note(x.receipt)
	return x.answer(ctx, e, out)
}

// localLosses is how often a transaction loses before it reserves its rows on the other nodes too:
// once without a reservation, and once to the writes that were proposed before that.
const localLosses = 2

// retry runs a script again after the attempt x has lost. It waits for its turn and reserves the
// pinned rows, so that it does not lose to the same writers each time.
func (e *Engine) retry(ctx context.Context, s Script, x *Transaction) (*Transaction, error) {
	reserved, losses := e.Writer.Reserve(), 0
	err := e.retries.Retry(ctx, x.lost.Partition.Table, func() (lost bool, err error) {
		reserved.Add(x.changes.Pins())
		if losses++; losses > localLosses {
			_ = reserved.Announce(ctx, *x.lost) // the attempt meets the same error, or does without
		}
		x, err = e.attempt(ctx, s, reserved.Writer())
		return x.lost != nil, err
	}, func() { reserved.Release(ctx) })
	return x, err
}

// attempt runs a script once, and commits it with w unless it ends with ROLLBACK.
func (e *Engine) attempt(ctx context.Context, s Script, w *materializer.Writer) (*Transaction, error) {
	var x *Transaction
	var err error
	if changing := policy.Repeat(ctx, func() (valid bool) {
		x = e.begin(s)
		valid, err = x.admit(ctx, x.run(ctx, s))
		return valid
	}); changing != nil {
		return e.begin(s), changing
	}
	defer x.end()
	if err == nil && !s.Rollback {
		return e.commit(ctx, s, x, w)
	}
	// Without a commit nothing else tells whether the statements have read a consistent state.
	if at, stale := x.changes.Stale(); stale && ctx.Err() == nil {
		x.lost = &at
	}
	if x.lost != nil || s.Rollback {
		return x, err
	}
	return e.recall(ctx, s, x, err)
}

// run runs the statements of a script. For ROLLBACK it also evaluates their changes.
func (x *Transaction) run(ctx context.Context, s Script) (err error) {
	if err := s.Run(x); err != nil || !s.Rollback {
		return err
	}
	if err := x.CatchUp(ctx); err != nil {
		return err
	}
	x.preview, err = x.changes.Preview()
	return x.Blame(ctx, err)
}

// commit writes the changes as one batch.
func (e *Engine) commit(ctx context.Context, s Script, x *Transaction, w *materializer.Writer) (*Transaction, error) {
	b := x.changes.Batch
	if len(b.Mutations) == 0 && b.IdempotencyKey == "" {
		return x, nil
	}
	var err error
	if slices.ContainsFunc(x.results, func(r heldResult) bool { return r.found }) {
		x.receipt, err = w.ReplayElsewhere(ctx, x.catchUp, b, s.Call.Now)
	}
	if err == nil && !x.receipt.Replayed {
		x.receipt, err = w.Write(ctx, b)
	}
	s.Once.Note(x.receipt)
	returning := slices.ContainsFunc(x.results, func(r heldResult) bool { return r.returning != nil })
	if withheld := withhold(ctx, err, returning, x.permits...); withheld != nil {
		return x, withheld
	}
	if err != nil {
		return x, x.Blame(ctx, tooLarge(err, "the transaction is too large to be applied all or nothing; nothing was changed"))
	}
	e.Statements.WithLabelValues("write").Inc()
	isQuery := func(r heldResult) bool { return r.columns != nil }
	if !x.receipt.Replayed || !slices.ContainsFunc(x.results, isQuery) {
		return x, nil
	}
	again, err := e.replay(ctx, s, x.receipt)
	if err != nil {
		return x, err
	}
	for i, r := range again.results {
		if isQuery(r) {
			x.results[i] = r
		}
	}
	return x, nil
}

// recall answers a transaction that has failed before its commit. With an idempotency key it may
// have failed because an earlier request has committed it. Only the log knows that, so recall
// proposes a mutation under the key that is refused if the key is new.
func (e *Engine) recall(ctx context.Context, s Script, x *Transaction, failed error) (*Transaction, error) {
	probe := *x.changes.Batch
	if probe.IdempotencyKey == "" || len(probe.Mutations) == 0 || ctx.Err() != nil {
		return x, failed
	}
	m := probe.Mutations[0]
	probe.Mutations = []catalog.Mutation{{
		Op: catalog.Check, Partition: m.Partition, Schema: m.Schema, Key: m.Key, Version: math.MaxInt64,
	}}
	receipt, err := e.Writer.Write(ctx, &probe)
	if err != nil || !receipt.Replayed {
		return x, failed
	}
	return e.replay(ctx, s, receipt)
}

// replay runs a script that an earlier request has committed. Its queries read the committed rows,
// which have its changes already, and nothing is written.
func (e *Engine) replay(ctx context.Context, s Script, receipt materializer.WriteReceipt) (*Transaction, error) {
	x := e.begin(s)
	x.receipt = receipt
	if err := e.Log.Reach(ctx, receipt.Position); err != nil {
		return x, err
	}
	return x, s.Run(x)
}
