package subscribe

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// advance runs the steps of the subscription in order: reset, initial rows, attaching to the feed,
// and catching up. It returns when there are events, or without events once all further events come
// from the feed. If it returns an error, there may also be events that precede the error.
func (s *Subscription) advance(ctx context.Context) error {
	for {
		err := s.advanceQuery(ctx)
		if !errors.Is(err, errAltered) {
			return err
		}
		if err := s.followAlteration(); err != nil {
			return err
		}
	}
}

// followAlteration recompiles the query text for the current columns of its table. The subscriber
// receives the new columns, a reset and the current rows.
func (s *Subscription) followAlteration() error {
	t := s.registry.options.Materializer.Catalog().TableByID(s.table)
	if t == nil {
		return errDroppedTable(s.tableName)
	}
	query, err := s.compile(t)
	if err != nil {
		return err
	}
	s.restart(query, otherColumns)
	return nil
}

// restart replaces the query with one that may have different columns, and starts over.
func (s *Subscription) restart(query *liveQuery, reason string) {
	s.query, s.subscribedDue = query, true
	if s.result != nil {
		s.result.replace(query)
	}
	s.startOverBecause(reason)
}

// advanceQuery implements advance while the table still has the columns that s.query reads.
func (s *Subscription) advanceQuery(ctx context.Context) error {
	s.emitSubscribed()
	if s.result != nil {
		if err := s.refreshVisibility(ctx); err != nil {
			return err
		}
		s.emitSubscribed()
		return s.result.advance(ctx)
	}
	for {
		var err error
		switch {
		case s.subscribedDue: // refreshVisibility has replaced the query
			s.emitSubscribed()
		case s.stale.Load():
			if s.hasEvents() {
				return nil
			}
			err = s.refreshVisibility(ctx)
		case s.lostHistory():
			s.withdrawHistory()
		case s.changeover != nil:
			if err = s.changeOver(ctx); err == nil && s.hasEvents() {
				return nil
			}
		case s.resetReason != "":
			err = s.startOver(ctx)
		case s.initial != nil:
			done, failed := s.initial.read(ctx, s.batch(), s.budget())
			if !done || failed != nil {
				return failed
			}
			s.closeView()
		case s.inFiles:
			if s.hasEvents() && !s.readyDue {
				return nil
			}
			err = s.replayFiles(ctx)
		case s.receiver == nil:
			err = s.openChanges()
		case s.readyDue:
			s.batch().addPosition(Ready, s.tagged(s.from))
			s.readyDue = false
		case s.hasEvents():
			return nil
		case s.changes != nil:
			err = s.catchUp(ctx)
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// emitSubscribed adds the Subscribed event if the subscriber does not have the query's columns yet.
func (s *Subscription) emitSubscribed() {
	if s.subscribedDue {
		s.batch().addSubscribed(s.ID(), s.query)
		s.subscribedDue = false
	}
}

// budget returns the number of bytes of changes to read, and of events to collect, in one step.
// Changes, events and their encoded form together stay within BufferBytes, because nothing is read
// while events are being sent.
func (s *Subscription) budget() int { return max(1, s.registry.options.BufferBytes/4) }

// startOver adds the Reset event and opens a reader of the current rows.
func (s *Subscription) startOver(ctx context.Context) error {
	s.closeView() // if an earlier attempt was interrupted
	view, err := s.registry.options.Materializer.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	s.view = view
	if err := s.recompile(view.Catalog()); err != nil {
		return err
	}
	if err := s.openInitialRows(ctx); err != nil {
		return err
	}
	s.batch().addReset(s.resetReason, s.query.tagged(s.from))
	s.resetReason, s.readyDue = "", true
	return nil
}

// recompile compiles the query for the table's definition in c.
func (s *Subscription) recompile(c *catalog.Catalog) error {
	table := c.TableByID(s.table)
	if table == nil {
		return errDroppedTable(s.tableName)
	}
	query, err := s.query.recompile(table)
	if err != nil {
		return err
	}
	s.query = query
	return nil
}

// catchUp reads the log until there are events or the subscription has caught up with the feed. If
// the progress interval passes without events, it reports progress.
func (s *Subscription) catchUp(ctx context.Context) error {
	quiet, cancel := context.WithTimeout(ctx, s.registry.options.Progress)
	defer cancel()
	for {
		if len(s.changes.pending) > 0 && s.isOutdated() {
			return nil
		}
		err := s.emitPending()
		if s.request.Coalesce {
			s.coalesce()
		}
		if err != nil || s.hasEvents() && !s.canCoalesceMore(ctx) {
			return err
		}
		if len(s.changes.pending) > 0 {
			continue
		}
		if at := s.changes.position(); at.Covers(s.receivesFrom) {
			s.from = at
			s.closeLog()
			s.closeReplay()
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if quiet.Err() != nil {
			if !s.hasEvents() {
				s.emitProgress()
			}
			return nil
		}
		if err := s.registry.pollChanges(ctx, s.query.table, s.changes, s.budget()); problem.Is(err, problem.Trimmed) {
			s.from = s.changes.position()
			s.followTrim()
			return nil
		} else if err != nil {
			return err
		}
	}
}

// canCoalesceMore reports whether collected events may still be merged with later changes.
func (s *Subscription) canCoalesceMore(ctx context.Context) bool {
	return s.request.Coalesce && ctx.Err() == nil && s.out.size() < s.budget()/2
}

// receive waits for the feed's next events. It returns none if the subscription was detached from
// the feed and must read the log, or if it must re-evaluate its visibility.
func (s *Subscription) receive(ctx context.Context) (*Delivery, error) {
	for {
		waiting, attached := s.receiver.more()
		switch {
		case !attached:
			if at := s.receiver.resumePosition(); !s.from.Covers(at) {
				s.from = at
			}
			s.closeChanges()
			return nil, nil
		case waiting && s.isOutdated():
			return nil, nil
		case waiting:
			m := s.receiver.next()
			if m == nil {
				continue // the receiver was detached
			}
			s.held.Store(m)
			d := s.unseen(m)
			if d != nil && s.request.Coalesce {
				d = s.receiveWaiting(d)
			}
			if d != nil {
				return d, nil
			}
			s.releaseHeld()
		case s.stale.Load():
			return nil, nil
		default:
			if d, err := s.wait(ctx); d != nil || err != nil {
				return d, err
			}
		}
	}
}

// unseen returns the events of m that the subscriber does not have yet, or nil.
func (s *Subscription) unseen(m *message) *Delivery {
	if e := &m.delivery.Events[0]; e.Type == Progress {
		if sent, _ := s.sent(); sent.Covers(e.Cursor) {
			return nil
		}
		return m.delivery
	}
	if !s.overlaps {
		return m.delivery
	}
	s.overlaps = !m.start.Covers(log.PositionOf(s.from.Part(s.receiver.feed.group)))
	events := m.delivery.Events
	first := slices.IndexFunc(events, func(e Event) bool { return !s.from.Covers(e.Cursor) })
	switch first {
	case -1:
		return nil
	case 0:
		return m.delivery
	default:
		return &Delivery{Events: events[first:]}
	}
}

// emitProgress reports how far the log has been read, if that position has not been sent yet.
func (s *Subscription) emitProgress() {
	sent, _ := s.sent()
	if at := s.changes.position(); !sent.Covers(at) {
		s.batch().addPosition(Progress, s.tagged(at))
	}
}

// emitPending converts pending changes to events, up to the budget.
func (s *Subscription) emitPending() error {
	defer func() {
		if !s.hasEvents() {
			s.releaseDelivery()
		}
	}()
	for len(s.changes.pending) > 0 && s.batch().size() < s.budget() {
		if err := s.emitChange(s.changes.take()); err != nil {
			return err
		}
	}
	return nil
}

// emitChange appends the event of a change.
func (s *Subscription) emitChange(r log.Record) error {
	if s.replay != nil {
		s.replay.SkipTo(r.Partition.ID, r.Offset+1)
	}
	if r.Data == nil { // purged
		return nil
	}
	c, err := row.DecodeChange(r)
	if err != nil {
		return fmt.Errorf("decode change %d of partition %d of %s: %w", r.Offset, r.Partition.ID, s.tableName, err)
	}
	return s.emitDecoded(&c, func() log.Position { return s.tagged(s.changes.cursor()) })
}

func (s *Subscription) emitDecoded(c *row.Change, cursor func() log.Position) error {
	if newest := s.query.table.Schema().Version; c.Schema > newest || c.OldSchema > newest {
		if err := s.recompile(s.registry.options.Materializer.Catalog()); err != nil {
			return err
		}
	}
	rows, err := decodeRows(s.query.table, *c)
	if err != nil {
		return err
	}
	return s.query.emit(s.batch(), rows, cursor)
}
