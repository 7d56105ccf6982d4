package sequence

import (
	"context"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Position is the state of a sequence. If Called is false, Value has yet to be returned.
type Position struct {
	Value  int64 `json:"value"`
	Called bool  `json:"called"`
}

// Request asks the leader for up to Take values, or to set the position, or else for the position.
type Request struct {
	Name    string          `json:"name"` // for errors
	Counter catalog.Counter `json:"counter"`
	Take    int64           `json:"take,omitempty"`
	Set     *Position       `json:"set,omitempty"`
	// Term is that of the group's leader after the statement's barrier, or 0 if it had none.
	Term uint64 `json:"term,omitempty"`
}

// Reply has the first of Count values, or the position.
type Reply struct {
	Position
	Count int64 `json:"count,omitempty"`
}

// Peers connects the services of a cluster.
type Peers interface {
	Register(s *Service)
	Call(ctx context.Context, node log.NodeID, r Request) (Reply, error)
}

// Options configures a Service. Peers is nil if there can be no other nodes.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Clock        clock.Clock
	Peers        Peers
}

// Service is a node's access to the counters. It is safe for concurrent use.
type Service struct {
	o        Options
	counters sync.Map // *counter by ID
	leases   sync.Map // *lease by log.GroupID
	sweeper  sweeper
}

// New returns a service. Close it before the log.
func New(o Options) *Service {
	s := &Service{o: o}
	if o.Peers != nil {
		o.Peers.Register(s)
	}
	return s
}

// Catalog implements drafting.Counters.
func (s *Service) Catalog() *catalog.Catalog { return s.o.Materializer.Catalog() }

// Take implements drafting.Counters. On the leader it takes one value, which leaves no gap.
func (s *Service) Take(ctx context.Context, q *catalog.Sequence, most int64, caughtUp bool) (first, n int64, err error) {
	r, group := Request{Take: most}, q.Counter.Group()
	leader, leads := s.leads(group)
	if caughtUp {
		r.Term = leader.Term
	}
	if leads {
		if r.Take = 1; caughtUp || s.hasLease(group) {
			if v, ok := s.counter(q.Counter.ID).takeReserved(leader, &q.Counter); ok {
				return v, 1, nil
			}
		}
	}
	reply, err := s.ask(ctx, q, r)
	return reply.Value, reply.Count, err
}

// Set durably sets the position of q.
func (s *Service) Set(ctx context.Context, q *catalog.Sequence, p Position) error {
	if c := q.Counter; p.Value < c.Min || p.Value > c.Max {
		return problem.New(problem.OutOfRange, "%d is outside the range of sequence %s, from %d to %d", p.Value, q.QualifiedName(), c.Min, c.Max)
	}
	_, err := s.ask(ctx, q, Request{Set: &p})
	return err
}

// Position returns the position of q.
func (s *Service) Position(ctx context.Context, q *catalog.Sequence) (Position, error) {
	reply, err := s.ask(ctx, q, Request{})
	return reply.Position, err
}

// A request looks for a leader every leaderPoll, for at most leaderWait.
const (
	leaderWait = 10 * time.Second
	leaderPoll = 50 * time.Millisecond
)

var errNoLeader = problem.New(problem.Overloaded, "the leader, which assigns the values of sequences, is not available").WithHint("try again")

func (s *Service) leads(g log.GroupID) (log.Leader, bool) {
	leader := s.o.Log.LeaderOf(g)
	return leader, s.o.Peers == nil || leader.Node() == s.o.Log.Node()
}

// ask sends r to the leader of the counter's group. Repeating a request can only skip values, unless it sets the position.
func (s *Service) ask(ctx context.Context, q *catalog.Sequence, r Request) (reply Reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for r.Name, r.Counter = q.QualifiedName(), q.Counter; ; {
		if leader, ok := s.leads(r.Counter.Group()); ok || leader.Node() == 0 {
			reply, err = s.Serve(ctx, r)
		} else {
			reply, err = s.o.Peers.Call(ctx, leader.Node(), r)
		}
		unknown := problem.As(err) == nil || problem.Is(err, problem.Timeout) || problem.Is(err, problem.ShuttingDown) && s.o.Log.Err() == nil
		switch {
		case err == nil:
			return reply, nil
		case unknown && r.Set != nil:
			return Reply{}, problem.New(problem.Timeout, "sequence %s may or may not have been set", r.Name).WithReason(problem.OutcomeUnknown).Because(err)
		case !unknown && !problem.Is(err, problem.Overloaded):
			return Reply{}, err
		case !clock.Sleep(ctx, leaderPoll):
			return Reply{}, errNoLeader.Because(err)
		}
	}
}

// Serve answers a request of any node.
func (s *Service) Serve(ctx context.Context, r Request) (Reply, error) {
	group := r.Counter.Group()
	leader, ok := s.leads(group)
	if ok && (r.Term == 0 || r.Term > leader.Term) {
		if err := s.renewLease(ctx, group); err != nil {
			return Reply{}, errNoLeader.Because(err)
		}
		leader, ok = s.leads(group)
	}
	if !ok {
		return Reply{}, errNoLeader
	}
	s.sweeper.sweep(ctx, s)
	return s.counter(r.Counter.ID).serve(ctx, leader, &r)
}

func (s *Service) counter(id string) *counter {
	found, ok := s.counters.Load(id)
	if !ok {
		found, _ = s.counters.LoadOrStore(id, &counter{o: &s.o})
	}
	c, _ := found.(*counter)
	return c
}

// Close tries to give back the reserved values, so that a restart leaves no gap.
func (s *Service) Close() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	var all sync.WaitGroup
	for _, q := range s.Catalog().Sequences() {
		all.Go(func() { s.counter(q.Counter.ID).release(ctx) })
	}
	all.Wait()
}
