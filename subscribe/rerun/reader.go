package rerun

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/result"
)

// Subscriber describes the recipient of a Reader's events.
type Subscriber struct {
	ID, SQL string // for the Subscribed event
	Out     *event.Buffer
	Caller  func() (identity.Caller, error) // returns the caller with its current credentials and rights

	From     *log.Position // it has the rows of this position; nil: none
	Snapshot bool          // without From, it wants the initial rows
}

// Reader sends the changes of a result to one subscriber. Only Pin, IsWhole, AppendTables and Recheck
// are safe for concurrent use.
type Reader struct {
	node    *Queries
	request read.LiveQuery
	caller  func() (identity.Caller, error)
	query   *query
	sender  sender
	memory  *admission.MemoryAccount // of the initial rows in sender
	foreign bool                     // the version of sender was computed with other credentials

	job     *job      // nil: none is running
	checked time.Time // when the last job that reports its position was started
	misses  int       // targets that executions have passed since the last one that needed none

	pin    atomic.Pointer[pin]        // a target for which no job was started yet
	basis  atomic.Pointer[read.Basis] // that of sender
	closed atomic.Bool
	wakeup chan struct{}
}

// Open runs a query for the first time, unless its current result is known. The Reader must be closed.
func (qs *Queries) Open(ctx context.Context, request read.LiveQuery, sub Subscriber) (*Reader, error) {
	caller, err := sub.Caller()
	if err != nil {
		return nil, err
	}
	r := &Reader{node: qs, request: request, caller: sub.Caller, query: qs.acquire(&request, &caller), checked: now(), wakeup: make(chan struct{}, 1)}
	first, err := r.query.retry(ctx, demand{request: &r.request, caller: caller, at: qs.options.Log.Position(), opened: r.checked}, false)
	if err != nil {
		r.Close()
		return nil, err
	}
	r.sender = sender{id: sub.ID, sql: sub.SQL, out: sub.Out}
	switch {
	case sub.From == nil && sub.Snapshot:
	case sub.From == nil, first.hasTag(sub.From.Tag()):
		r.sender.rows = first.content
	default:
		if r.sender.rows = r.query.recall(sub.From.Tag(), caller); r.sender.rows == nil {
			r.sender.reset = "the result has changed, and its earlier rows are not known"
		}
	}
	r.sender.moveTo(first, true)
	r.basis.Store(first.basis)
	r.memory = qs.options.Memory.NewAccount(ctx)
	if err := r.memory.Resize(cap(r.sender.pending) * result.ChangeBytes); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

// Names returns the schema and the name of each table and view that the query names.
func (r *Reader) Names() [][2]string { return r.sender.basis.Names() }

// Start returns the position of the first result. It must be called before Advance.
func (r *Reader) Start() log.Position { return r.sender.cursor() }

// Covers reports whether all events up to p have been returned. Otherwise Advance goes on to p.
func (r *Reader) Covers(p log.Position) bool {
	reached := r.sender.reported.Covers(p)
	if !reached && r.job == nil {
		r.checked = time.Time{}
	}
	return reached && len(r.sender.closing) == 0 && r.sender.reset == ""
}

// IsWhole reports whether the materialized views of the query have complete results at p.
func (r *Reader) IsWhole(p log.Position) bool { return r.basis.Load().IsWhole(p) }

// AppendTables appends the tables of the query.
func (r *Reader) AppendTables(ids []log.TableID) []log.TableID {
	return r.basis.Load().AppendTables(ids)
}

// Pin makes the Reader send the result at exactly the current end of the log, if possible.
func (r *Reader) Pin(end log.Position) {
	r.node.snapshots.release(r.pin.Swap(r.node.snapshots.acquire(end)))
	if r.closed.Load() {
		r.node.snapshots.release(r.pin.Swap(nil))
	}
	r.Recheck()
}

// Recheck must be called when the catalog or the caller has changed.
func (r *Reader) Recheck() {
	select {
	case r.wakeup <- struct{}{}:
	default:
	}
}

// Advance waits until there are events. After ctx ends, the next call continues where this one stopped.
func (r *Reader) Advance(ctx context.Context) error {
	for {
		caller, err := r.caller()
		if err != nil {
			return err
		}
		r.follow(&caller)
		allowed := !r.foreign && r.sender.basis.Holds(caller)
		if !allowed {
			r.sender.withdraw()
		} else if r.sender.send() {
			return nil
		}
		r.memory.Close()
		latest, changed := r.query.current()
		if r.job == nil {
			r.startJob(caller, !allowed || latest != r.sender.version || latest.isAffected() || latest.isStale())
		} else if r.pin.Load() != nil {
			r.job.yield(errYielded)
		}
		if err := r.wait(ctx, changed); err != nil {
			return err
		}
	}
}

// follow moves r to the query of a caller whose credentials have changed.
func (r *Reader) follow(caller *identity.Caller) {
	if keyOf(caller) != r.query.key.callerKey {
		r.leave()
		r.query, r.job, r.foreign = r.node.acquire(&r.request, caller), nil, true
	}
}

// maxMisses is the number of missed targets from which DuckDB reads the past.
const maxMisses = 2

// startJob starts a job if there is a target, if the result is outdated, or if Progress is due.
func (r *Reader) startJob(caller identity.Caller, outdated bool) {
	d, p := demand{request: &r.request, caller: caller, at: r.node.options.Log.Position()}, r.pin.Swap(nil)
	if p != nil && r.sender.reported.Covers(p.at) {
		r.node.snapshots.release(p)
		p = nil
	}
	due := now().Sub(r.checked) >= r.node.options.Progress()
	if p != nil {
		d.at, d.moment = p.at, read.Moment{Snapshot: p.snapshot, TimeTravel: p.snapshot != nil && r.misses >= maxMisses}
	} else if !outdated && !due {
		return
	}
	r.job = r.query.start(d, p)
	// Other executions report a position only if rows have changed, because hidden rows can cause them.
	if r.job.reports = p != nil || due; r.job.reports {
		r.checked = now()
	}
}

// wait returns when Advance has something to do.
func (r *Reader) wait(ctx context.Context, changed <-chan struct{}) error {
	var done <-chan struct{}
	var due <-chan time.Time
	if r.job != nil {
		done, changed = r.job.done, nil
	} else {
		due = time.After(r.node.options.Progress() - now().Sub(r.checked))
	}
	select {
	case <-done:
		return r.finishJob()
	case <-changed:
	case <-due:
	case <-r.wakeup:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

func (r *Reader) finishJob() error {
	j, a := r.job, r.job.answer
	r.job = nil
	caller, err := r.caller()
	if err != nil || errors.Is(j.err, errYielded) || keyOf(&caller) != r.query.key.callerKey {
		return err
	}
	if j.err != nil || !a.basis.Holds(caller) {
		return j.err
	}
	if j.pinned && !j.at.Covers(a.position) {
		r.misses++
	} else if j.pinned && !a.ran {
		r.misses = 0
	}
	p := r.pin.Load()
	if p != nil && !p.at.Covers(a.position) { // the set has chosen an earlier position meanwhile
		return nil
	}
	r.sender.moveTo(a, j.reports || p != nil)
	r.basis.Store(a.basis)
	r.foreign = false
	return nil
}

// leave releases the query.
func (r *Reader) leave() {
	if r.job != nil {
		r.job.cancel()
	}
	r.node.release(r.query)
}

// Close must be called once.
func (r *Reader) Close() {
	r.closed.Store(true)
	r.memory.Close()
	r.node.snapshots.release(r.pin.Swap(nil))
	r.leave()
}
