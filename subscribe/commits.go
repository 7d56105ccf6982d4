package subscribe

import (
	"context"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/subscribe/event"
)

// Commits reads a subscription for a subscriber that applies its events at every cursor. The changes of a
// materialized view have a cursor only at the end of a commit. If the query omits the last change of the
// commit, a Progress event follows, which has no payload.
type Commits struct {
	sub      *Subscription
	ofView   bool
	withheld log.Position // the cursor of the last event, if it was removed
	end      log.Position // of the commit of the last cursor that was removed
}

// Commits returns a reader that takes the place of s.Next.
func (s *Subscription) Commits() *Commits {
	s.pullKind = pullCommits
	return &Commits{sub: s, ofView: s.table != nil && s.table.isMaterialized()}
}

func (s *tableQuery) isMaterialized() bool {
	t := s.registry.options.Materializer.Catalog().TableByID(s.guard.Table())
	return t != nil && t.IsMaterialized()
}

// Next is like Subscription.Next.
func (c *Commits) Next(ctx context.Context) (*event.Delivery, error) {
	d, err := c.await(ctx)
	if c.sub.table == nil { // it may have moved to a host, which removes the cursors
		c.ofView, c.withheld = false, log.Position{}
	}
	if err != nil || !c.ofView {
		return d, err
	}
	events := make([]event.Event, 0, len(d.Events)) // other subscribers share d
	for _, e := range d.Events {
		if e.Type == event.Warnings { // it does not end the open commit
			events = append(events, e)
			continue
		}
		change := e.IsRow() && e.MovesCursor()
		if change && !c.withheld.IsZero() && !c.end.Covers(e.Cursor) && !c.sub.request.Coalesce { // which merges commits
			events = append(events, c.progress())
		}
		c.withheld = log.Position{}
		if change {
			if err := c.withhold(&e); err != nil {
				return nil, err
			}
		}
		events = append(events, e)
	}
	return &event.Delivery{Events: events}, nil
}

// await waits for events, or for the end of the open commit. It polls, because changes that the query
// omits wake nobody.
func (c *Commits) await(ctx context.Context) (*event.Delivery, error) {
	for wait := time.Millisecond; !c.withheld.IsZero(); wait = min(2*wait, time.Minute) {
		if (setMember{c.sub}).IsAt(c.end) {
			return &event.Delivery{Events: []event.Event{c.progress()}}, nil
		}
		limited, cancel := context.WithTimeout(ctx, wait)
		d, err := c.sub.Next(limited)
		expired := ctx.Err() == nil && event.IsEndOf(limited, err)
		cancel()
		if !expired {
			return d, err
		}
	}
	return c.sub.Next(ctx)
}

func (c *Commits) progress() event.Event {
	return event.Event{Type: event.Progress, Cursor: c.withheld}
}

// withhold removes the cursor of a change that does not end its commit.
func (c *Commits) withhold(e *event.Event) error {
	r, table := c.sub.registry, c.sub.table.guard.Table()
	part := e.Cursor.Part(r.log.TableGroup(table))
	if part.Seen == 0 || part.Index == 1 { // the latter is from data files, which have no entries
		return nil
	}
	c.withheld, e.Cursor, part.Seen = e.Cursor, log.Position{}, 0
	if c.end.Covers(c.withheld) {
		return nil
	}
	span, err := r.options.Materializer.Readiness().FirstSpan(table, func(s matview.Span) bool { return s.To >= part.Index })
	if span.From <= part.Index && !span.IsOpen() {
		part.Index = span.To
	}
	c.end = log.PositionOf(part)
	return err
}
