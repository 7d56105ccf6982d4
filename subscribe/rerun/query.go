package rerun

import (
	"cmp"
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/watch"
)

// query is shared by the subscribers with one queryKey.
type query struct {
	node  *Queries
	key   queryKey
	crowd *crowd
	seat  seat
	pace  budget       // leaves a part of the user's budget to other queries
	turn  semaphore    // is held during an execution
	cost  atomic.Int64 // of the last execution

	// These fields are guarded by Queries.mu.
	references int
	idle       *list.Element
	idleSince  time.Time

	mu      sync.Mutex
	latest  *version
	earlier []*content               // for subscribers that resume, oldest first
	changed chan struct{}            // is closed when latest is affected or replaced
	account *admission.MemoryAccount // nil without references
}

// version is the result of one execution.
type version struct {
	*content
	at    log.Position
	basis *read.Basis
	watch *watch.Watch // is open while this is the latest version of its query or party
	spans int
	held  int // rows, including those outside of LIMIT and OFFSET

	parts  *parts  // nil unless the execution was divided
	expiry *expiry // nil unless the query reads the time

	agreement *agreement // nil unless it is adopted from a party
	sharers   int        // the members of that party
}

// weight measures what v and its watch hold.
func (v *version) weight() int { return v.held + v.spans }

// isStale reports whether the result may have changed although no table has.
func (v *version) isStale() bool { return v.expiry.hasPassed() || v.basis.IsStale() }

// isAffected reports whether a change is known to affect v.
func (v *version) isAffected() bool {
	a := v.agreement
	return v.watch.IsAffected() || a != nil && (a.ended.Load() || a.watch.IsAffected())
}

// holdsAt is like watch.Watch.HoldsAt.
func (v *version) holdsAt(ctx context.Context, p log.Position) bool {
	a := v.agreement
	return v.watch.HoldsAt(ctx, p) && (a == nil || !a.ended.Load() && a.watch.HoldsAt(ctx, p))
}

// unwatch must be called when v is no longer the latest version of its query.
func (v *version) unwatch() {
	if v.agreement == nil {
		v.watch.Close()
		v.expiry.stop()
	}
}

// demand asks for the result at a position that the log has reached.
type demand struct {
	request *read.LiveQuery
	caller  identity.Caller
	user    *user // pays for an execution; set by obtain
	at      log.Position
	moment  read.Moment // without a Snapshot, any later position is as good
	opened  time.Time   // of a new subscriber, who must not get rows that had expired by then; otherwise zero

	wanted context.Context // if not nil, its end stops the wait for query.pace
}

// admits reports whether v has the definitions of an exact demand's position.
func (d *demand) admits(v *version) bool {
	return v.agreement == nil && d.at.Covers(v.at) || v.basis.HoldsIn(d.moment.Snapshot.Catalog, d.caller)
}

// positionOf returns the position at which v must hold in order to meet d.
func (d *demand) positionOf(v *version) log.Position {
	if d.moment.Snapshot != nil {
		return d.at
	}
	return d.at.Max(v.at)
}

// answer is a version, and a position at which it is the result.
type answer struct {
	*version
	position log.Position
	ran      bool // it has needed an execution
}

// Approximate sizes in bytes.
const (
	queryOverhead = 4096
	spanOverhead  = 200
)

// maxEarlier limits query.earlier.
const maxEarlier = 2

func (q *query) current() (*version, <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.latest, q.changed
}

func (q *query) notify() {
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.changed)
	q.changed = make(chan struct{})
}

func (q *query) memory() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := queryOverhead + len(q.key.sql) + len(q.key.params)
	v := q.latest
	if v == nil {
		return n
	}
	results := v.bytes + v.held*rowOverhead + v.spans*spanOverhead
	for _, c := range q.earlier {
		results += c.bytes
	}
	if v.agreement != nil {
		return n + v.agreement.spans*spanOverhead + results/v.sharers
	}
	return n + results
}

// reserveMemory counts the results of q. The first caller since q was idle pays for them.
func (q *query) reserveMemory(ctx context.Context, caller identity.Caller) error {
	n := q.memory()
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.account == nil {
		q.account = q.node.options.Memory.NewAccount(identity.NewContext(ctx, caller))
	}
	if err := q.account.Resize(n); err != nil {
		return err
	}
	q.account.Establish()
	return nil
}

func (q *query) closeAccount() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.account.Close()
	q.account = nil
}

// recall returns a recent content with a tag, or nil.
func (q *query) recall(tag log.Tag, caller identity.Caller) *content {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.latest == nil || !q.latest.basis.AllowsRecall(caller) {
		return nil
	}
	for _, c := range append(slices.Clip(q.earlier), q.latest.content) {
		if c.tag == tag {
			return c
		}
	}
	return nil
}

// install makes v the latest version. Its position may be earlier than that of its predecessor.
func (q *query) install(v *version, caller identity.Caller) {
	q.mu.Lock()
	old := q.latest
	q.latest = v
	if old == nil || !old.basis.AllowsRecall(caller) {
		q.earlier = nil
	} else if old.tag != v.tag {
		q.earlier = append(slices.Delete(q.earlier, 0, len(q.earlier)/maxEarlier), old.content)
	}
	q.mu.Unlock()
	var before log.Tag
	if old != nil {
		before = old.tag
		old.unwatch()
	}
	q.crowd.retag(before, v.tag)
	q.notify()
}

// obtain meets a demand, and runs the query if necessary. The position of the answer may be later than
// that of an exact demand.
func (q *query) obtain(ctx context.Context, d *demand) (answer, error) {
	if a, ok := q.reuse(ctx, d); ok {
		return a, nil
	}
	if d.moment.Snapshot == nil {
		if err := q.pay(cmp.Or(d.wanted, ctx), &q.pace); err != nil {
			return answer{}, err
		}
	}
	d.user = q.node.acquireUser(&d.caller)
	defer q.node.releaseUser(d.user)
	if err := q.pay(ctx, &q.laneOf(d).budget); err != nil { // before the turn, which callers at other addresses need too
		return answer{}, err
	}
	if err := q.turn.acquire(ctx); err != nil {
		return answer{}, err
	}
	defer q.turn.release()
	if a, ok := q.reuse(ctx, d); ok {
		return a, nil
	}
	if a, err := q.share(ctx, d); err == nil {
		q.install(a.version, d.caller)
		return a, nil
	} else if !errors.Is(err, errAlone) {
		return answer{}, err
	}
	v, err := q.run(ctx, d)
	if err != nil {
		return answer{}, err
	}
	q.install(v, d.caller)
	if d.moment.Snapshot != nil && d.admits(v) && v.watch.HoldsAt(ctx, d.at) {
		return answer{v, d.at, true}, nil
	}
	return answer{v, v.at.Max(d.at), true}, nil
}

// reuse meets a demand with the latest version, if possible.
func (q *query) reuse(ctx context.Context, d *demand) (answer, bool) {
	v, _ := q.current()
	if v == nil || !v.basis.Holds(d.caller) || v.isStale() || v.expiry.mayOutlast(d.opened) {
		return answer{}, false
	}
	a := answer{version: v, position: d.positionOf(v)}
	return a, (d.moment.Snapshot == nil || d.admits(v)) && v.holdsAt(ctx, a.position)
}

func (q *query) laneOf(d *demand) *lane { return d.user.laneFor(time.Duration(q.cost.Load())) }

func (q *query) pay(ctx context.Context, b *budget) error {
	debt := b.debt(now())
	q.node.delay.Add(debt.Seconds())
	return sleep(ctx, debt)
}
