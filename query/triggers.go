package query

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/rejection/survey"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/write"
)

// answerTriggered replaces the error of a write with triggers by its first answer, if another attempt
// with the same idempotency key has committed it meanwhile.
func (e *Engine) answerTriggered(ctx context.Context, x transaction, failed error) error {
	if !x.triggers || !mayBeRepeated(x.once, failed) {
		return failed
	}
	if _, found, err := e.writes.Recall(x.once, x.call.Now); !found {
		return cmp.Or(failed, err)
	}
	return x.blame(ctx, x.first, e.run(ctx, x.call, x.pieces[x.first], write.Terms{Once: x.once}, x.out))
}

func (e *Engine) hasTriggers(b *mutation.Batch) bool {
	return drafting.NeedsTriggers(e.Materializer.Catalog(), b.Mutations)
}

// writeTriggered writes a batch in a transaction, which it repeats after a conflict. The later writes of
// its connection wait until it returns.
func (e *Engine) writeTriggered(ctx context.Context, caller identity.Caller, mutations *mutation.Batch) (materializer.WriteReceipt, error) {
	var own rights.Limits
	if e.LimitsOf != nil {
		own = e.LimitsOf(&caller)
	}
	r := &Request{Namespace: catalog.DefaultNamespace, Timeout: e.timeout(own.Statement), Quota: Quota{Memory: own.QueryMemory}, UserMemory: own.QueryMemory}
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.Timeout)
		defer cancel()
	}
	mutations.Order.Drain()
	ctx = e.Scheduler.Begin(ctx)
	var receipt materializer.WriteReceipt
	b := &write.Batch{Batch: mutations}
	err := e.restarts.Run(ctx, func() (_ restart.Reason, err error) {
		b.Failed = 0
		receipt, err = e.attemptBatch(ctx, e.newCall(ctx, caller, r, nil, e.Clock.Now()), b)
		return adaptBatch(b, err), err
	})
	if err == nil && receipt.Large && receipt.Replayed && b.IdempotencyKey != "" {
		return materializer.WriteReceipt{}, write.ErrRepeated
	}
	if err = blameRow(b, call.AsProblem(ctx, err)); isRowFault(b, err) {
		p := problem.As(err)
		err = p.Because(&survey.Offer{Refusal: p.Err, Run: func(ctx context.Context) []error { return e.surveyBatch(ctx, caller, r, *b) }})
	}
	return receipt, err
}

// adaptBatch prepares b for the attempt after one that has ended with err, and returns its reason.
func adaptBatch(b *write.Batch, err error) restart.Reason {
	switch {
	case errors.Is(err, write.ErrOutgrown):
		b.OnDisk = true
		return restart.Method
	case problem.Is(err, problem.ForeignKey) && b.Failed == 0 && !b.Singly: // finds the row
		b.Singly = true
		return restart.Method
	case problem.Is(err, problem.Deadlock), problem.Is(err, problem.Serialization):
		return restart.Conflict
	}
	return restart.IfCatalogChanged(err)
}

// surveyBatch implements survey.Offer. It ignores an error that ends the search, because the next write
// meets the remaining rows.
func (e *Engine) surveyBatch(ctx context.Context, caller identity.Caller, r *Request, b write.Batch) (faults []error) {
	const limit = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, min(limit, cmp.Or(r.Timeout, limit)))
	defer cancel()
	b.Survey = func(err error) bool {
		if !isRowFault(&b, err) {
			return false
		}
		faults = append(faults, blameRow(&b, err))
		return true
	}
	_, _ = e.attemptBatch(ctx, e.newCall(ctx, caller, r, nil, e.Clock.Now()), &b)
	return faults
}

func isRowFault(b *write.Batch, err error) bool {
	p := problem.As(err)
	return p != nil && b.Failed > 0 && slices.Contains(rowFaults, p.Code)
}

func (e *Engine) attemptBatch(ctx context.Context, c *call.Call, b *write.Batch) (none materializer.WriteReceipt, _ error) {
	c.CatchUp = e.policies.CatchUpFor(b.Batch)
	if err := c.CatchUp.Wait(ctx); err != nil {
		return none, err
	}
	if b.Authorize != nil {
		if err := b.Authorize(ctx); err != nil {
			return none, err
		}
	}
	if receipt, err := e.Writer.Replay(ctx, b.Batch, c.Now); receipt.Replayed || err != nil {
		return receipt, err
	}
	receipt, failed := e.sqlSessions.NewBlock(c.Local).WriteBatch(ctx, c, b)
	if failed == nil {
		receipt.Replayed = receipt.Replayed && b.IdempotencyKey != ""
		return receipt, nil
	}
	if receipt, err := e.Writer.Replay(ctx, b.Batch, c.Now); receipt.Replayed { // it has waited for its first attempt
		return receipt, err
	}
	return none, failed
}

// blameRow makes the rejection.Refusal of an error refer to the row of b that has caused it. An error
// that is not the fault of a row gets none, because such rows are diverted.
func blameRow(b *write.Batch, err error) error {
	p := problem.As(err)
	if p == nil || p.Code == kafkastate.SentBefore {
		return err
	}
	inner, refused := errors.AsType[*rejection.Refusal](err)
	switch {
	case isRowFault(b, err):
		refusal := *cmp.Or(inner, &rejection.Refusal{Version: problem.NoVersion})
		if refusal.Mutation = b.Failed - 1; p.Conflict == nil {
			refusal.Table = b.Mutations[refusal.Mutation].Partition.Table
		}
		return p.Because(&refusal)
	case refused:
		return p.Because(nil)
	}
	return err
}

// rowFaults are the errors that depend on the values of a row.
var rowFaults = []problem.Code{
	problem.Raised, problem.DuplicateKey, problem.KeyNotFound, problem.VersionConflict, problem.NotNull, problem.CheckViolation,
	problem.ForeignKey, problem.InvalidValue, problem.OutOfRange,
}
