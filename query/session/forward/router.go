package forward

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// Unit is what runs on one node: a statement, or a whole transaction of a request without a session.
type Unit struct {
	Call   *call.Call
	Block  *session.Block // nil without a session
	Pieces []parse.Piece
	First  int // the index of Pieces[0] in its request
	Terms  write.Terms
	Out    result.Sink

	// These are the fields of the request that Call lacks.
	Task    pgdriver.Task
	AtLeast log.Position
	Token   string

	// Here runs the unit on this node.
	Here func(ctx context.Context, u *Unit) error
	// Yields makes Here return ErrInteractive instead of beginning an implicit transaction.
	Yields bool
	// Repeats tells that a host may have committed the unit, under an idempotency key of which the client
	// does not know.
	Repeats bool
}

// ErrInteractive is the result of a Unit that Yields. It has had no effect.
var ErrInteractive = errors.New("forward: the statement needs an interactive transaction")

// Engine runs the work of other nodes.
type Engine interface {
	// NewCall returns the context and the call for a guest. Its request has the fields of template, whose
	// Renewed asks the front.
	NewCall(ctx context.Context, template *call.Call) (context.Context, *call.Call)
	// Host is Unit.Here for a guest.
	Host(ctx context.Context, u *Unit) error
	// Outcome returns the receipt of a commit to some groups. If that is not Replayed, the commit has not
	// been applied and never will be.
	Outcome(ctx context.Context, c identity.Caller, once write.Once, groups log.GroupSet) (materializer.WriteReceipt, error)
}

// Placement is implemented by *log.Placement.
type Placement interface {
	Served() log.GroupSet
	NodesWith(log.GroupSet) ([]log.NodeID, error)
}

// Options configures a Router. All fields but Peers are required.
type Options struct {
	Log          *log.Log
	Placement    Placement
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Sessions     *session.Manager
	Engine       Engine
	Peers        Peers // nil: everything runs on this node
	Metrics      metric.Factory
}

// Router chooses the nodes for the statements of this node's clients, and is the host for those of other
// nodes. It is safe for concurrent use.
type Router struct {
	o          Options
	pool       pool
	outlooks   outlooks
	affinities affinities
	life       context.Context // of all links
	stop       context.CancelFunc
	serving    context.Context // ends with Drain
	drain      context.CancelFunc

	forwarded *prometheus.CounterVec // by reason
	lost      prometheus.Counter

	mu     sync.Mutex
	seen   log.Position // covers the replies of all hosts
	closed bool
	links  sync.WaitGroup // from other nodes, and the relay of notifications
	guests sync.WaitGroup // that have a request or a transaction
}

// New returns a Router. Close it before the engine.
func New(o Options) *Router {
	r := &Router{
		o: o, pool: pool{peers: o.Peers, nodes: map[log.NodeID]*nodeLinks{}},
		forwarded: o.Metrics.Counters("forwarded_total", "Statements that this node has sent to another one, by reason.", "reason"),
		lost:      o.Metrics.Counter("forwarded_lost_total", "Forwarded statements whose node has failed before it replied."),
	}
	r.life, r.stop = context.WithCancel(context.Background())
	r.serving, r.drain = context.WithCancel(r.life)
	return r
}

// Accept begins to run the statements of other nodes, and to fetch their notifications.
func (r *Router) Accept() {
	if r.o.Peers != nil {
		r.o.Peers.Accept(r.serve)
		r.links.Go(func() { r.o.Sessions.Writes.Bus.Relay(r.life, notifications{r}) })
	}
}

func (r *Router) serve(conn io.ReadWriteCloser) {
	l := newLink(r.life, conn)
	if r.enter(&r.links) {
		defer r.links.Done()
		defer l.close()
		(&host{router: r, link: l}).serve()
	}
	l.close()
}

// enter adds work to a group, unless the router is closed.
func (r *Router) enter(work *sync.WaitGroup) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		work.Add(1)
	}
	return !r.closed
}

// Drain refuses further guests. Their nodes run the work elsewhere.
func (r *Router) Drain() { r.drain() }

// Close gives the transactions of guests a short time to end, and then closes all links.
func (r *Router) Close() {
	const grace = 3 * time.Second
	r.Drain()
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	defer time.AfterFunc(grace, r.stop).Stop()
	r.guests.Wait()
	r.stop()
	r.links.Wait()
	r.pool.close()
}

// Applies reports whether a statement of a call may have to run on another node. If not, the caller can
// omit Run.
func (r *Router) Applies(c *call.Call, b *session.Block) bool {
	if b.Remote() != nil {
		return true
	}
	l := r.o.Log
	return r.o.Peers != nil && c.CatchUp != nil && (l.Groups() > 1 || !l.Leads()) && r.o.Writer.Has(feature.Conversions)
}

// Run runs a unit on this node or another one.
func (r *Router) Run(ctx context.Context, u Unit) error {
	_, translates := u.Task.(*pgdriver.LiveQuery)
	if translates || u.Pieces[0].FirstWord() == "kill" { // they concern this node
		return u.Here(ctx, &u)
	}
	j := &routing{router: r, Unit: u, sink: guardedSink{Sink: u.Out}}
	j.Out = &j.sink
	var err error
	if n := j.openJournal(); n != nil {
		err = j.runRecorded(ctx, n)
	} else {
		err = j.run(ctx)
	}
	if p := problem.As(err); p != nil && p.Statement == 0 {
		return parse.InStatement(err, u.First+1)
	}
	return err
}

// missing returns the groups that exist, but not on this node.
func (r *Router) missing() log.GroupSet {
	return (log.AllGroups >> (64 - r.o.Log.Groups())) &^ r.o.Placement.Served()
}

// position returns what a host must have applied of some groups, so that a client of this node reads its
// own writes.
func (r *Router) position(groups log.GroupSet) log.Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	return (groups | log.CatalogGroup).Of(r.seen.Max(r.o.Log.Position()))
}

// note records the position of a reply.
func (r *Router) note(at log.Position) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seen = r.seen.Max(at)
}

// reach waits until this node has applied a position that another node has applied. Unlike log.Reach, it
// needs no barrier.
func (r *Router) reach(ctx context.Context, at log.Position) error {
	const limit = 10 * time.Second
	if at = (^r.missing()).Of(at); r.o.Log.Covers(at) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return r.o.Log.Wait(ctx, at)
}
