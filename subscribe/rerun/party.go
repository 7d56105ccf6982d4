package rerun

import (
	"context"
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read"
)

// crowd is the queries of all callers with one statementKey. It is safe for concurrent use.
type crowd struct {
	queries int // guarded by Queries.mu

	mu      sync.Mutex      // is acquired before party.mu
	tags    map[log.Tag]int // the number of queries whose latest version has each
	parties []*party
}

// party is some queries of a crowd whose callers see the same rows. Any member executes the query for all.
// It is safe for concurrent use.
type party struct {
	crowd   *crowd
	founded log.Tag // of the result that its founder had

	mu         sync.Mutex
	members    map[*query]struct{}
	executions []*execution  // by position; only the last one is watched
	sharing    read.Sharing  // of the next execution; Unshared: the members must leave
	running    chan struct{} // is closed when the current execution has ended; nil: there is none
	lonely     int           // consecutive executions with only one member
}

// execution is a version that several callers can adopt. Its basis is that of the caller who ran it.
type execution struct {
	version
	verdicts *read.Verdicts
}

const (
	// keptExecutions serve the sets whose targets precede the last one.
	keptExecutions = 4
	// maxLonely is the number of executions after which a party of one ends.
	maxLonely = 2
)

// retag records that the latest version of a query has changed. A tag of 0 is none.
func (c *crowd) retag(from, to log.Tag) {
	if from == to {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if to != 0 {
		c.tags[to]++
	}
	if c.tags[from]--; c.tags[from] <= 0 {
		delete(c.tags, from)
	}
}

// join adds q to the party that it most probably agrees with, other than those that it has tried. tag is that of
// its latest version, or 0. An equal result is only a hint. join returns nil if q should run alone.
func (c *crowd) join(q *query, tag log.Tag, tried []*party) *party {
	c.mu.Lock()
	defer c.mu.Unlock()
	var best *party
	most := 0
	for _, p := range c.parties {
		if n := p.attraction(tag); n > most && !slices.Contains(tried, p) {
			best, most = p, n
		}
	}
	if best == nil && (tag == 0 || c.tags[tag] < 2) {
		return nil
	}
	if best == nil {
		best = &party{crowd: c, founded: tag, members: map[*query]struct{}{}, sharing: read.SameRows}
		c.parties = append(c.parties, best)
	}
	best.mu.Lock()
	defer best.mu.Unlock()
	best.members[q] = struct{}{}
	return best
}

// attraction returns the number of members, or 0 if p is unlikely to suit a query with a tag.
func (p *party) attraction(tag log.Tag) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	had := tag == p.founded || slices.ContainsFunc(p.executions, func(x *execution) bool { return x.tag == tag })
	if p.sharing == read.Unshared || !had && (tag != 0 || len(p.members) < 2) {
		return 0
	}
	return len(p.members)
}

// remove removes a member, and ends p if that was the last.
func (p *party) remove(q *query) {
	c := p.crowd
	c.mu.Lock()
	p.mu.Lock()
	delete(p.members, q)
	var last *execution
	if len(p.members) == 0 {
		last, c.parties = p.lastLocked(), slices.DeleteFunc(c.parties, func(other *party) bool { return other == p })
	}
	p.mu.Unlock()
	c.mu.Unlock()
	if last != nil {
		last.unwatch()
	}
}

func (p *party) lastLocked() *execution {
	if len(p.executions) == 0 {
		return nil
	}
	return p.executions[len(p.executions)-1]
}

// partyState is what a member needs to meet a demand.
type partyState struct {
	executions []*execution
	sharing    read.Sharing
	running    <-chan struct{}
	members    int
}

func (p *party) state() partyState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return partyState{p.executions, p.sharing, p.running, len(p.members)}
}

// find returns an execution that is the result at the position of a demand, or else nil.
func (s *partyState) find(ctx context.Context, d *demand) *execution {
	for _, x := range slices.Backward(s.executions) {
		if !x.isStale() && x.watch.HoldsAt(ctx, d.positionOf(&x.version)) {
			return x
		}
		if d.moment.Snapshot == nil {
			break
		}
	}
	return nil
}

// begin reports whether the caller may run the next execution, which is the case if nobody else has run one
// since the state s. It must then call end.
func (p *party) begin(s *partyState) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running != nil || p.sharing == read.Unshared || !slices.Equal(p.executions, s.executions) {
		return false
	}
	p.running = make(chan struct{})
	return true
}

// end publishes x, unless that is nil, and sets how the next execution is shared.
func (p *party) end(x *execution, sharing read.Sharing) {
	p.mu.Lock()
	unwatched := p.addLocked(x)
	if p.lonely++; len(p.members) > 1 {
		p.lonely = 0
	} else if p.lonely > maxLonely {
		sharing = read.Unshared
	}
	close(p.running)
	p.running, p.sharing = nil, sharing
	p.mu.Unlock()
	if unwatched != nil {
		unwatched.unwatch()
		p.notify()
	}
}

// addLocked returns the execution that is no longer the last one, or nil.
func (p *party) addLocked(x *execution) (unwatched *execution) {
	last := p.lastLocked()
	if x == nil {
		return nil
	}
	if last != nil && last.verdicts.Covers(x.verdicts) {
		x.verdicts = last.verdicts // so that the members need not agree again
	}
	kept := p.executions[max(0, len(p.executions)-keptExecutions+1):]
	if last == nil || x.at.Covers(last.at) {
		p.executions = append(slices.Clone(kept), x)
		return last
	}
	p.executions = slices.Insert(slices.Clone(kept), len(kept)-1, x)
	return x
}

// notify tells the members that the last execution is affected or replaced.
func (p *party) notify() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for q := range p.members {
		q.notify()
	}
}
