package materializer

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// A repeated request is checked against the present definitions and privileges before it reaches the
// log, so it may be refused although it was applied. The functions here find that out from the state.

// Remembered is what the state holds of a batch that was applied under an idempotency key.
type Remembered struct {
	WriteReceipt
	Fingerprint uint64
	Timestamp   int64 // microseconds
}

// HasChanges reports whether the batch has changed anything.
func (r *Remembered) HasChanges() bool {
	return r.Large || slices.ContainsFunc(r.Applied, func(a mutation.Applied) bool { return a.Done })
}

// notFinal are the errors that do not tell a client that its write has had no effect.
var notFinal = []problem.Code{
	problem.Timeout, problem.Cancelled, problem.Overloaded, problem.RateLimited, problem.ShuttingDown,
	problem.Internal, problem.Unauthorized,
}

// PrepareRecall reports whether failed is a final refusal. If so, it waits until Recall finds all
// batches that were committed before the request arrived.
func PrepareRecall(ctx context.Context, catchUp *log.CatchUp, failed error) (refused bool, err error) {
	p := problem.As(failed)
	switch {
	case p == nil || slices.Contains(notFinal, p.Code):
		return false, nil
	case p.Code == problem.DiskFull: // the node may be unable to catch up
		return true, nil
	case MayBeBehind(failed): // the earlier request may have meant another table
		catchUp.Limit(func() log.GroupSet { return log.AllGroups })
	default: // the first group has the keys of the requests that have written no rows
		catchUp.Limit(func() log.GroupSet { return log.CatalogGroup })
	}
	return true, catchUp.Wait(ctx)
}

// Recall looks up an idempotency key in all Raft groups at time now. It finds only a batch whose
// reply the key's KeyScope may be given, and that is not older than age.
func (m *Materializer) Recall(key string, now int64, age time.Duration) (Remembered, bool, error) {
	return m.recallExcept(nil, key, now, age)
}

// ReplayElsewhere returns the receipt of an earlier request if its key is remembered in another
// Raft group than that of b's mutations. Apply would not find that key. A transaction that searches
// several tables may find rows in another one when it is repeated.
func (w *Writer) ReplayElsewhere(ctx context.Context, catchUp *log.CatchUp, b *mutation.Batch, now int64) (WriteReceipt, error) {
	if !w.hasGroups() || b.IdempotencyKey == "" || len(b.Mutations) == 0 {
		return WriteReceipt{}, nil
	}
	if err := catchUp.Wait(ctx); err != nil {
		return WriteReceipt{}, err
	}
	anchor, err := w.locking.Anchor(nil, b.Mutations)
	if err != nil { // Write reports it, unless the key is known
		return w.replayExcept(ctx, nil, b, now)
	}
	return w.replayExcept(ctx, w.locking.groupOf(*anchor), b, now)
}

func (w *Writer) replayExcept(ctx context.Context, skip *groupState, b *mutation.Batch, now int64) (WriteReceipt, error) {
	r, found, err := w.locking.recallExcept(skip, b.IdempotencyKey, now, w.IdempotencyLimits().Age)
	if found && r.Fingerprint != b.Fingerprint {
		return WriteReceipt{}, errOtherRequest()
	}
	if err != nil {
		return WriteReceipt{}, err
	}
	return w.awaitApplied(ctx, r.WriteReceipt)
}

// Replay returns the receipt of an earlier request with the idempotency key of b, or the zero value.
func (w *Writer) Replay(ctx context.Context, b *mutation.Batch, now int64) (WriteReceipt, error) {
	if b.IdempotencyKey == "" {
		return WriteReceipt{}, nil
	}
	return w.replayExcept(ctx, nil, b, now)
}

func errOtherRequest() *problem.Error {
	return problem.New(problem.IdempotencyMismatch, "the idempotency key was used before with another request").
		WithHint("use a new key for a new request")
}

// recallExcept is Recall without the group skip, which may be nil.
func (m *Materializer) recallExcept(skip *groupState, key string, now int64, age time.Duration) (Remembered, bool, error) {
	for _, g := range m.groups() {
		if g == skip {
			continue
		}
		r, found, err := g.recall([]byte(key))
		if err != nil {
			return Remembered{}, false, fmt.Errorf("look up an idempotency key: %w", err)
		}
		if !found || now-r.Timestamp > age.Microseconds() {
			continue
		}
		d := codec.Decoder{Src: r.Applied}
		receipt := WriteReceipt{
			Position: log.PositionOf(log.Part{Group: r.Group, Index: r.Index}),
			Outcome:  outcome.Outcome{Replayed: true, Index: r.Index},
		}
		receipt.DecodeReply(&d)
		if d.Bad {
			return Remembered{}, false, fmt.Errorf("remembered reply: %w", row.ErrDamaged)
		}
		return Remembered{WriteReceipt: receipt, Fingerprint: r.Fingerprint, Timestamp: r.Timestamp}, true, nil
	}
	return Remembered{}, false, nil
}

// groupOfKey returns the group that remembers an idempotency key, or else home. A repeated
// statement may find no rows, so that its batch has no mutations.
func (m *Materializer) groupOfKey(key string, home *groupState) *groupState {
	for _, g := range m.groups() {
		if g == home {
			continue
		}
		if _, found, err := g.recall([]byte(key)); found && err == nil {
			return g
		}
	}
	return home
}

// recall looks up an idempotency key outside of apply. A group that is not served has none.
func (m *groupState) recall(key []byte) (r idempotency.Reply, found bool, err error) {
	if m.unserved.Load() {
		return r, false, nil
	}
	s := m.enter()
	defer m.leave(s)
	if s != nil {
		return idempotency.Recall(s.view.snapshot, key)
	}
	if err := m.readableLocked(); err != nil {
		return r, false, err
	}
	return idempotency.Recall(m.backend, key)
}

// ChangedSince reports whether a table was altered, renamed or dropped at or after a time of the log.
func (m *Materializer) ChangedSince(id log.TableID, timestamp int64) bool {
	c := m.Catalog()
	t, definitions := c.TableByID(id), c.TableByID(catalog.SystemTables)
	if t == nil {
		return true
	}
	at, err := definitions.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(t.Namespace), datum.TextOf(t.Name)})
	if err != nil {
		return true
	}
	row, _, err := m.Row(definitions, at.Partition.ID, at.Key)
	return err != nil || row.Timestamp >= timestamp
}

// ErrAlreadyApplied returns the error for a repeated request that is refused now. done says what
// the earlier request has applied.
func ErrAlreadyApplied(done string, refused *problem.Error) *problem.Error {
	p := problem.New(problem.AlreadyApplied, "an earlier request with this idempotency key %s; its answer cannot be repeated: %s", done, refused.Message).
		WithHint("these changes have taken effect: do not send them again with a new key").At(refused.Position)
	p.Statement, p.Object = refused.Statement, refused.Object
	return p
}
