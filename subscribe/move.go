package subscribe

import (
	"cmp"
	"context"

	"github.com/cespare/xxhash/v2"
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/subscribe/event"
)

// sentState is what a subscriber has been sent besides its position. Another node needs it to continue.
type sentState struct {
	ready             bool   // Ready was sent, and no Reset since
	partial           bool   // rows or a Reset follow the last cursor
	columns, warnings uint64 // hashes; 0 before Subscribed
}

func (t *sentState) record(d *event.Delivery) {
	if d.Shared() { // it is from a feed, so all events have cursors
		return
	}
	for i := range d.Events {
		e := &d.Events[i]
		switch {
		case e.MovesCursor():
			t.ready, t.partial = t.ready || e.Type == event.Ready, false
		case e.IsRow(), e.Type == event.Reset:
			t.ready, t.partial = t.ready && e.Type != event.Reset, true
		case e.Type == event.Subscribed:
			t.columns, t.warnings = xxhash.Sum64String(gjson.GetBytes(e.Data, "columns").Raw), xxhash.Sum64String(warningsOf(e))
		case e.Type == event.Warnings:
			t.warnings = xxhash.Sum64String(warningsOf(e))
		}
	}
}

func warningsOf(e *event.Event) string { return cmp.Or(gjson.GetBytes(e.Data, "warnings").Raw, "[]") }

// reviseSubscribed reduces a repeated Subscribed event to what has changed, and reports whether anything has.
func (t *sentState) reviseSubscribed(e *event.Event) bool {
	if xxhash.Sum64String(gjson.GetBytes(e.Data, "columns").Raw) != t.columns {
		return true
	}
	warnings := warningsOf(e)
	*e = event.Event{Type: event.Warnings, Data: []byte(`{"warnings":` + warnings + `}`)}
	return xxhash.Sum64String(warnings) != t.warnings
}

// resumesAt returns the position after which the subscriber needs the changes, or "" if it needs the
// initial rows.
func (s *Subscription) resumesAt() string {
	if sent := s.entry.Sent(); !sent.IsZero() || sent.Tag() != 0 {
		return sent.String()
	}
	if s.began.IsZero() {
		return ""
	}
	return s.began.String()
}

// readsHistory reports whether s needs the privilege with which it has started in the past.
func (s *Subscription) readsHistory() bool {
	if s.table == nil {
		return false
	}
	rows, ok := s.table.source.(*rowSource)
	return ok && rows.readsHistory && (rows.readyDue || rows.inFiles || rows.changes != nil || rows.changeover != nil)
}

// mayMove reports whether another node can compute the events of q. A poll is forwarded as a whole, and a
// set moves its members together.
func (r *Registry) mayMove(q *Request) bool {
	return r.options.Proxy != nil && !q.Transient && !q.inSet
}

// groups returns the Raft groups of the tables whose rows s reads on this node.
func (s *Subscription) groups() (groups log.GroupSet) {
	for _, id := range s.producer().AppendTables(nil) {
		groups = groups.With(s.registry.log.TableGroup(id))
	}
	return groups
}

// followLoss handles an error of the producer. If the cause is that this node lacks a group, s moves to
// another node and the result is nil, or else the result is that of log.Elsewhere.
func (s *Subscription) followLoss(ctx context.Context, err error) error {
	missing, elsewhere := log.GroupsElsewhere(err)
	if !elsewhere && (event.IsEndOf(ctx, err) || s.registry.log.Placement().Require(s.groups()) == nil) {
		return err
	}
	if !s.registry.mayMove(&s.request) {
		return log.Elsewhere(missing)
	}
	local := s.producer()
	p := s.newRemote(local.Caller().Caller(), make(chan struct{}, 1))
	p.groups, p.readsHistory = missing|s.groups(), s.readsHistory()
	s.table = nil
	s.setProducer(p)
	local.Close()
	p.FollowCaller(ctx)
	p.CatchUp()
	return nil
}

func (s *Subscription) isRemote() bool {
	_, remote := s.producer().(*remoteQuery)
	return remote
}

// followPlacement evicts the subscriptions that may read a group which this node stops serving, until Close.
func (r *Registry) followPlacement() {
	placement := r.log.Placement()
	for served := placement.Served(); ; {
		changed, now := placement.Changed(), placement.Served()
		if r.lacksGroups() {
			for _, s := range r.all() {
				s.checkPlacement(served &^ now)
			}
		}
		served = now
		select {
		case <-changed:
		case <-r.running.Done():
			return
		}
	}
}

func (r *Registry) lacksGroups() bool { return r.log.Placement().Require(log.AllGroups) != nil }

// checkPlacement evicts s if this node lacks the group of one of its tables, or if their policies may read a
// group that was just lost. The latter is an estimate, so it must not apply to the successor of s again.
func (s *Subscription) checkPlacement(lost log.GroupSet) {
	r := s.registry
	if r.lacksGroups() && r.log.Placement().Require(s.groups()) != nil ||
		lost != 0 && lost&groupscope.OfTables(r.options.Materializer, s.producer().AppendTables(nil)...)() != 0 {
		s.life.evict()
	}
}
