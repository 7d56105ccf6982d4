package rerun

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/result"
)

// sender converts a sequence of answers to the events of one subscriber.
type sender struct {
	id, sql string
	out     *event.Buffer

	answer                 // the last one
	rows      *content     // that the subscriber has after pending; nil: none
	reported  log.Position // the last position that was sent
	announced bool         // the subscriber has the columns
	ready     bool         // it has received Ready

	// These events remain to be sent.
	reset   string // the reason for a Reset, or empty
	pending []result.Change
	initial bool // pending holds initial rows
	closing []event.Type
}

func (s *sender) cursor() log.Position { return s.position.WithTag(s.tag) }

// moveTo prepares the events that lead to a. With report, a new position is sent even without changes.
func (s *sender) moveTo(a answer, report bool) {
	if s.version != nil && !slices.Equal(s.columns, a.columns) {
		s.announced = false
	}
	if s.rows != nil && !slices.Equal(s.rows.columns, a.columns) {
		s.rows, s.reset = nil, event.OtherColumns
	}
	switch s.initial = s.rows == nil; {
	case s.initial:
		s.pending, s.ready = result.List{}.Diff(a.List), false
	case s.rows != a.content:
		s.pending = s.rows.Diff(a.List)
	}
	// Clients apply changes at a Progress, and skip the Ready of a reconnection.
	if !s.initial && len(s.pending) > 0 || s.ready && report && !s.reported.Covers(a.position) {
		s.closing = append(s.closing, event.Progress)
	}
	if !s.ready {
		s.closing = append(s.closing, event.Ready)
	}
	s.answer, s.rows = a, a.content
}

// withdraw discards the unsent events, because the subscriber may no longer be allowed to see them.
func (s *sender) withdraw() {
	if len(s.pending) > 0 {
		s.rows, s.reset = nil, event.OtherRows
	}
	s.pending, s.closing = nil, nil
}

// send adds events up to the budget, and reports whether there were any.
func (s *sender) send() bool {
	if len(s.closing) == 0 {
		return false
	}
	b := s.out.Batch()
	if !s.announced {
		s.out.AddSubscribed(s.id, s.sql, firstName(s.basis.Names()), s.eachColumn)
	}
	if s.reset != "" {
		b.AddReset(s.reset, s.cursor())
	}
	s.announced, s.reset = true, ""
	for ; len(s.pending) > 0 && b.Size() < s.out.Budget(); s.pending = s.pending[1:] {
		b.AddResultChange(s.pending[0], s.initial)
	}
	if len(s.pending) > 0 {
		return true
	}
	for _, t := range s.closing {
		b.AddPosition(t, s.cursor())
	}
	s.pending, s.closing, s.reported, s.ready = nil, nil, s.position, true
	return true
}

func firstName(names [][2]string) string {
	if len(names) == 0 {
		return ""
	}
	return names[0][0] + "." + names[0][1]
}
