package subscribe

import (
	"bytes"
	"context"
	"slices"
	"strconv"
	"sync"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/queryset"
)

// SetRequest is one live query of FollowSet.
type SetRequest struct {
	Resumes bool // see SetQuery
	// Prepare returns the request. It is called once, and ctx ends with the query.
	Prepare func(ctx context.Context) (Request, error)
}

// FollowSet is NewSet for queries whose Raft groups may be on other nodes. The set runs on one node if
// possible. Otherwise it is divided into parts, and the queries of each part are at one position.
func (r *Registry) FollowSet(ctx context.Context, requests []SetRequest) Events {
	if r.options.Proxy == nil {
		queries := make([]SetQuery, len(requests))
		for i, q := range requests {
			queries[i] = r.localQuery(q.Resumes, q.Prepare)
		}
		return r.NewSet(ctx, queries)
	}
	s := &movingSet{registry: r, prepared: make(chan struct{}), wake: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(ctx)
	for i, q := range requests {
		lifetime, end := context.WithCancel(s.ctx)
		s.members = append(s.members, &movingMember{
			index: i, resumes: q.Resumes, ctx: lifetime, end: end, prepare: sync.OnceValues(func() (Request, error) { return q.Prepare(lifetime) }),
		})
	}
	go func() {
		var all sync.WaitGroup
		for _, m := range s.members {
			all.Go(func() { _, _ = m.prepare() }) // later calls return the result
		}
		all.Wait()
		close(s.prepared)
	}()
	if !r.lacksGroups() {
		s.openLocal()
	}
	return s
}

func (r *Registry) localQuery(resumes bool, prepare func(context.Context) (Request, error)) SetQuery {
	return SetQuery{Resumes: resumes, Open: func(ctx context.Context) (*Subscription, error) {
		q, err := prepare(ctx)
		if err != nil {
			return nil, err
		}
		q.inSet = true
		return r.Subscribe(ctx, q)
	}}
}

// movingSet merges the events of the parts of a set. Whenever a part cannot continue, all parts are closed,
// and new ones resume after the last Consistent events.
type movingSet struct {
	registry *Registry
	ctx      context.Context //nolint:containedctx // its lifetime and caller
	cancel   context.CancelFunc
	prepared chan struct{} // closed when all members have their requests
	wake     chan struct{} // of the members' stand-ins

	mu      sync.Mutex // held by Next; guards the following fields
	members []*movingMember
	parts   []*setPart    // nil: they are to be opened
	local   *queryset.Set // the only part, if it runs in this registry
	moved   bool          // parts have been opened before
	frames  chan frame    // of all links
	held    *frame        // received, but not yet passed on
	login   string        // of the links
	checked uint64        // the general version of the catalog with which the translations were checked
	due     bool          // a part has become consistent, and the subscriber was not told
	out     event.Batch
}

// movingMember is a query of a movingSet.
type movingMember struct {
	index   int
	resumes bool
	ctx     context.Context //nolint:containedctx // its lifetime
	end     context.CancelFunc
	prepare func() (Request, error)

	groups  log.GroupSet  // that it is known to need
	standIn *Subscription // represents it in this registry while it runs on a host
	ended   bool
	at      string // its position in the last Consistent event; empty: it had none
	partial bool   // rows were sent since
}

// setPart is a set of some members, on one node.
type setPart struct {
	members []*movingMember
	groups  log.GroupSet
	link    *link        // nil if it is local
	at      log.Position // of its last Consistent event
}

// isBusy reports whether the subscriber has rows of p that are not at its position.
func (p *setPart) isBusy() bool {
	return slices.ContainsFunc(p.members, func(m *movingMember) bool {
		return !m.ended && (m.at != "" && m.partial || (m.at != "" || m.resumes) && p.at.IsZero())
	})
}

func isRunning(m *movingMember) bool { return !m.ended }

// Close ends all queries. It is idempotent, and may be called while Next is running.
func (s *movingSet) Close() {
	s.cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closeParts()
	<-s.prepared
}

func (s *movingSet) closeParts() {
	if s.local != nil {
		s.local.Close()
	}
	for _, p := range s.parts {
		if p.link != nil {
			p.link.cancel()
		}
	}
	s.parts, s.local, s.held, s.due = nil, nil, nil, false
}

// Next is that of queryset.Set.
func (s *movingSet) Next(ctx context.Context) (*event.Delivery, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out.Reset()
	if s.out.Memory() > s.registry.options.BufferBytes/16 {
		s.out = event.Batch{}
	}
	for s.out.Len() == 0 {
		var err error
		switch {
		case s.ctx.Err() != nil:
			err = event.ErrClosed
		case s.parts == nil:
			err = s.openParts(ctx)
		case s.local != nil:
			var d *event.Delivery
			if d, err = s.local.Next(ctx); err == nil {
				s.take(s.parts[0], d.Events)
			}
		case s.held != nil:
			err = s.pass(ctx)
		default:
			err = s.receive(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	return s.out.Finish(), nil
}

// receive waits for a frame. While a Consistent event is due, only the parts that prevent it advance.
func (s *movingSet) receive(ctx context.Context) error {
	for _, p := range s.parts {
		if slices.ContainsFunc(p.members, isRunning) && (!s.due || p.isBusy()) {
			p.link.pull(pullEvents)
		}
	}
	select {
	case f := <-s.frames:
		s.held, f.link.pulled = &f, false
	case <-s.wake:
		s.followStandIns()
	case <-s.ctx.Done():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// pass handles the held frame.
func (s *movingSet) pass(ctx context.Context) error {
	f, r := s.held, s.registry
	if slices.ContainsFunc(s.members, func(m *movingMember) bool { return !m.ended && m.standIn.request.dependsOnCatalog() }) {
		if err := r.log.Wait(ctx, f.catalog); err != nil {
			return err
		}
	}
	if c := r.options.Materializer.Catalog(); c.GeneralVersion() != s.checked {
		s.checked = c.GeneralVersion()
		for _, m := range s.members {
			if !m.ended {
				m.standIn.checkTranslation(c)
			}
		}
	}
	select {
	case <-s.wake:
		s.followStandIns()
		return nil
	default:
	}
	s.held = nil
	part := s.parts[slices.IndexFunc(s.parts, func(p *setPart) bool { return p.link == f.link })]
	if f.err != nil {
		s.failPart(part, f.err)
	} else {
		s.take(part, f.events)
	}
	return nil
}

// followStandIns ends the members whose stand-ins have ended, and follows renewed credentials.
func (s *movingSet) followStandIns() {
	for _, m := range s.members {
		if !m.ended && m.standIn.life.HasEnded() {
			why := m.standIn.life.takeNotice()
			if why == nil {
				why = event.ShuttingDown()
			}
			s.remove(m, why)
		}
	}
	if caller, _ := identity.FromContext(s.ctx); loginOf(caller) != s.login {
		s.closeParts()
	}
	s.addConsistent()
}

// take passes the events of a part on.
func (s *movingSet) take(p *setPart, events []event.Event) {
	for i := 0; i < len(events) && s.parts != nil && s.ctx.Err() == nil; i++ {
		switch e := &events[i]; e.Type {
		case event.Failed:
			s.failPart(p, e.Problem)
		case event.Consistent:
			p.at, _ = log.ParsePosition(gjson.GetBytes(e.Data, "position").Str) // the server has written it
			for j, at := range gjson.GetBytes(e.Data, "queries").Array() {
				if m := p.members[j]; at.Str != "" {
					m.at, m.partial = at.Str, false
				}
			}
			s.due = true
			s.addConsistent()
		default:
			s.takeOfMember(p, e)
		}
	}
}

func (s *movingSet) takeOfMember(p *setPart, e *event.Event) {
	rest := e.Data[len(`{"query":`):]
	end := bytes.IndexAny(rest, ",}")
	index, _ := strconv.Atoi(string(rest[:end])) // see event.Batch.AddOfMember
	m := p.members[index]
	missing, moves := log.GroupSet(0), false
	if e.Type == event.Ended {
		missing, moves = log.GroupsElsewhere(e.Problem)
	}
	switch {
	case m.ended:
	case moves:
		m.groups |= missing
		s.closeParts()
	case e.Type == event.Ended:
		s.remove(m, e.Problem)
		s.addConsistent()
	default:
		m.partial = m.partial || e.IsRow() || e.Type == event.Reset
		s.out.AddOfMember(m.index, &event.Event{Type: e.Type, Data: rest[end:]}) // it skips the first byte
	}
}

func (s *movingSet) failPart(p *setPart, err error) {
	if !slices.ContainsFunc(p.members, isRunning) {
		return
	}
	if _, moves := log.GroupsElsewhere(err); moves {
		s.closeParts()
		return
	}
	for _, m := range p.members {
		s.remove(m, err)
	}
	s.addConsistent()
}

// remove ends a member and reports why, as queryset.Set does.
func (s *movingSet) remove(m *movingMember, err error) {
	if m.ended || s.ctx.Err() != nil {
		return
	}
	m.ended = true
	m.end()
	why := problem.As(err)
	if why == nil {
		s.registry.options.Logger.Error("live query of a set failed", "err", err)
		why = problem.New(problem.Internal, "the live query failed").Because(err)
	}
	if why.Code != problem.ShuttingDown && why.Code != problem.Unauthorized {
		s.out.AddOfMember(m.index, &event.Event{Type: event.Ended, Problem: why})
		if slices.ContainsFunc(s.members, isRunning) {
			return
		}
		why = problem.New(problem.Cancelled, "all queries of the set have ended")
	}
	s.out.AddFailed(why)
	s.cancel()
}

// addConsistent adds that event if it is due and no part is busy.
func (s *movingSet) addConsistent() {
	if !s.due || s.ctx.Err() != nil || slices.ContainsFunc(s.parts, (*setPart).isBusy) {
		return
	}
	positions := make([]string, len(s.members))
	for i, m := range s.members {
		if !m.ended {
			positions[i] = m.at
		}
	}
	s.out.AddConsistent(s.position(), positions)
	s.due = false
}

// position returns the latest position in each group that no part which reads the group is behind.
func (s *movingSet) position() log.Position {
	var latest log.Position
	for _, p := range s.parts {
		latest = latest.Max(p.at)
	}
	all := latest.Parts()
	for i := range all {
		for _, p := range s.parts {
			if at := p.at.Part(all[i].Group); p.groups.Has(all[i].Group) && at.Index < all[i].Index && slices.ContainsFunc(p.members, isRunning) {
				all[i].Index, all[i].Seen = at.Index, at.Seen
			}
		}
	}
	return log.PositionOf(all...)
}
