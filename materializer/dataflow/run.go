package dataflow

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/sorter"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/slab"
	"kalamlog.dev/kalam/materializer/storage"
)

// Transaction is a set of source changes whose effects are published together.
type Transaction struct {
	Deltas []delta.Delta // one without a weight stands for a row that has expired, and still counts
	Time   int64         // microseconds
	Index  int64         // for Progress.Index

	// Partial defers the publication until a transaction follows that is not partial.
	Partial bool
	// More tells that the sources do not show one moment yet, as in a backfill. It requires Partial.
	More bool

	// Horizons is empty, or has for each source its Horizon after these changes.
	Horizons []Horizon
}

// Run is one use of a Program: any calls of Submit and Stage, and then one call of Work.
type Run struct {
	*Progress
	Merges bool // pending transactions may be published together

	// Followed tells that a reader keeps the rows that the ttl removes, so it must get their final values.
	Followed bool
	// PausedTTL keeps the ttl from removing published rows.
	PausedTTL bool
	Frontier  *catalog.Frontier // of the generation, or nil

	// ForInput is the part of the budget that pays for the submitted deltas. Work forgoes it once an
	// operator multiplies rows, because it would delay all writers and still not suffice.
	ForInput int64

	Predecessor Predecessor // see Progress.Succeed

	program *Program
	store   *apply.Ordered
	sink    Sink

	turn    int64 // the budget of one turn
	final   bool  // the current operator gets no further input in this transaction
	lapsing bool  // the ttl emits a retraction
	sorters []*[2]sorter.Sorter
	sorting sorter.Host

	budget int64 // remaining units of work
	queues queues
	staged map[string]*stagedKey
	meter  meter.Budget
	row    datum.Values // that meter reads

	values  slab.Of[datum.Value]
	bytes   slab.Of[byte]
	scratch struct { // for what is used only briefly
		key, group, entry []byte
		pair              []datum.Value
	}

	partners map[string][]storage.Entry // caches all stored rows of one input of a join, by key prefix
	timers   map[string]bool            // the shared timers that are known to exist
	pending  map[*operator]*pending
	tables   []*tableInput // by the number of their source
}

// Begin starts a Run, which updates progress and store.
func (p *Program) Begin(progress *Progress, store *apply.Ordered, sink Sink) *Run {
	if len(progress.slots) == 0 {
		progress.slots, progress.extended = make([]slot, len(p.operators)+1), p.Version > flowplan.FirstVersion
	}
	r, ok := releasedRuns.Get().(*Run)
	if !ok {
		r = new(Run)
	}
	*r = Run{
		Progress: progress, program: p, store: store, sink: sink, staged: map[string]*stagedKey{},
		queues:  queues{all: zeroed(r.queues.all, len(progress.slots)), slots: progress.slots, store: store, backlog: &progress.Backlog, budget: &r.budget},
		sorters: zeroed(r.sorters, len(progress.slots)),
		sorting: sorter.Host{Store: store, Budget: &r.budget, Rows: &progress.Staged, Chunks: &progress.chunks},
		values:  slab.Of[datum.Value]{Pool: &valueChunks},
	}
	return r
}

// releasedRuns holds Runs for reuse, because each write starts one for each of its views.
var releasedRuns sync.Pool

// Release may follow Work. It lets other Runs reuse r, and the values that the Sink has received.
func (r *Run) Release() {
	r.values.Release()
	*r = Run{queues: queues{all: zeroed(r.queues.all, len(r.queues.all))}, sorters: zeroed(r.sorters, len(r.sorters))}
	releasedRuns.Put(r)
}

// zeroed is like make([]T, n), but reuses the array of list.
func zeroed[T any](list []T, n int) []T { return append(list[:0], make([]T, n)...) }

// Submit appends a transaction to the inbox. It retains the deltas until Work returns.
func (r *Run) Submit(t Transaction) {
	if r.awaitsState() {
		t.Deltas = nil
	}
	if r.Received == r.Published {
		r.Index, r.Since = t.Index, t.Time
	}
	r.Received++
	if !t.Partial {
		r.lastWhole = r.Received
	}
	q := &r.queues.all[inbox]
	q.back = append(q.back, t.header(r.extended))
	if r.extended && r.Received == r.started+1 && r.remaining == 0 { // the inbox was empty, so no copy is needed
		q.front, q.back = q.back, slices.Clip(t.Deltas)
	} else {
		q.back = append(q.back, t.Deltas...)
	}
	r.Announce(t.Deltas)
}

// header returns the delta that precedes those of t in the inbox. extended is Progress.Extended.
func (t *Transaction) header(extended bool) delta.Delta {
	values := []datum.Value{datum.IntOf(datum.BigInt, t.Time), datum.IntOf(datum.BigInt, t.Index), datum.BoolOf(t.Partial)}
	if extended && t.More || len(t.Horizons) > 0 {
		values = append(values, datum.BoolOf(t.More))
	}
	for _, h := range t.Horizons {
		values = append(values, datum.IntOf(datum.BigInt, int64(h)))
	}
	return delta.Delta{Weight: int64(len(t.Deltas)), Values: values}
}

// ErrFailed reports a bug in an operator. The store and the Progress are no longer usable.
var ErrFailed = errors.New("an operator has failed")

// Work processes transactions until the inbox is empty or the budget is spent. A result with up to
// atomic changed rows is published at once, even if that exceeds the budget. Any error other than
// ErrFailed is one of the store.
func (r *Run) Work(budget, atomic int64) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			if err, _ = cause.(error); !errors.Is(err, delta.ErrDamaged) {
				err = fmt.Errorf("%w: %v", ErrFailed, cause)
			}
		}
		err = cmp.Or(r.store.Err(), r.Predecessor.readError(), err)
	}()
	r.turn = min(max(budget/max(1, r.program.turns), min(budget, minTurn)), maxTurn)
	r.program.ttl.resume(r)
	for r.budget = budget; r.budget > 0 && r.Busy(); {
		if r.extended {
			r.proceed(atomic)
			r.limitFanOut(budget)
		} else {
			r.proceedVersion1(atomic)
		}
	}
	r.savePending()
	r.saveDifferences()
	r.queues.save()
	r.saveStaged()
	r.saveSorters()
	r.expire(budget)
	r.program.ttl.suspend(r)
	return nil
}

// proceedVersion1 completes each phase and each operator before it starts the next.
func (r *Run) proceedVersion1(atomic int64) {
	switch r.phase {
	case idle:
		r.start()
	case reading:
		r.read()
	case computing:
		if r.compute() {
			r.conclude(atomic)
		}
	case sweeping:
		r.sweep()
	case publishing:
		r.publishStored()
	}
}

// start takes the header of the next transaction from the inbox.
func (r *Run) start() {
	h := r.queues.peek(inbox)
	delta.Intact(h != nil)
	r.queues.pop(inbox)
	r.Now, r.remaining = max(r.Now, h.Values[0].Int()), h.Weight
	r.partial, r.more = oneIf(h.Values[2].Bool()), oneIf(len(h.Values) > 3 && h.Values[3].Bool())
	r.program.eventClock(r.Progress).setHorizons(h.Values[min(4, len(h.Values)):])
	if r.started++; r.started == 1 && !r.awaitsState() {
		r.emitEmptyGroups()
	}
	r.phase = reading
}

func (r *Run) read() {
	for ; r.remaining > 0 && r.budget > 0; r.remaining-- {
		d := *r.queues.peek(inbox)
		r.queues.pop(inbox)
		source := r.program.sources[d.Port]
		d.ID = shorten(d.ID)
		switch {
		case d.Weight == 0:
			*r.expired(source)++
		case d.Error != "":
			r.reject(source, &d, errors.New(d.Error))
		default:
			r.emit(source, d)
		}
	}
	if r.remaining == 0 {
		r.phase = computing
	}
}

// compute drains the operators in order, and reports whether all have finished.
func (r *Run) compute() bool {
	for _, op := range r.program.operators {
		if op.drain != nil && !op.drain(r) {
			return false
		}
	}
	return true
}

// emit passes an output of op to its consumer, now or when op has finished.
func (r *Run) emit(op *operator, d delta.Delta) {
	r.queues.all[op.number].excess++
	if h := r.program.heir; h != nil && !h.mask(r, op, &d) {
		return
	}
	if !r.holds(op) {
		r.forward(op, d)
		return
	}
	r.budget -= d.Units()
	held, _ := r.sortersOf(op.number)
	held.Add(delta.Sorted{Key: d.ID, Values: d.Values, Weight: d.Weight})
}

func (r *Run) forward(op *operator, d delta.Delta) {
	switch d.Port = op.port; {
	case op.parent == nil:
		r.budget -= d.Units()
		r.output(op, d)
	case op.parent.push != nil:
		op.parent.push(r, d)
	default:
		r.budget -= d.Units()
		r.queues.push(op.parent.number, d)
		if op.setTimer != nil {
			op.setTimer(r, d)
		}
	}
}

// stepsPerUnit is the cost of expressions that counts as one unit of work.
const stepsPerUnit = 2048

// rowAllowance is the budget of one expression for one row. Each row gets all of it, so that a
// retraction fails exactly if the insertion did.
var rowAllowance = meter.Allowance{Steps: 1 << 22, MaxSteps: 1 << 28, Bytes: 4 << 20}

func (r *Run) eval(p *expr.Program, values []datum.Value) (datum.Value, error) {
	r.meter.Reset(rowAllowance)
	r.row = values
	v, err := p.Eval(r.meter.Over(&r.row))
	r.budget -= r.meter.Worked() / stepsPerUnit
	return v, err
}

// Constant evaluates an expression without columns within the limits for a row.
func Constant(p *expr.Program) (datum.Value, error) { return new(Run).eval(p, nil) }

// get reads from the store, and charges for it.
func (r *Run) get(key []byte) []byte {
	value := r.store.Get(key)
	r.budget -= 1 + int64(len(value))/delta.BytesPerUnit
	return value
}

// scan reads up to limit entries from the store, and charges for them.
func (r *Run) scan(from, to []byte, limit int) []storage.Entry {
	return r.charge(r.store.Scan(from, to, limit))
}

func (r *Run) charge(found []storage.Entry) []storage.Entry {
	r.budget--
	for _, e := range found {
		r.budget -= 1 + int64(len(e.Value))/delta.BytesPerUnit
	}
	return found
}

// pageSize returns the limit for one scan of a resumable loop.
func (r *Run) pageSize() int { return int(max(1, min(r.budget, 64))) }

// set writes an entry of operator state, or deletes it if value is nil.
func (r *Run) set(key []byte, existed bool, value []byte) {
	if !existed && value == nil {
		return
	}
	added := oneIf(value != nil) - oneIf(existed)
	label, _ := binary.Uvarint(key[1:])
	r.State += added
	r.slots[r.program.labeled[label].number].state += added
	r.budget--
	r.store.Set(key, value)
}

// track inserts an entry of operator state for a positive weight, and deletes it otherwise.
func (r *Run) track(key []byte, weight int64, value []byte) {
	if weight < 0 {
		value = nil
	}
	r.set(key, weight < 0, value)
}

// successor returns the key that immediately follows key.
func successor(key []byte) []byte { return append(slices.Clip(key), 0) }

// The large arrays that Runs pass on to each other.
var deltaArrays, valueChunks sync.Pool

// readValues allocates less often than delta.ReadValues.
func (r *Run) readValues(d *codec.Decoder) []datum.Value {
	return delta.FillValues(r.values.Make(d.Count(1)), d)
}

// sortersOf returns the two sorters of a slot.
func (r *Run) sortersOf(number int) (first, second *sorter.Sorter) {
	pair := r.sorters[number]
	if pair == nil {
		spills := &r.slots[number].spills
		pair = &[2]sorter.Sorter{sorter.New(&r.sorting, &spills[0]), sorter.New(&r.sorting, &spills[1])}
		r.sorters[number] = pair
	}
	return &pair[0], &pair[1]
}

// saveSorters stores the rows that are still in memory.
func (r *Run) saveSorters() {
	for _, pair := range r.sorters {
		for i := 0; pair != nil && i < len(pair); i++ {
			pair[i].Close()
		}
	}
}

// deltaOf decodes a row that leaves a sorter.
func (r *Run) deltaOf(row *delta.Sorted) delta.Delta {
	if row.Values == nil && row.Raw != nil {
		in := codec.Decoder{Src: row.Raw}
		row.Values = r.readValues(&in)
		delta.Intact(!in.Bad)
	}
	return delta.Delta{ID: row.Key, Values: row.Values, Weight: row.Weight}
}
