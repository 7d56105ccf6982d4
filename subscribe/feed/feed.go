package feed

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// feed reads the changes of one table once, for all subscribers that keep up. It evaluates each
// query that a change may affect once, and publishes the events to all subscribers of that query. A
// feed starts with its first subscriber and ends with its last. It never waits for a subscriber;
// see Receiver.
type feed struct {
	hub   *Hub
	table *catalog.Table // definition when the feed started
	group log.GroupID

	changes    *changelog.Reader // set when the feed starts, then used only by run
	cancel     context.CancelFunc
	ends       []log.Offset // end of the evaluated changes, per partition
	cursor     log.Position // after the change being evaluated; zero: not computed yet
	spareBatch *event.Batch // for the next query that has events
	budget     compiled.FeedBudget

	due []Subscriber // subscribers with events published since the last dispatch

	progress progressRound // belongs to run

	mu struct {
		sync.Mutex
		ended        bool          // no further subscriber can attach
		evaluated    log.Part      // changes up to here have been evaluated
		published    log.Position  // events up to here have been published
		indexes      []*queryIndex // one for each schema version in use
		receivers    int           // number of attached subscribers
		pending      []*broadcast  // broadcasts with events not yet published
		pendingBytes int           // size of those events
		change       uint64        // number of the change being evaluated
		found        []*broadcast  // reused by evaluate
		ends         []log.Offset  // end of the published changes, per partition
	}
}

// attach adds a subscriber of q. It returns the subscriber's receiver and the position after which
// the receiver gets events, or nil if the feed has ended.
func (f *feed) attach(q *compiled.Query, owner Subscriber, alarm func()) (*Receiver, log.Position, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.ended {
		return nil, log.Position{}, nil
	}
	if f.changes == nil {
		if err := f.startLocked(); err != nil {
			f.endLocked()
			f.hub.open.Done()
			return nil, log.Position{}, err
		}
	}
	ix := f.indexOfLocked(q.Table)
	bc := ix.broadcasts[q]
	if bc == nil {
		bc = newBroadcast(q)
		ix.add(bc)
	}
	rc := &Receiver{feed: f, broadcast: bc, owner: owner, alarm: alarm}
	rc.last.Store(bc.last)
	bc.add(rc)
	bc.known = log.Position{} // the new receiver may be at an earlier position
	f.mu.receivers++
	f.hub.options.Attached.Inc()
	return rc, log.PositionOf(f.mu.evaluated), nil
}

// startLocked starts reading at the end of the log.
func (f *feed) startLocked() error {
	l := f.hub.options.Log
	from := log.PositionOf(l.Position().Part(f.group))
	changes, err := l.LoggedChanges(f.table, from)
	if err != nil {
		return fmt.Errorf("tail %s: %w", f.table.QualifiedName(), err)
	}
	if f.ends, err = l.EndsAt(f.table.ID, f.table.Partitions, from); err != nil {
		changes.Close()
		return err
	}
	f.mu.ends = slices.Clone(f.ends)
	changes.ReadWhole(f.hub.options.Materializer)
	f.changes = changes
	f.mu.evaluated, f.mu.published = from.Part(f.group), from
	ctx, cancel := context.WithCancel(context.Background())
	f.cancel = cancel
	go f.run(ctx)
	return nil
}

// run reads the table's changes until the last subscriber has left. If it fails, all subscribers
// are detached. Each of them then reads the log itself and encounters the failure there.
func (f *feed) run(ctx context.Context) {
	defer f.hub.open.Done()
	defer f.changes.Close()
	for {
		tick, cancel := context.WithTimeout(ctx, f.progress.wait(f.hub.options.Progress()))
		err := f.read(tick)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case event.IsEndOf(tick, err):
			f.emitProgress()
			f.dispatch()
		default:
			if problem.As(err) == nil { // else the table was dropped, or the log has ended
				f.hub.options.Logger.Error("the feed of a table's live queries ended", "table", f.table.QualifiedName(), "err", err)
			}
			f.end()
			return
		}
	}
}

// read evaluates changes and publishes events until ctx is done.
func (f *feed) read(ctx context.Context) error {
	defer f.dispatch()
	for ctx.Err() == nil {
		if err := f.changes.Fill(ctx, changelog.ReadBytes); err != nil {
			return err
		}
		for len(f.changes.Pending) > 0 {
			if err := f.evaluate(f.changes.Take()); err != nil {
				return err
			}
			f.dispatch()
			f.hub.detachSlowest()
		}
		f.mu.Lock()
		f.publishLocked(f.changes.Position())
		f.mu.Unlock()
		f.dispatch()
		f.hub.detachSlowest()
	}
	return context.Cause(ctx)
}

// evaluate adds the events of one change to the queries that it affects.
func (f *feed) evaluate(r log.Record) error {
	c, err := row.DecodeChange(r)
	if err != nil {
		return fmt.Errorf("decode change %d of partition %d: %w", r.Offset, r.Partition.ID, err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.recompileLocked(max(c.Schema, c.OldSchema)); err != nil {
		return err
	}
	f.mu.change++
	f.cursor = log.Position{}
	f.budget.Reset()
	for _, ix := range f.mu.indexes {
		rows, err := compiled.Decode(ix.table, c)
		if err != nil {
			return err
		}
		f.mu.found = ix.find(f.mu.found[:0], rows)
		for _, bc := range f.mu.found {
			// find may have returned it twice
			if bc.change != f.mu.change {
				bc.change = f.mu.change
				f.emitLocked(bc, rows)
			}
		}
	}
	f.mu.evaluated, f.ends[r.Partition.ID] = f.changes.Part(), r.Offset+1
	if f.mu.pendingBytes > f.hub.options.TotalBytes/16 {
		f.publishLocked(log.PositionOf(f.mu.evaluated))
	}
	return nil
}

// emitLocked adds the event of c to bc. If the query fails on c, its subscribers are detached. Each
// of them encounters the failure when it reads c from the log, unless it resumes after c.
func (f *feed) emitLocked(bc *broadcast, c *compiled.Change) {
	b := bc.pending
	if b == nil {
		if f.spareBatch == nil {
			f.spareBatch = f.hub.options.Batches.Get()
		}
		b = f.spareBatch
	}
	before := b.Size()
	if err := f.budget.Emit(bc.query, b, c, f.changeCursor); err != nil {
		f.detachAllLocked(bc)
		return
	}
	if b.Size() == before {
		return
	}
	f.mu.pendingBytes += b.Size() - before
	if bc.pending == nil {
		bc.pending, f.spareBatch = b, nil
		f.mu.pending = append(f.mu.pending, bc)
	}
}

// changeCursor returns the position after the change being evaluated. All queries share one copy of
// it.
func (f *feed) changeCursor() log.Position {
	if f.cursor.IsZero() {
		f.cursor = f.changes.Cursor()
	}
	return f.cursor
}

// publishLocked publishes the pending events of all broadcasts. Everything up to the position `to`
// has been evaluated.
func (f *feed) publishLocked(to log.Position) {
	for _, bc := range f.mu.pending {
		if bc.pending == nil {
			continue // its receivers were detached
		}
		d := bc.pending.Share(len(bc.receivers), f.hub.options.Events)
		f.hub.options.Batches.Put(bc.pending)
		bc.pending, bc.idle, bc.known = nil, false, d.Events[len(d.Events)-1].Cursor
		f.sendLocked(bc, d, d.Memory())
		bc.alarm()
	}
	clear(f.mu.pending)
	f.mu.pending, f.mu.pendingBytes = f.mu.pending[:0], 0
	f.mu.published, f.mu.evaluated = to, to.Part(f.group)
	copy(f.mu.ends, f.ends)
}

// sendLocked detaches the receivers of bc that are too far behind, and publishes d to the others.
func (f *feed) sendLocked(bc *broadcast, d *event.Delivery, size int) {
	if bc.published >= bc.reviewAt {
		f.detachSlowLocked(bc)
	}
	if len(bc.receivers) > 0 {
		bc.publish(&Message{Delivery: d, size: int64(size + messageOverhead), Start: f.mu.published, backlog: &f.hub.backlog})
	}
	for _, rc := range bc.receivers {
		if rc.owner != nil {
			f.due = append(f.due, rc.owner)
		}
	}
}

// messageOverhead is the approximate size of a message in bytes, excluding its delivery.
const messageOverhead = 256

// detachSlowLocked detaches the receivers of bc that have nearly BufferBytes pending. It schedules
// the next check for when another receiver could reach that amount.
func (f *feed) detachSlowLocked(bc *broadcast) {
	budget := int64(f.hub.options.BufferBytes)
	enough, most := budget-budget/8, int64(0)
	// Iterate backward: a removed receiver is replaced by the last one, which has then already been
	// checked.
	for _, rc := range slices.Backward(bc.receivers) {
		if w := rc.waiting(); w <= enough {
			most = max(most, w)
		} else if rc.detachLocked(f.mu.published, false) {
			f.removeReceiverLocked(rc)
		}
	}
	bc.reviewAt = bc.published + max(budget/8, enough-most)
}

// detachAllLocked detaches all receivers of bc and wakes those that are waiting for events.
func (f *feed) detachAllLocked(bc *broadcast) {
	bc.alarm()
	for len(bc.receivers) > 0 {
		rc := bc.receivers[len(bc.receivers)-1]
		rc.detachLocked(f.mu.published, true)
		if rc.owner != nil {
			rc.owner.Signal()
		}
		f.removeReceiverLocked(rc)
	}
}

func (f *feed) eachReceiver(visit func(*Receiver)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, ix := range f.mu.indexes {
		for _, bc := range ix.broadcasts {
			for _, rc := range bc.receivers {
				visit(rc)
			}
		}
	}
}

// removeReceiverLocked removes a detached receiver. It also removes the broadcast, and ends the
// feed, if this was their last receiver.
func (f *feed) removeReceiverLocked(rc *Receiver) {
	bc := rc.broadcast
	bc.remove(rc)
	f.mu.receivers--
	f.hub.options.Attached.Dec()
	if len(bc.receivers) == 0 {
		f.removeBroadcastLocked(bc)
	}
	if f.mu.receivers == 0 {
		f.endLocked()
	}
}

func (f *feed) removeBroadcastLocked(bc *broadcast) {
	f.hub.options.Batches.Put(bc.pending)
	bc.pending = nil
	bc.index.remove(bc)
	f.removeEmptyIndexesLocked()
}

// removeEmptyIndexesLocked removes the indexes of schema versions that no query uses.
func (f *feed) removeEmptyIndexesLocked() {
	empty := func(ix *queryIndex) bool { return len(ix.broadcasts) == 0 }
	if slices.ContainsFunc(f.mu.indexes, empty) {
		// a caller may be iterating over the old slice
		f.mu.indexes = slices.DeleteFunc(slices.Clone(f.mu.indexes), empty)
	}
}

// recompileLocked recompiles all queries whose schema version is older than version.
func (f *feed) recompileLocked(version uint32) error {
	for _, old := range f.mu.indexes {
		if old.table.Schema().Version >= version {
			continue
		}
		t := f.hub.options.Materializer.Catalog().TableByID(f.table.ID)
		if t == nil {
			return event.TableDropped(f.table.QualifiedName())
		}
		if t.Schema().Version == old.table.Schema().Version {
			return fmt.Errorf("a change has schema version %d of %s, which is at %d", version, f.table.QualifiedName(), t.Schema().Version)
		}
		for _, bc := range old.broadcasts {
			f.moveLocked(bc, f.indexOfLocked(t)) // a query that fails removes that index while it is empty
		}
		f.removeEmptyIndexesLocked()
	}
	return nil
}

// moveLocked moves bc to the index of a newer schema version. If its query does not compile for
// that version, or already has a broadcast there, the subscribers are detached.
func (f *feed) moveLocked(bc *broadcast, to *queryIndex) {
	q, err := bc.query.Recompile(to.table)
	if err != nil || to.broadcasts[q] != nil {
		f.detachAllLocked(bc)
		return
	}
	delete(bc.index.broadcasts, bc.query) // the whole old index is removed
	bc.query = q
	to.add(bc)
}

// end detaches all subscribers and ends the feed.
func (f *feed) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for len(f.mu.indexes) > 0 {
		for _, bc := range f.mu.indexes[0].broadcasts {
			f.detachAllLocked(bc)
		}
	}
	f.endLocked()
}

// endLocked ends the feed. Later subscribers get a new one.
func (f *feed) endLocked() {
	if f.mu.ended {
		return
	}
	f.mu.ended = true
	if f.cancel != nil {
		f.cancel()
	}
	f.hub.removeFeed(f)
}

// indexOfLocked returns the index for t's schema version, creating it if necessary.
func (f *feed) indexOfLocked(t *catalog.Table) *queryIndex {
	for _, ix := range f.mu.indexes {
		if ix.table.Schema().Version == t.Schema().Version {
			return ix
		}
	}
	ix := &queryIndex{table: t, broadcasts: make(map[*compiled.Query]*broadcast)}
	f.mu.indexes = append(f.mu.indexes, ix)
	return ix
}

const (
	// subscribersPerWorker is the minimum number of subscribers that one goroutine of a feed serves
	// before the feed starts another.
	subscribersPerWorker = 128
	// wakeBatchSize is the number of goroutines that a feed wakes before it yields the processor.
	// Without yielding, the next writer would be scheduled after all subscribers.
	wakeBatchSize = 16
)

// dispatch delivers the published events to the subscribers that are waiting for them. It uses at
// most half of the processors. The feed resumes reading only after dispatch returns, so changes
// that are written in the meantime are sent together.
func (f *feed) dispatch() {
	if len(f.due) == 0 {
		return
	}
	share := max(subscribersPerWorker, len(f.due)/max(1, runtime.GOMAXPROCS(0)/2)+1)
	first, others := f.due[:min(share, len(f.due))], f.due[min(share, len(f.due)):]
	var workers sync.WaitGroup
	for part := range slices.Chunk(others, share) {
		workers.Go(func() { dispatchAll(part) })
	}
	dispatchAll(first)
	workers.Wait()
	clear(f.due)
	f.due = f.due[:0]
}

func dispatchAll(due []Subscriber) {
	woken := 0
	for _, s := range due {
		if s.Dispatch() {
			woken++
		}
		if woken == wakeBatchSize {
			runtime.Gosched()
			woken = 0
		}
	}
}
