package rerun

import (
	"context"
	"errors"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/subscribe/watch"
)

// seat is the place of a query in a party. It is guarded by query.turn.
type seat struct {
	party     *party     // nil: the query runs alone
	agreement *agreement // may be nil

	failures int // consecutive attempts to join a party
	pause    int // versions until the next attempt
}

// agreement records that a caller may see the rows of the executions with some verdicts.
type agreement struct {
	verdicts *read.Verdicts
	basis    *read.Basis
	watch    *watch.Watch // of the reads of the caller's policies
	bound    log.Position // by which the policies were bound
	since    log.Position // from which the caller has had the same policies
	spans    int
	ended    atomic.Bool // its query is no longer notified
}

const (
	maxParties  = 3 // that a query tries for one version
	maxFailures = 6 // the pause doubles up to here
	maxRounds   = 8 // in one party for one version
)

// Outcomes of an attempt to meet a demand in a party.
var (
	errDissent = errors.New("rerun: the caller does not belong to the party")
	errAlone   = errors.New("rerun: the caller must compute this version")
)

// share meets a demand with the execution of a party. The error is errAlone if q has to run by itself.
func (q *query) share(ctx context.Context, d *demand) (answer, error) {
	s := &q.seat
	if s.pause > 0 || q.node.options.Agree == nil {
		s.pause = max(s.pause-1, 0)
		return answer{}, errAlone
	}
	var tag log.Tag
	if v, _ := q.current(); v != nil {
		tag = v.tag
	}
	var tried []*party
	for len(tried) < maxParties {
		if s.party == nil {
			if s.party = q.crowd.join(q, tag, tried); s.party == nil {
				break
			}
		}
		if a, err := q.shareIn(ctx, d, s.party); !errors.Is(err, errDissent) {
			return a, err
		}
		tried = append(tried, s.party)
		q.leaveParty()
		if tag == 0 { // it has no reason to prefer another one
			return answer{}, errAlone
		}
	}
	if len(tried) > 0 {
		s.failures = min(s.failures+1, maxFailures)
		s.pause = 1<<s.failures - 1
	}
	return answer{}, errAlone
}

// leaveParty also ends the validity of an adopted version, of whose changes q would no longer learn.
func (q *query) leaveParty() {
	q.setAgreement(nil)
	if s := &q.seat; s.party != nil {
		s.party.remove(q)
		s.party = nil
	}
}

func (q *query) setAgreement(a *agreement) {
	if old := q.seat.agreement; old != nil {
		old.ended.Store(true)
		old.watch.Close()
		q.notify()
	}
	q.seat.agreement = a
}

func (q *query) shareIn(ctx context.Context, d *demand, p *party) (answer, error) {
	for range maxRounds {
		s := p.state()
		x, ran := s.find(ctx, d), false
		var err error
		switch {
		case s.sharing == read.Unshared:
			return answer{}, errDissent
		case x != nil:
		case s.running != nil:
			err = await(ctx, s.running)
		case q.seat.agreement == nil && len(s.executions) > 0: // its own verdicts might drive out the others
			err = q.agree(ctx, d, s.executions[len(s.executions)-1].verdicts)
		default:
			x, err = q.execute(ctx, d, p, &s)
			ran = true
		}
		if x != nil {
			var a answer
			if a, err = q.adopt(ctx, d, x, ran, s.members); a.version != nil {
				return a, nil
			}
		}
		if err != nil {
			return answer{}, err
		}
	}
	return answer{}, errAlone
}

func await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// execute runs the query for a party in the state s, at the expense of d's user. It returns nil if another
// member has been faster.
func (q *query) execute(ctx context.Context, d *demand, p *party, s *partyState) (x *execution, _ error) {
	l := q.laneOf(d)
	if err := q.admit(ctx, l); err != nil { // the others must not wait for this user's budget
		return nil, err
	}
	defer l.slots.release()
	if !p.begin(s) {
		return nil, nil //nolint:nilnil // as documented
	}
	sharing := s.sharing
	defer func() { p.end(x, sharing) }()
	ev := attempt{request: *d.request}
	if ev.request.Sharing = sharing; len(s.executions) > 0 {
		last := s.executions[len(s.executions)-1]
		ev.base, ev.verdicts = &last.version, last.verdicts
	}
	err := q.evaluate(ctx, d, l, &ev)
	if err != nil && (ctx.Err() != nil || problem.Is(err, problem.Serialization) || problem.Is(err, problem.Overloaded)) {
		return nil, err
	}
	if err != nil || ev.Verdicts == nil { // the others would fail in the same way, one after another
		sharing = read.Unshared
		return nil, errors.Join(err, errDissent)
	}
	v, err := q.complete(ctx, &ev, ev.Reads, p.notify)
	if err != nil {
		return nil, err
	}
	sharing = ev.Verdicts.Sharing
	return &execution{*v, ev.Verdicts}, nil
}

// agree replaces the agreement of q. The error is errDissent if its caller has other verdicts.
func (q *query) agree(ctx context.Context, d *demand, v *read.Verdicts) error {
	node, start := q.node, now()
	var ev read.Evaluation
	err := node.options.Materializer.RetryAfterCommit(ctx, func() (err error) {
		ev, err = node.options.Agree(ctx, d.request, d.caller, v)
		return err
	})
	d.user.charge(d.user.main, start, ev.Cost)
	node.cost.Add(ev.Cost.Seconds())
	if err != nil {
		return err
	}
	if ev.Basis == nil {
		return errDissent
	}
	if err := node.awaitReads(ctx, &ev); err != nil {
		return err
	}
	compact(ev.PolicyReads)
	own, err := node.options.Watches.Watch(ctx, ev.PolicyReads, ev.BoundAfter, q.notify)
	if err != nil {
		return err
	}
	a := &agreement{verdicts: v, basis: ev.Basis, watch: own, bound: ev.BoundAfter.Max(ev.BoundBy), spans: own.Spans()}
	a.since = a.bound
	if old := q.seat.agreement; old != nil && old.basis.Holds(d.caller) {
		a.since = old.since
	}
	q.setAgreement(a)
	if !a.watch.HoldsAt(ctx, a.bound) {
		q.setAgreement(nil)
		return errPoliciesChanged
	}
	return nil
}

// adopt returns x as a version of q. It returns none if x has turned out to be too old. ran says that x has
// begun after d, so that it meets d even if it is outdated by now.
func (q *query) adopt(ctx context.Context, d *demand, x *execution, ran bool, members int) (answer, error) {
	node := q.node
	// The rows may follow a revocation in a Raft group that lags on this node.
	if err := node.options.Materializer.AwaitAccess(ctx, node.options.Log.Log, &d.caller); err != nil {
		return answer{}, err
	}
	exact, position := d.moment.Snapshot != nil, d.positionOf(&x.version)
	if ran && exact && !x.watch.HoldsAt(ctx, position) {
		exact, position = false, position.Max(x.at)
	}
	a := q.seat.agreement
	if a == nil || a.verdicts != x.verdicts || !a.basis.Holds(d.caller) || !a.watch.HoldsAt(ctx, position) {
		if err := q.agree(ctx, d, x.verdicts); err != nil {
			return answer{}, err
		}
		a = q.seat.agreement
	}
	if exact && (!a.watch.HoldsAt(ctx, position) || !a.basis.HoldsIn(d.moment.Snapshot.Catalog, d.caller)) {
		return answer{}, errAlone
	}
	if !exact && (!position.Covers(a.since) || !a.watch.HoldsAt(ctx, position)) { // the caller may have seen other rows then
		d.at, position = d.at.Max(a.bound), position.Max(a.bound)
		if !x.watch.HoldsAt(ctx, position) || !a.watch.HoldsAt(ctx, position) {
			return answer{}, nil
		}
	}
	if !ran {
		q.seat.failures = 0
		node.adoptions.Inc()
	}
	v := x.version
	v.basis, v.agreement, v.sharers = a.basis.Following(x.basis), a, members
	return answer{&v, position, true}, nil
}
