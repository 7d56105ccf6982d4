package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/query/write/connectortx"
	"kalamlog.dev/kalam/service/connector"
)

const copyHint = "run ALTER SUBSCRIPTION ... COPY to copy all tables again"

// follower is one run of a subscription. It outlasts its streams, which start again at the stored position if a
// table fails in the middle of a transaction.
type follower struct {
	*connector.Worker
	*settings
	surveyor *surveyor
	copies   *copier
	job      *job          // may be nil
	poked    chan struct{} // asks the monitor for a look

	position       atomic.Uint64 // the stored one: the followed tables have exactly the commits before it
	last           commit        // before the position that will be stored next
	complete       pglogrepl.LSN // see stored
	historyChecked bool          // once is enough for a run
	caughtUp       bool          // the stream has passed a look
	serial         atomic.Uint64 // see converter.hiddenKey

	tables     tables   // it is replaced as a whole
	left       []*table // the released ones, which a table of their name can take again
	generation uint64   // changes with tables and with the copies
	marked     uint64   // the generation for which the Uses are stored

	newer       map[uint32]recency // the tables that a look may show in an earlier state
	refused     map[uint32]error   // the published tables that have none in Kalam
	faultShapes map[uint32]string  // the shape of each stopped table since then
}

// Run implements connector.Kind.
func (Kind) Run(ctx context.Context, w *connector.Worker) (err error) {
	f := &follower{Worker: w, poked: make(chan struct{}, 1), newer: map[uint32]recency{}, faultShapes: map[uint32]string{}}
	f.serial.Store(uint64(clock.Micros(w.Clock)))
	if f.settings, err = parseSettings(w.Connector); err == nil {
		err = f.run(ctx)
	}
	if ctx.Err() == nil && (connector.IsFinal(err) || !f.caughtUp) {
		f.markStopped(ctx)
	}
	return err
}

func (f *follower) run(ctx context.Context) error {
	from, err := f.connect(ctx, false)
	if err != nil {
		return err
	}
	defer from.close(ctx)
	f.surveyor = &surveyor{source: from, clock: f.Clock}
	at, err := f.load()
	if err != nil {
		return err
	}
	if f.copies, err = f.openCopier(at); err != nil {
		return err
	}
	defer f.copies.close()
	defer func() { f.job.stop() }()
	if err := f.heedStatements(ctx); err != nil {
		return err
	}
	if at.LSN == 0 {
		if err := f.createOwnSlot(ctx); err != nil {
			return err
		}
	}
	for {
		if err := f.recover(ctx, f.follow(ctx)); err != nil {
			return err
		}
	}
}

// recover prepares a new stream after one has ended, unless the cause concerns the whole subscription.
func (f *follower) recover(ctx context.Context, cause error) error {
	failure, ofTable := errors.AsType[*tableError](cause)
	if !ofTable {
		return cause
	}
	if err := f.Resume(ctx); err != nil {
		return err
	}
	if _, err := f.load(); err != nil {
		return err
	}
	return f.transact(ctx, func(x *connectortx.Transaction) error { return f.setAside(x, failure) })
}

// stored is the stored position.
type stored struct {
	LSN   pglogrepl.LSN `json:"lsn"`
	Epoch uint64        `json:"epoch"` // of the definition that has stored it
	Last  commit        `json:"last"`
	// Complete is a position before which Kalam has all that the publications have, whether or not it was sent.
	Complete pglogrepl.LSN `json:"complete,omitempty"`
	Pending  bool          `json:"pending,omitempty"` // tables are being copied, and none is followed
	Spool    string        `json:"spool,omitempty"`   // the ID of the one that has the changes before LSN of the copied tables
}

// load reads the stored state.
func (f *follower) load() (at stored, err error) {
	if err := f.Read(f.PositionItem(), &at); err != nil {
		return at, err
	}
	if at.Epoch < f.Restarts[0] {
		at = stored{}
	} else if at.Epoch < f.Epoch {
		at.Complete = 0
	}
	f.position.Store(uint64(at.LSN))
	f.last, f.complete = at.Last, at.Complete
	all, left, err := loadTables(f.Materializer, f.Connector)
	f.setTables(all)
	f.left = left
	return at, err
}

func (f *follower) setTables(all tables) {
	f.tables = all
	f.generation++
	f.surveyor.known.Store(&all)
}

// put stores a table with the commit of x.
func (f *follower) put(x *connectortx.Transaction, t *table) error {
	f.adopt(t)
	return f.definer(x).save(t)
}

func (f *follower) adopt(t *table) {
	all := maps.Clone(f.tables)
	all[t.OID] = t
	f.setTables(all)
}

func (f *follower) advance(to pglogrepl.LSN) (mutation.Mutation, error) {
	return f.Advance(stored{LSN: to, Epoch: f.Epoch, Last: f.last, Complete: f.complete, Pending: f.tables.arePending(), Spool: f.copies.spoolID()})
}

// transact commits what change does, without moving the position.
func (f *follower) transact(ctx context.Context, change func(*connectortx.Transaction) error) error {
	x, err := f.Engine.BeginFeed(ctx)
	if err != nil {
		return err
	}
	defer x.Close(ctx)
	if err := change(x); err != nil {
		return err
	}
	return f.commitAt(ctx, x, pglogrepl.LSN(f.position.Load()))
}

// commitAt commits a transaction together with a position.
func (f *follower) commitAt(ctx context.Context, x *connectortx.Transaction, at pglogrepl.LSN) error {
	if f.marked != f.generation {
		if err := f.storeUses(ctx, x); err != nil {
			return err
		}
	}
	m, err := f.advance(at)
	if err = cmp.Or(err, f.copies.sync()); err != nil {
		return err
	}
	x.Attach(m)
	if err := x.Commit(ctx); err != nil {
		return f.attribute(err)
	}
	f.position.Store(uint64(at))
	f.marked = f.generation
	return nil
}

// createOwnSlot replaces the slot of the subscription, and stores its position.
func (f *follower) createOwnSlot(ctx context.Context) error {
	f.Enter(connectordef.Copying)
	f.reportf("%s", f.surveyor.slotObstacle())
	if err := f.surveyor.dropSlot(ctx, f.Slot); err != nil {
		return err
	}
	sender, err := f.connect(ctx, true)
	if err != nil {
		return err
	}
	defer sender.close(ctx)
	at, err := sender.createSlot(ctx, f.Slot, pglogrepl.CreateReplicationSlotOptions{SnapshotAction: "NOEXPORT_SNAPSHOT"})
	if err != nil {
		return err
	}
	f.last = commit{LSN: at}
	f.position.Store(uint64(at))
	return f.transact(ctx, func(*connectortx.Transaction) error { return nil })
}

// follow applies changes until an error occurs.
func (f *follower) follow(ctx context.Context) error {
	if _, err := f.surveyor.look(ctx); err != nil {
		return err
	}
	a, err := f.newApplier(ctx)
	if err != nil {
		return err
	}
	defer a.close(ctx)
	f.reportState()
	m := f.startMonitor(ctx, a)
	defer m.stop()
	for {
		if err := a.step(ctx); err != nil {
			return cmp.Or(m.failure(), a.finish(ctx, err))
		}
		g := m.pending.Load()
		if g == nil || !a.hasPassed(g) {
			continue
		}
		m.pending.CompareAndSwap(g, nil)
		if err := a.reconcile(ctx, g.look); err != nil {
			return a.finish(ctx, err)
		}
	}
}

func (f *follower) poke() {
	select {
	case f.poked <- struct{}{}:
	default:
	}
}

func (f *follower) reportf(format string, args ...any) {
	f.Report(func(s *connectordef.Status) { s.Detail = fmt.Sprintf(format, args...) })
}

func (f *follower) definer(x *connectortx.Transaction) *definer {
	return &definer{settings: f.settings, x: x, owner: f.Connector, warnf: func(format string, args ...any) {
		f.Logger.Warn("a table differs from its source", "difference", fmt.Sprintf(format, args...))
	}}
}
