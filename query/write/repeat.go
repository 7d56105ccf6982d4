package write

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read"
)

// repeat calls attempt until no other write changes the rows between its reading and its writing.
func (s *statement) repeat(ctx context.Context, t *catalog.Table, attempt func(context.Context) error) error {
	if err := s.CatchUp.Wait(ctx); err != nil {
		return err
	}
	fresh := func(ctx context.Context) error {
		s.discard()
		return attempt(ctx)
	}
	first := fresh
	if s.Transaction == nil {
		first = func(ctx context.Context) error { return s.repeatInTurn(ctx, t, fresh) }
	}
	attempts := 0
	return s.Restarts.Run(ctx, func() (_ restart.Reason, err error) {
		attempts++
		if attempts == 1 {
			err = first(ctx)
		} else if err = s.prepareRepetition(ctx, t, attempts-1); err == nil {
			err = fresh(ctx)
		}
		// Transact repeats a whole script, but an Interactive now holds the locks.
		if problem.Is(err, problem.VersionConflict) && s.Interactive() != nil && !s.fires.hasBegun() {
			return restart.Rows, err
		}
		return restart.None, err
	})
}

// repeatInTurn is repeat outside a transaction, where those who have lost wait in a queue of the table.
func (s *statement) repeatInTurn(ctx context.Context, t *catalog.Table, attempt func(context.Context) error) error {
	return s.retries.Repeat(ctx, t.ID, func(ctx context.Context) (bool, error) {
		if slices.ContainsFunc(s.sources, (*read.Plan).MayRewind) { // it would read outdated rows each time
			lock.MakeEager(ctx)
		}
		err := attempt(ctx)
		return problem.Is(err, problem.VersionConflict) && !s.implicit, err
	})
}

// prepareRepetition follows an attempt of an interactive transaction that other writes have overtaken.
func (s *statement) prepareRepetition(ctx context.Context, t *catalog.Table, overtaken int) error {
	if s.Whole != nil {
		s.Whole.Repeated = true
	}
	if overtaken >= maxOvertaken && s.mayInsist(t) {
		return s.insist(ctx, t)
	}
	return nil
}

// Script is the part of a request from BEGIN to COMMIT or ROLLBACK.
type Script struct {
	Call     *call.Call
	Once     Once
	Number   int  // of BEGIN among the statements of the request
	Rollback bool // it ends with ROLLBACK
	// Run runs the statements in a transaction. It passes their errors through Blame.
	Run func(*Transaction) error

	memory *admission.Attempt
}

// Transact runs a script and sends its results to out. If another client changes a row that the
// transaction has pinned, Transact runs the script again. The error is ErrNeedsTransaction if the script
// does not fit into one log entry.
func (e *Engine) Transact(ctx context.Context, s Script, out result.Sink) error {
	return e.Memory.Repeat(ctx, func(a *admission.Attempt) error {
		s.memory = a
		return e.transact(ctx, s, out)
	})
}

func (e *Engine) transact(ctx context.Context, s Script, out result.Sink) error {
	x, err := e.attempt(ctx, s)
	if x.lost != nil {
		x, err = e.retry(ctx, s, x)
	}
	if x.receipt.Large {
		s.Once.Note(x.receipt)
		s.Once.Pass()
		return ErrRepeated
	}
	if isOversized(err) && e.canSpill() {
		return ErrNeedsTransaction
	}
	if err != nil {
		return err
	}
	s.Once.Note(x.receipt)
	return x.answer(ctx, e, out)
}

// retry runs a script again after the attempt x has lost. It locks the pinned rows, so that it does not
// lose to the same writers each time.
func (e *Engine) retry(ctx context.Context, s Script, x *Transaction) (*Transaction, error) {
	err := e.retries.Retry(ctx, x.lost.Partition.Table, func(ctx context.Context, locks *lock.Retries) (lost bool, err error) {
		if err := locks.Lock(ctx, e.Materializer.Locks(), s.Call.Caller.Name, x.pinned); err != nil {
			return false, err
		}
		x, err = e.attempt(ctx, s)
		return x.lost != nil, err
	})
	return x, err
}

// pinned returns the locks of the lost row and the pinned ones, in an order that avoids deadlocks.
func (x *Transaction) pinned() (claims []lock.Claim) {
	for _, at := range slices.AppendSeq([]mutation.Address{*x.lost}, x.changes.Pins()) {
		if t := x.state.Catalog().TableByID(at.Partition.Table); t != nil {
			c, _ := materializer.RowClaim(t, mutation.Patch, at)
			claims = append(claims, c)
		}
	}
	slices.SortFunc(claims, func(a, b lock.Claim) int {
		return cmp.Or(cmp.Compare(a.Partition.Table, b.Partition.Table), cmp.Compare(a.Key, b.Key))
	})
	return claims
}

// attempt runs a script, again if the catalog changes before its commit is applied.
func (e *Engine) attempt(ctx context.Context, s Script) (x *Transaction, _ error) {
	err := s.Call.Restarts.Run(ctx, func() (_ restart.Reason, err error) {
		if x, err = e.runScript(ctx, s); errors.Is(err, materializer.ErrRedefined) {
			return restart.Catalog, err
		}
		return restart.None, err
	})
	return x, err
}

// runScript runs a script once, and commits it unless it ends with ROLLBACK.
func (e *Engine) runScript(ctx context.Context, s Script) (*Transaction, error) {
	var x *Transaction
	var err error
	if changing := policy.Repeat(ctx, func() (valid bool) {
		x = e.begin(s)
		x.collected = &searchMemory{attempt: s.memory}
		valid, err = x.validate(ctx, x.run(ctx, e, s))
		return valid
	}); changing != nil {
		return e.begin(s), changing
	}
	if err == nil && !s.Rollback {
		return e.commit(ctx, s, x)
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
func (x *Transaction) run(ctx context.Context, e *Engine, s Script) (err error) {
	if err := s.Run(x); err != nil {
		return err
	}
	if !s.Rollback {
		return e.rehearseAll(ctx, x)
	}
	if err := x.CatchUp(ctx); err != nil {
		return err
	}
	x.preview, err = x.changes.Preview()
	return x.Blame(ctx, err)
}

// commit writes the changes as one batch.
func (e *Engine) commit(ctx context.Context, s Script, x *Transaction) (*Transaction, error) {
	b := x.changes.Batch
	if len(b.Mutations) == 0 && b.IdempotencyKey == "" {
		return x, nil
	}
	var err error
	if slices.ContainsFunc(x.results, func(r heldResult) bool { return r.found }) {
		x.receipt, err = e.Writer.ReplayElsewhere(ctx, x.catchUp, b, s.Call.Now)
	}
	if err == nil && !x.receipt.Replayed {
		b.Authorize = x.authorize
		e.Policies.ExpectPolicies(x.planned, &x.caller, b)
		if b, err = x.withRanges(e); err == nil {
			x.receipt, err = e.Writer.Write(ctx, b)
		}
	}
	s.Once.Note(x.receipt)
	returns := slices.ContainsFunc(x.results, func(r heldResult) bool { return r.returning != nil })
	if withheld := withhold(ctx, err, returns, x.permits...); withheld != nil {
		return x, withheld
	}
	if err != nil {
		return x, x.Blame(ctx, tooLarge(err))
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
	probe.Mutations = []mutation.Mutation{{
		Op: mutation.Check, Partition: m.Partition, Schema: m.Schema, Key: m.Key, Version: math.MaxInt64,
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
