package link

import (
	"bytes"
	"encoding/json"
	"errors"
	"iter"

	"kalamlog.dev/kalam/api/wire"
)

// passed is an event of Messages: one about a row, the columns or the warnings.
type passed struct{ wire.LiveEvent }

func (*passed) event() {}

var errMixed = errors.New("link: Events has not told all that belongs together: go on with the iterator that was left")

// Messages returns an iterator over the same events as Events, but as the server sends them: one for
// each row, as JSON, which can be passed on. The columns come first, as the event subscribed, and
// again with each new connection. The event warnings reports a change of Warnings. All else is as
// with Events.
func (s *Subscription) Messages() iter.Seq2[wire.LiveEvent, error] {
	return func(yield func(wire.LiveEvent, error) bool) {
		err := s.read(true, func(e Event, _ error) bool { return yield(messageOf(e), nil) })
		if isFault(err) {
			yield(wire.LiveEvent{}, err)
		}
	}
}

// messageOf returns an event of a dispatcher that passes rows on.
func messageOf(e Event) wire.LiveEvent {
	var data any
	m := wire.LiveEvent{}
	switch e := e.(type) {
	case *passed:
		return e.LiveEvent
	case *Ready:
		m.Event, m.Position, data = "ready", e.Position, wire.Ack{Position: e.Position}
	case *Progress:
		m.Event, m.Position, data = "progress", e.Position, wire.Ack{Position: e.Position}
	case *Reset:
		m.Event, data = "reset", map[string]string{"reason": e.Reason}
	}
	m.Data, _ = json.Marshal(data) // texts alone
	return m
}

// pass delivers a row as it is, once its position is known.
func (d *dispatcher) pass(f frame) error {
	m := &passed{wire.LiveEvent{Event: f.event, Position: string(f.id), Data: bytes.Clone(f.data)}}
	switch {
	case f.event == "row":
		d.subscription.started = true
	case m.Position == "":
		d.open = append(d.open, m)
		return nil
	}
	return d.dispatch(m, m.Position)
}

// announce delivers the columns. They do not count as a sign that the connection is good.
func (d *dispatcher) announce(data []byte) error {
	delivered := d.delivered
	err := d.dispatch(&passed{wire.LiveEvent{Event: "subscribed", Data: bytes.Clone(data)}}, d.subscription.Position())
	d.delivered = delivered
	return err
}

// passWarnings delivers new warnings, without the changes that still wait for their position.
func (d *dispatcher) passWarnings(data []byte) error {
	s := d.subscription
	s.due, s.dueCursor = []Event{&passed{wire.LiveEvent{Event: "warnings", Data: bytes.Clone(data)}}}, s.Position()
	return s.deliver(d.yield)
}
