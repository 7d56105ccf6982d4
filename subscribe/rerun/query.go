package rerun

import (
	"cmp"
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/watch"
)

// query is shared by the subscribers with one queryKey.
type query struct {
	node *Queries
	key  queryKey
	pace budget       // leaves a part of the user's budget to other queries
	turn semaphore    // is held during an execution
	cost atomic.Int64 // of the last execution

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
	watch *watch.Watch // is open while this is the latest version
	spans int
}

// demand asks for the result at a position that the log has reached.
type demand struct {
	request *read.LiveQuery
	caller  identity.Caller
	user    *user // pays for an execution; set by obtain
	at      log.Position
	moment  read.Moment // without a Snapshot, any later position is as good

	wanted context.Context // if not nil, its end stops the wait for query.pace
}

// admits reports whether v has the definitions of an exact demand's position.
func (d *demand) admits(v *version) bool {
	return d.at.Covers(v.at) || v.basis.HoldsIn(d.moment.Snapshot.Catalog, d.caller)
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
	spanOverhead  = 160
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
	if v := q.latest; v != nil {
		n += v.bytes + v.spans*spanOverhead
	}
	for _, c := range q.earlier {
		n += c.bytes
	}
	return n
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
	if old != nil {
		old.watch.Close()
	}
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
	if v == nil || !v.basis.Holds(d.caller) || v.basis.IsStale() {
		return answer{}, false
	}
	a := answer{version: v, position: d.at}
	if d.moment.Snapshot == nil {
		a.position = d.at.Max(v.at)
	} else if !d.admits(v) {
		return a, false
	}
	return a, v.watch.HoldsAt(ctx, a.position)
}

func (q *query) laneOf(d *demand) *lane { return d.user.laneFor(time.Duration(q.cost.Load())) }

func (q *query) pay(ctx context.Context, b *budget) error {
	debt := b.debt(now())
	q.node.delay.Add(debt.Seconds())
	return sleep(ctx, debt)
}

var errPoliciesChanged = problem.New(problem.Serialization, "the tables that the policies read change too often").WithHint("subscribe again")

// run executes the query, and starts to watch its reads.
func (q *query) run(ctx context.Context, d *demand) (*version, error) {
	node, out := q.node, collector{limit: q.node.options.ResultBytes}
	var ev read.Evaluation
	err := node.options.Materializer.RetryAfterCommit(ctx, func() (err error) {
		ev, err = q.evaluate(ctx, d, &out)
		if materializer.IsCommittingError(err) {
			d.moment = read.Moment{}
		}
		return err
	})
	if err == nil {
		err = node.options.Log.Wait(ctx, ev.Position.Max(ev.BoundBy)) // the state can be ahead of the log
	}
	if err != nil {
		return nil, err
	}
	if err := node.awaitCommits(ctx, &ev); err != nil {
		return nil, err
	}
	if node.options.Watches.Affects(ctx, ev.PolicyReads, ev.BoundAfter, ev.BoundBy) {
		return nil, errPoliciesChanged
	}
	v, reads := &version{content: out.finish(ev.Ordered), at: ev.Position, basis: ev.Basis}, slices.Concat(ev.Reads, ev.PolicyReads)
	for _, r := range reads {
		v.spans += r.Compact()
	}
	v.watch, err = node.options.Watches.Watch(ctx, reads, v.at, q.notify)
	return v, err
}

var errLargeTransaction = problem.New(problem.Serialization, "large transactions keep changing the tables of the query").WithHint("subscribe again")

// awaitCommits rejects an execution within the span of a large transaction, once that has ended. Its
// result lacks changes that precede its position, which no watch would notice.
func (qs *Queries) awaitCommits(ctx context.Context, ev *read.Evaluation) error {
	m := qs.options.Materializer
	for _, r := range slices.Concat(ev.Reads, ev.PolicyReads) {
		for _, at := range []log.Position{ev.BoundAfter, ev.Position} {
			if !m.Readiness().Committed(r.Table.ID, at).Covers(at) {
				end, err := m.Readiness().NextWhole(ctx, r.Table.ID, at)
				return cmp.Or(err, qs.options.Log.Wait(ctx, end), error(errLargeTransaction))
			}
		}
	}
	return nil
}

// evaluate executes the query within the budget of its user.
func (q *query) evaluate(ctx context.Context, d *demand, out *collector) (ev read.Evaluation, err error) {
	l := q.laneOf(d)
	if err := l.slots.acquire(ctx); err != nil {
		return ev, err
	}
	defer l.slots.release()
	if err := q.pay(ctx, &l.budget); err != nil {
		return ev, err
	}
	start := now()
	ev, err = q.node.options.Evaluate(ctx, d.request, d.caller, d.moment, out)
	d.user.charge(l, start, ev.Cost)
	q.cost.Store(int64(ev.Cost))
	q.pace.charge(start, ev.Cost)
	path := "index"
	if ev.Scanned {
		path = "duckdb"
	}
	q.node.runs.WithLabelValues(path).Inc()
	q.node.cost.Add(ev.Cost.Seconds())
	return ev, err
}
