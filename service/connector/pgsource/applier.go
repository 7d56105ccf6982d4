package pgsource

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/connectortx"
)

// A transaction beyond one of these limits needs a connectortx.Transaction. They also bound a series of batches.
const (
	maxBatchRows  = 20_000
	maxBatchBytes = 4 << 20
)

// idleInterval is the least time between two writes of a position without changes.
const idleInterval = 250 * time.Millisecond

// applier applies the transactions of a stream. Each becomes one commit, so that queues and consumers see
// every state. An ordinary one is a batch, and many of them share an entry of the log.
type applier struct {
	*follower
	stream    *stream
	senders   map[uint32]*sender
	announced tables // the definitions of the current transaction that have yet to be applied

	unannounced bool // a message was ignored, and no look has been compared since
	reconciled  reconciled
	checked     atomic.Pointer[look] // the last one whose differences have been followed

	reached       pglogrepl.LSN // all commits before it have been read
	applied       atomic.Uint64 // the same for those that are applied; it passes the stored position while the tables are idle
	inTransaction bool
	begun         *pglogrepl.BeginMessage
	described     uint32    // the relation of the last message, if that has described one
	keptAlive     time.Time // of the last keepalive, by the clock of the source
	stored        time.Time // when a position without changes was last written

	x        *connectortx.Transaction // nil while the transaction fits into a batch
	pending  []mutation.Mutation
	bytes    int             // of pending
	changes  int             // that the transaction has applied
	received uint64          // of the transaction, whether or not it has applied them
	touched  map[uint32]bool // the tables whose rows it has changed

	series                  []*mutation.Batch // whole transactions that have yet to be written
	seriesEnd               pglogrepl.LSN
	seriesRows, seriesBytes int
}

func (f *follower) newApplier(ctx context.Context) (_ *applier, err error) {
	if err := f.checkSlot(ctx); err != nil {
		return nil, err
	}
	a := &applier{follower: f, senders: map[uint32]*sender{}, announced: tables{}, touched: map[uint32]bool{}, reached: pglogrepl.LSN(f.position.Load())}
	a.applied.Store(f.position.Load())
	a.stream, err = f.openStream(ctx, f.Slot, &f.position)
	return a, err
}

func (a *applier) close(ctx context.Context) {
	a.stream.close()
	a.x.Close(ctx)
}

// finish writes the whole transactions before an error, so that a copy or a stop begins after them.
func (a *applier) finish(ctx context.Context, cause error) error {
	a.x.Close(ctx)
	if err := a.writeSeries(ctx); err != nil {
		return err
	}
	return cause
}

// step processes one message.
func (a *applier) step(ctx context.Context) error {
	if len(a.stream.messages) == 0 || a.seriesRows > maxBatchRows || a.seriesBytes > maxBatchBytes {
		if err := a.writeSeries(ctx); err != nil {
			return err
		}
	}
	received, err := a.stream.next()
	if err != nil {
		return err
	}
	switch m := received.Message.(type) {
	case nil:
		a.keptAlive = received.at
		return a.keepalive(received.sent)
	case *pglogrepl.BeginMessage:
		a.inTransaction, a.begun, a.received = true, m, 0
	case *pglogrepl.LogicalDecodingMessage:
		return a.announce(ctx, m)
	case *pglogrepl.RelationMessage:
		a.senders[m.RelationID], a.described = &sender{RelationMessage: m}, m.RelationID
	case *pglogrepl.InsertMessage:
		return a.change(ctx, m.RelationID, newChange(nil, m.Tuple, false, 0))
	case *pglogrepl.UpdateMessage:
		return a.change(ctx, m.RelationID, newChange(m.OldTuple, m.NewTuple, true, m.OldTupleType))
	case *pglogrepl.DeleteMessage:
		return a.change(ctx, m.RelationID, newChange(m.OldTuple, nil, false, m.OldTupleType))
	case *pglogrepl.TruncateMessage:
		return a.truncate(ctx, m.RelationIDs)
	case *pglogrepl.CommitMessage:
		for _, t := range a.announced.sorted() {
			if err := a.applyAnnounced(ctx, t.OID); err != nil {
				return err
			}
		}
		a.inTransaction, a.reached, a.described = false, m.TransactionEndLSN, 0
		return a.commit(ctx)
	}
	return nil
}

// keepalive moves the position past WAL without published changes, which the source can then remove. It
// is stored before it is confirmed, so that a slot beyond the stored position always means a loss.
func (a *applier) keepalive(sent pglogrepl.LSN) error {
	if a.inTransaction {
		return nil
	}
	a.reached = max(a.reached, sent)
	if len(a.series) > 0 { // a busy source sends one after most commits
		return nil
	}
	a.applied.Store(uint64(a.reached))
	if uint64(a.reached) == a.position.Load() || !clock.Elapsed(a.stored, a.Clock.Now(), idleInterval) {
		return nil
	}
	a.stored = a.Clock.Now()
	return a.addBatch()
}

// add adds a mutation to the transaction.
func (a *applier) add(ctx context.Context, m mutation.Mutation) error {
	a.pending, a.bytes = append(a.pending, m), a.bytes+m.Size()
	if len(a.pending) < maxBatchRows && a.bytes < maxBatchBytes {
		return nil
	}
	return a.evaluate(ctx)
}

// evaluate moves the transaction into a.x, where statements see its changes.
func (a *applier) evaluate(ctx context.Context) (err error) {
	if a.x == nil {
		if err = a.writeSeries(ctx); err == nil {
			a.x, err = a.Engine.BeginFeed(ctx)
		}
	}
	if err != nil || len(a.pending) == 0 {
		return err
	}
	err = a.x.Replicate(ctx, func(emit func(mutation.Mutation) error) (err error) {
		for i := 0; err == nil && i < len(a.pending); i++ {
			err = emit(a.pending[i])
		}
		return err
	})
	a.pending, a.bytes = nil, 0
	return a.attributeTouched(err)
}

// catalog returns the definitions as the transaction has left them.
func (a *applier) catalog() *catalog.Catalog {
	if a.x != nil {
		return a.x.Catalog()
	}
	return a.Materializer.Catalog()
}

func (a *applier) commit(ctx context.Context) error {
	switch {
	case a.x == nil && len(a.pending) == 0: // a keepalive will follow
		clear(a.touched)
		return nil
	case a.x == nil:
		clear(a.touched)
		return a.addBatch()
	}
	changed := a.marked != a.generation
	err := a.evaluate(ctx)
	if err == nil {
		err = a.commitAt(ctx, a.x, a.reached)
	}
	if err != nil {
		return err
	}
	a.Count(a.changes)
	if changed {
		a.reportState()
	}
	clear(a.touched)
	a.applied.Store(uint64(a.reached))
	a.x.Close(ctx)
	a.x, a.changes = nil, 0
	return nil
}

// addBatch adds the pending mutations to the series, with the position that was reached.
func (a *applier) addBatch() error {
	m, err := a.advance(a.reached)
	if err != nil {
		return err
	}
	c, all := a.Materializer.Catalog(), slices.Insert(a.pending, 0, m)
	if i := slices.IndexFunc(all[1:], func(m mutation.Mutation) bool { return hasKeys(c, m.Partition.Table) }); i >= 0 {
		all = append(all, write.ReplicaEnd.Mutation(all[1+i].Partition.Table))
	}
	a.series, a.seriesEnd = append(a.series, &mutation.Batch{Caller: "root", Mutations: all}), a.reached
	a.seriesRows, a.seriesBytes = a.seriesRows+a.changes, a.seriesBytes+a.bytes
	a.pending, a.bytes, a.changes = nil, 0, 0
	return nil
}

func hasKeys(c *catalog.Catalog, id log.TableID) bool {
	t := c.TableByID(id)
	return t != nil && (len(t.Keys) > 0 || c.HasForeignKeys(id))
}

func (a *applier) writeSeries(ctx context.Context) error {
	if len(a.series) == 0 {
		return nil
	}
	series, rows := a.series, a.seriesRows
	a.series, a.seriesRows, a.seriesBytes = nil, 0, 0
	if err := a.copies.sync(); err != nil {
		return err
	}
	if err := a.Writer.WriteSeries(ctx, series); err != nil {
		return a.attributeTouched(err)
	}
	a.position.Store(uint64(a.seriesEnd))
	a.applied.Store(uint64(a.seriesEnd))
	a.Count(rows)
	return nil
}

// attributeTouched is attribute for an error that has ended the current transaction, which absorb must not continue.
func (a *applier) attributeTouched(err error) error {
	err = a.attribute(err)
	if e, ok := errors.AsType[*tableError](err); ok {
		a.touched[e.oid] = true
	}
	return err
}
