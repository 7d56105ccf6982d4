package query

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// Settle answers a request of a session that cannot run it, and runs none of its statements. A COMMIT
// that an earlier request with the same idempotency key has applied, on any node, succeeds again.
// Settle returns refusal only if no COMMIT of that request has written anything or ever will.
func (e *Engine) Settle(ctx context.Context, r Request, out Sink, refusal error) (err error) {
	caller, _ := identity.FromContext(ctx)
	pieces, err := parse.Split(r.SQL)
	if err != nil || r.IdempotencyKey == "" || r.Describe {
		return refusal
	}
	r.Namespace = cmp.Or(r.Namespace, catalog.DefaultNamespace)
	c, once := &call.Call{Caller: caller, Now: clock.Micros(e.Clock), CatchUp: e.Log.NewCatchUp()}, e.once(&r, &caller)
	defer func() {
		if r.OnApplied != nil && problem.Is(err, problem.AlreadyApplied) && e.earlier.wasAppliedInFull(ctx, c, pieces, once, true) {
			r.OnApplied()
		}
	}()
	var writable log.GroupSet
	if caller.May(identity.Write | identity.Create | identity.Own) {
		writable = log.AllGroups
	}
	for i, p := range slices.Backward(pieces) {
		if parse.TransactionWord(p) != parse.CommitWord {
			continue
		}
		commit := once.Statement(i + 1)
		receipt, err := e.earlier.settle(ctx, c, commit, writable)
		if err != nil {
			return problem.New(problem.Timeout, "the outcome of the COMMIT is still unknown").WithReason(problem.OutcomeUnknown).WithHint("repeat the request, on any node").Because(err)
		}
		if !receipt.Replayed {
			continue
		}
		if commit.Note(receipt); len(pieces) > 1 || controlOf(p).Chain {
			return materializer.ErrAlreadyApplied(appliedUpTo(pieces, i, commit.Place), problem.As(refusal))
		}
		return result.Table{}.Send(out, Summary{Position: receipt.Position})
	}
	return e.earlier.recall(ctx, c, r.SQL, pieces, once, refusal)
}

// settle is outcome, and also completes a commit that may have ended before its fence.
func (e recaller) settle(ctx context.Context, c *call.Call, once write.Once, groups log.GroupSet) (materializer.WriteReceipt, error) {
	receipt, err := e.outcome(ctx, c, once, groups)
	if slices.ContainsFunc(receipt.Applied, changesCatalog) {
		err = e.Writer.Revoke(ctx, e.Log.AwaitLeases)
	}
	return receipt, err
}

func changesCatalog(a mutation.Applied) bool {
	return a.Done && a.Partition.Table < catalog.FirstUserTable && a.Partition.Table != catalog.SystemCluster
}

// outcome returns the receipt of a commit, or the zero value if it was not applied. The commit may
// still be in flight, so outcome stores its key with another fingerprint in some Raft groups.
func (e recaller) outcome(ctx context.Context, c *call.Call, once write.Once, groups log.GroupSet) (none materializer.WriteReceipt, err error) {
	if err := cmp.Or(c.CatchUp.Wait(ctx), e.Writer.Require(ctx, feature.Transactions, "a transaction with locks")); err != nil {
		return none, err
	}
	if r, found, err := e.writes.Recall(once, c.Now); found || err != nil {
		return r.WriteReceipt, err
	}
	for g := range groups.All() {
		if int(g) > e.Materializer.Catalog().Groups() {
			break
		}
		nothing, err := catalog.LockEpoch(e.Materializer.Catalog(), mutation.Check, g, "")
		if err != nil {
			return none, err
		}
		nothing.Miss = mutation.Skip
		b := once.Batch(c)
		b.Mutations, b.Fingerprint = []mutation.Mutation{nothing}, ^once.Fingerprint
		if _, err = e.Writer.Write(ctx, &b); problem.Is(err, problem.IdempotencyMismatch) { // the key is taken
			b.Fingerprint = once.Fingerprint
			var receipt materializer.WriteReceipt
			if receipt, err = e.Writer.Write(ctx, &b); err == nil {
				return receipt, nil
			}
		}
		if err != nil && !problem.Is(err, problem.IdempotencyMismatch) {
			return none, err
		}
	}
	return none, nil
}
