package simulation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
)

// subscriber follows a live query. It often disconnects, and resumes on any node.
type subscriber struct {
	round  *round
	number int
	rng    *rand.Rand
	name   string // if not empty, it acknowledges its cursor and resumes by name

	mu      sync.Mutex
	replica *replica
	cursor  *log.Position // nil before the first
}

func (r *round) newSubscribers() (all []*subscriber) {
	selections := r.selections()
	for _, t := range r.tables {
		selections = append(selections, t.fragileRows())
	}
	for i, s := range selections {
		one := &subscriber{round: r, number: i, rng: r.random("subscriber", i), replica: newReplica(s)}
		if one.rng.IntN(3) == 0 && !s.fragile {
			one.name = fmt.Sprint("query", i)
		}
		all = append(all, one)
	}
	return all
}

func (s *subscriber) String() string {
	return fmt.Sprintf("subscriber %d of %q", s.number, s.replica.sql)
}

func (s *subscriber) run(ctx context.Context) {
	for clock.Sleep(ctx, upTo(s.rng, oneOf(s.rng, 100*time.Millisecond, 100*time.Millisecond, 4*time.Second))) {
		n := s.round.anyNode(s.rng)
		connected, disconnect := context.WithTimeout(ctx, 10*time.Millisecond+upTo(s.rng, 4*time.Second))
		err := n.use(connected, s.follow)
		disconnect()
		if excused := s.replica.fragile && problem.Is(err, problem.UnknownColumn); !excused && !isTransient(err) {
			s.round.violate(fmt.Sprintf("%s on node %d", s, n.id), err)
		}
	}
}

// follow receives events until ctx ends, or until it leaves at some cursor.
func (s *subscriber) follow(ctx context.Context, p *process) error {
	live, err := s.subscribe(ctx, p)
	if err != nil {
		return err
	}
	defer live.Close()
	s.round.count("subscriptions", 1)
	var pending []event.Event // a client that resumes discards the events after its last cursor
	for {
		d, err := live.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range d.Events {
			if e.Type == event.Failed {
				return e.Problem
			}
			e.Data = bytes.Clone(e.Data)
			if pending = append(pending, e); !e.MovesCursor() {
				continue
			}
			if !s.advance(pending, p) || s.rng.IntN(40) == 0 {
				return nil
			}
			pending = nil
		}
		if s.rng.IntN(10) == 0 { // a slow reader
			clock.Sleep(ctx, upTo(s.rng, time.Second))
		}
	}
}

func (s *subscriber) subscribe(ctx context.Context, p *process) (*subscribe.Subscription, error) {
	p.logger.Info("SUBSCRIBE", "subscriber", s.number, "name", s.name, "from", s.cursor)
	q := subscribe.Request{SQL: s.replica.sql, Snapshot: true, From: s.cursor, Transient: s.rng.IntN(4) > 0}
	if s.name == "" {
		return p.registry.Subscribe(ctx, q)
	}
	q.Name, q.Ack, q.From = s.name, stored.AckClient, nil
	if s.cursor != nil {
		err := p.registry.Ack(ctx, s.name, *s.cursor)
		lost := s.round.restored && (problem.Is(err, problem.UnknownLiveQuery) || problem.Is(err, problem.Trimmed))
		if err != nil && !lost {
			return nil, err
		}
	}
	live, err := p.registry.Subscribe(ctx, q)
	if err == nil && s.round.restored && !live.Resumed() { // the backup is older than the query
		s.startOver()
	}
	return live, err
}

func (s *subscriber) startOver() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.replica.clear()
	s.cursor = nil
}

// advance applies events, of which the last has a cursor.
func (s *subscriber) advance(events []event.Event, p *process) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range events {
		p.logger.Info("EVENT", "subscriber", s.number, "type", e.Type, "cursor", e.Cursor, "data", problem.Shorten(string(e.Data)))
		if err := s.replica.apply(e); err != nil {
			s.round.violate(fmt.Sprintf("%s on node %d: %s %s at %s", s, p.node.id, e.Type, e.Data, e.Cursor), err)
			return false
		}
		if e.Type == event.Reset {
			s.round.count("resets", 1)
		}
	}
	s.round.count("events", len(events))
	s.cursor = new(events[len(events)-1].Cursor)
	return true
}

// checkLatest returns errNotYet until the subscriber has all writes.
func (s *subscriber) checkLatest(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replica.fragile {
		return nil
	}
	return s.replica.checkLatest(s.replica.content)
}

// replica is what a subscriber has made of its events. It compares each of them with the model.
type replica struct {
	selection
	content  content
	deleted  map[[2]int64]int64 // by owner and id: the version in which a row has left the result
	starting bool               // Ready follows initial rows
}

func newReplica(s selection) *replica {
	r := &replica{selection: s}
	r.clear()
	return r
}

func (r *replica) clear() {
	r.content, r.deleted, r.starting = newContent(), map[[2]int64]int64{}, true
}

func (r *replica) apply(e event.Event) error {
	before, after, err := rowsOf(e)
	if err != nil {
		return err
	}
	switch e.Type {
	case event.Reset:
		if !r.mayBeReset() {
			return errors.New("no change that it needs was removed")
		}
		r.clear()
	case event.InitialRow:
		return r.content.add(after)
	case event.Inserted:
		return cmp.Or(r.content.add(after), r.checkInsert(after))
	case event.Updated, event.Deleted:
		return r.replace(before, after)
	case event.Ready:
		if !r.starting && r.eachChange { // it may have resumed within a transaction
			return nil
		}
		r.starting = false
		return r.check(r.content, e.Cursor)
	case event.Progress:
		return r.check(r.content, e.Cursor)
	case event.Subscribed, event.Failed, event.Consistent, event.Ended:
	}
	return nil
}

func (r *replica) mayBeReset() bool {
	if r.starting || r.fragile || r.table.trimmed.Load() {
		return true
	}
	if r.eachChange { // these are the queries that read the column version
		return r.table.converted.Load()
	}
	return r.table.evicts
}

func (r *replica) getsEachChange() bool { return r.eachChange && !r.table.purged.Load() }

func (r *replica) checkInsert(got row) error {
	if !r.getsEachChange() {
		return nil
	}
	since, known := r.deleted[[2]int64{got.owner, got.id}]
	if !known {
		since = got.version - 1
	}
	if _, want, _ := r.table.histories[got.owner].successor(got.id, since, r.result); got != want {
		return fmt.Errorf("the next row with this key is %+v", want)
	}
	return nil
}

// replace applies an update, or a deletion if after is zero.
func (r *replica) replace(before, after row) error {
	own := r.content[before.owner]
	if own[before.id] != before {
		return fmt.Errorf("the subscriber has %+v", own[before.id])
	}
	if r.getsEachChange() {
		version, want, ok := r.table.histories[before.owner].successor(before.id, before.version, r.result)
		if !ok || after != want {
			return fmt.Errorf("the next change of the row, in version %d, gives %+v", version, want)
		}
		r.deleted[[2]int64{before.owner, before.id}] = version
	}
	delete(own, before.id)
	if after == (row{}) {
		return nil
	}
	return r.content.add(after)
}

// rowsOf returns the rows before and after an event. Those that it lacks are zero.
func rowsOf(e event.Event) (before, after row, err error) {
	var data struct{ Row, Old, New map[string]json.Number }
	if err := json.Unmarshal(e.Data, &data); err != nil {
		return before, after, err
	}
	if data.Row != nil && e.Type == event.Deleted {
		data.Old = data.Row
	} else if data.Row != nil {
		data.New = data.Row
	}
	parse := func(numbers map[string]json.Number) (row, error) {
		columns := map[string]string{}
		for name, n := range numbers {
			columns[name] = n.String()
		}
		return parseRow(columns)
	}
	before, errBefore := parse(data.Old)
	after, errAfter := parse(data.New)
	return before, after, errors.Join(errBefore, errAfter)
}

// TestNamedQueryOnALaggingNode acknowledges and resumes a query on a node that has not applied its
// creation yet.
func TestNamedQueryOnALaggingNode(t *testing.T) {
	l := soloLayout
	l.solo, l.readReplicas = false, 1
	play(t, l, func(r *round) {
		w, shared, nodes := newWriter(r, 0), r.tables[0], r.allNodes()
		insert := w.next(shared)
		insert.insert(w.rng, []int64{1}, "''")
		w.commit(insert)
		open := func(q subscribe.Request) func(context.Context, *process) error {
			return func(ctx context.Context, p *process) error {
				live, err := p.registry.Subscribe(ctx, q)
				if err == nil {
					live.Close()
				}
				return err
			}
		}
		for name, use := range map[string]func(context.Context, *process) error{
			"ack":    func(ctx context.Context, p *process) error { return p.registry.Ack(ctx, "ack", shared.acknowledged()) },
			"resume": open(subscribe.Request{Name: "resume"}),
		} {
			r.awaitNodes()
			r.raft.Delay(nodes[1].id, 1, time.Second)
			create := open(subscribe.Request{SQL: shared.allRows().sql, Name: name, Ack: stored.AckClient})
			r.violate("create "+name, nodes[0].ask(r.life, create))
			r.violate(name, nodes[1].ask(r.life, use))
		}
	})
}
