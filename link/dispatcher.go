package link

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/wire"
)

// dispatcher turns the events of one connection into Events for the loop.
type dispatcher struct {
	subscription *Subscription
	yield        func(Event, error) bool
	rows         *collector // nil until the columns are known
	open         []Event    // changes of a result whose position has not come yet
	delivered    bool       // the loop got an event
	expiring     func()     // called when the credentials are about to expire
}

// take handles a server-sent event. Rows are collected until flush.
func (d *dispatcher) take(f frame) error {
	switch f.event {
	case "row", "insert", "update", "delete":
		if d.subscription.plain {
			return d.pass(f)
		}
		if d.rows == nil {
			return errors.Join(errForeign, errors.New("link: a row came before the columns"))
		}
		if !d.rows.takes(f.event) {
			if err := d.flush(); err != nil {
				return err
			}
		}
		return d.rows.add(f)
	}
	if err := d.flush(); err != nil {
		return err
	}
	return d.control(f)
}

// control handles events without rows. It ignores those of a newer server that it does not know.
func (d *dispatcher) control(f frame) error {
	s := d.subscription
	switch f.event {
	case "subscribed":
		return d.begin(f.data)
	case "ready":
		position := string(f.id)
		if s.ready { // it came before the connection was lost
			s.advance(position)
			return nil
		}
		s.started, s.ready, s.fresh = false, true, false
		s.mu.Lock()
		s.mu.owner, s.mu.void = s.settings, false
		s.mu.Unlock()
		return d.dispatch(&Ready{Position: position}, position)
	case "progress":
		return d.dispatch(&Progress{Position: string(f.id)}, string(f.id))
	case "reset":
		if s.fresh && !s.started {
			return nil // no row has come since the last one
		}
		return d.reset(gjson.GetBytes(f.data, "reason").Str)
	case "warnings":
		s.setWarnings(f.data)
		if s.plain {
			return d.passWarnings(f.data)
		}
	case wire.Expiring:
		d.expiring()
	case "error":
		var reply wire.ErrorReply
		if err := json.Unmarshal(f.data, &reply); err != nil {
			return fmt.Errorf("link: read the last event: %w", err)
		}
		return newError(&reply.Error, 0)
	}
	return nil
}

// begin handles the columns. If the last connection was lost among the initial rows, these start
// over.
func (d *dispatcher) begin(data []byte) error {
	var subscribed wire.Subscribed
	if err := json.Unmarshal(data, &subscribed); err != nil {
		return errors.Join(errForeign, fmt.Errorf("link: read the columns: %w", err))
	}
	d.subscription.id = subscribed.ID
	d.subscription.setWarnings(data)
	var err error
	if d.subscription.plain {
		err = d.announce(data)
	} else if d.rows, err = newCollector(subscribed.Columns); err != nil {
		err = errors.Join(errForeign, err)
	}
	if err != nil {
		return err
	}
	if d.subscription.started {
		return d.reset("the connection was lost before all initial rows had come")
	}
	return nil
}

// reset makes the subscription start over with initial rows, also after another lost connection.
func (d *dispatcher) reset(reason string) error {
	s := d.subscription
	s.started, s.ready, s.fresh = false, false, true
	s.mu.Lock()
	s.mu.void = true
	s.mu.Unlock()
	d.open = nil
	return d.dispatch(&Reset{Reason: reason}, "")
}

// flush delivers the collected rows.
func (d *dispatcher) flush() error {
	if d.rows == nil {
		return nil
	}
	event := d.rows.take()
	if event == nil {
		return nil
	}
	if _, initial := event.(*Initial); initial {
		d.subscription.started = true
		return d.dispatch(event, "")
	}
	if d.rows.cursor == "" {
		d.open = append(d.open, event)
		return nil
	}
	return d.dispatch(event, d.rows.cursor)
}

// dispatch delivers an event, after those that waited for its position.
func (d *dispatcher) dispatch(event Event, cursor string) error {
	s := d.subscription
	s.due, s.dueCursor = append(d.open, event), cursor
	d.open, d.delivered = nil, true
	return s.deliver(d.yield)
}

// deliver passes the due events to the loop. With the last one the subscription moves on to their
// position. If the loop is left before, the rest is delivered to the next one.
func (s *Subscription) deliver(yield func(Event, error) bool) error {
	for len(s.due) > 0 {
		if _, reset := s.due[0].(*Reset); !reset && s.settings.session.hasEnded() {
			return ErrUserChanged
		}
		event := s.due[0]
		if s.due = s.due[1:]; len(s.due) == 0 {
			s.advance(s.dueCursor)
		}
		if !yield(event, nil) {
			return errLeft
		}
	}
	return nil
}

func (s *Subscription) advance(cursor string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.cursor = cursor
}

// setWarnings replaces the warnings with those in the payload of an event.
func (s *Subscription) setWarnings(data []byte) {
	var texts []string
	for _, text := range gjson.GetBytes(data, "warnings").Array() {
		texts = append(texts, text.String())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.warnings = texts
}
