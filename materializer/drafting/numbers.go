package drafting

import (
	"cmp"
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/premise"
)

// Counters hands out the values of sequences. *sequence.Service implements it.
type Counters interface {
	// Take returns the first of n consecutive values, where 1 <= n <= most. See Numbers for caughtUp.
	Take(ctx context.Context, q *catalog.Sequence, most int64, caughtUp bool) (first, n int64, err error)
	// TakeOnPremise returns a value whose order the statement's write must confirm, if that saves a barrier.
	TakeOnPremise(q *catalog.Sequence, premises *premise.Set) (_ int64, ok bool)
	Catalog() *catalog.Catalog
}

// ErrNoNumber is in the chain of an error that says that a sequence is unavailable. The row
// is not at fault, so it must not become a dead letter.
var ErrNoNumber = errors.New("catalog: no value from the sequence")

// Drawn remembers a session's values for currval and lastval. It is not safe for concurrent use.
type Drawn struct {
	Values map[string]int64 // by sequence ID
	Last   string           // the sequence of the latest nextval

	premises *premise.Set // see CollectPremises

	altered map[catalog.Counter]bool // by the session's transactions
}

// CollectPremises begins a write without a barrier. Until done is called, the session can take values whose
// order is confirmed by the writes in the returned context. d may be nil.
func (d *Drawn) CollectPremises(ctx context.Context) (_ context.Context, done func()) {
	if d == nil || d.premises != nil {
		return ctx, func() {}
	}
	ctx, d.premises = premise.Collect(ctx)
	return ctx, func() { d.premises = nil }
}

// NoteAltered records that a transaction has changed the options of a sequence. A new type alone does not
// affect the values.
func (d *Drawn) NoteAltered(old, q *catalog.Sequence) {
	retyped := old.Counter
	if q.Type.Kind != old.Type.Kind && !retyped.Cycle && !d.altered[retyped] {
		retyped.Max = q.Counter.Max
	}
	if q.Counter.ID == retyped.ID && q.Counter != retyped {
		if d.altered == nil {
			d.altered = map[catalog.Counter]bool{}
		}
		d.altered[q.Counter] = true
	}
}

// CheckUsable refuses to move a counter under options that may still be rolled back. d may be nil.
func (d *Drawn) CheckUsable(q *catalog.Sequence, committed *catalog.Catalog) error {
	if d == nil || !d.altered[q.Counter] {
		return nil
	}
	if old := committed.SequenceByID(q.ID); old != nil && old.Counter == q.Counter {
		return nil
	}
	return problem.New(problem.Unsupported, "sequence %s cannot be used until its new options are committed", q.QualifiedName()).
		WithHint("commit first, or add RESTART")
}

// Set records the current value of a sequence.
func (d *Drawn) Set(id string, v int64) {
	if d.Values == nil {
		d.Values = map[string]int64{}
	}
	d.Values[id] = v
}

// Numbers supplies sequence values to one statement or request. It is not safe for concurrent use.
type Numbers struct {
	IDs     *IDs
	Catalog *catalog.Catalog // nil: the latest
	Drawn   *Drawn           // may be nil
	Awaited []string         // the IDs of the counters for whose locks the statement has waited
	// CaughtUp has the Raft groups whose barrier the request has passed. Their counters need no other.
	CaughtUp log.GroupSet

	runs map[string]*numberRun // by sequence ID
}

// numberRun holds values that were taken ahead, so that a bulk write through a follower does not call
// the leader for each row.
type numberRun struct {
	next, left, step int64
	used             int64 // since the last pause
	taken            time.Time
}

// A run is at most 1/runShare of the values used so far, and expires after runLifetime.
const (
	runShare    = 8
	runLifetime = 250 * time.Millisecond
)

// Next returns the next value of the sequence with the given ID.
func (n *Numbers) Next(id string) (datum.Value, error) {
	r := n.runs[id]
	if r == nil || r.used > runShare && time.Since(r.taken) > runLifetime {
		r = new(numberRun)
		if n.runs == nil {
			n.runs = map[string]*numberRun{}
		}
		n.runs[id] = r
	}
	if r.left == 0 {
		if err := n.refill(r, id); err != nil {
			if p := problem.As(err); p != nil && p.Code != problem.SequenceLimit {
				err = p.Because(errors.Join(ErrNoNumber, p.Err))
			}
			return datum.Value{}, err
		}
	}
	v := r.next
	r.next, r.left, r.used = v+r.step, r.left-1, r.used+1
	if n.Drawn != nil {
		n.Drawn.Set(id, v)
		n.Drawn.Last = id
	}
	return datum.IntOf(datum.BigInt, v), nil
}

// Forget discards the values that were taken ahead.
func (n *Numbers) Forget() { clear(n.runs) }

func (n *Numbers) refill(r *numberRun, id string) (err error) {
	counters := n.IDs.Counters
	if counters == nil {
		return problem.New(problem.NotReady, "sequences are not available yet")
	}
	q := cmp.Or(n.Catalog, counters.Catalog()).SequenceByID(id)
	if q == nil {
		return problem.New(problem.Overloaded, "the sequence of a default was created or dropped during the write").WithHint("try again")
	}
	if err := n.Drawn.CheckUsable(q, counters.Catalog()); err != nil {
		return err
	}
	r.next, r.left, err = n.take(q, max(1, r.used/runShare))
	r.step, r.taken = q.Counter.Increment, clock.System{}.Now()
	return err
}

func (n *Numbers) take(q *catalog.Sequence, most int64) (first, count int64, err error) {
	counters, caughtUp := n.IDs.Counters, n.CaughtUp.Has(q.Counter.Group())
	if !caughtUp && n.Drawn != nil && n.Drawn.premises.IsOpen() {
		if v, ok := counters.TakeOnPremise(q, n.Drawn.premises); ok {
			return v, 1, nil
		}
	}
	return counters.Take(context.Background(), q, most, caughtUp)
}
