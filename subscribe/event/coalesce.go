package event

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/log"
)

// netChange is the combined effect of several changes to one row.
type netChange struct {
	key           string
	before, after []byte   // the row as JSON; nil: the subscriber does not have it
	transition    string   // of an insert or a delete
	meta          Metadata // of the last change
}

// merge returns the net change of c and next, a later change of the same row.
func (c *netChange) merge(next *netChange) *netChange {
	sum := &netChange{key: c.key, before: c.before, after: next.after, transition: next.transition, meta: next.meta}
	if c.before == nil && c.after != nil {
		sum.transition = c.transition // report how the row first appeared
	}
	return sum
}

// SetNetChange stores the net change of the most recently added event, whose rows are still in
// b.Before and b.After. key identifies the row.
func (b *Batch) SetNetChange(key []byte, how string, meta Metadata) {
	last := &b.events[len(b.events)-1]
	c := &netChange{key: string(key), transition: how, meta: meta}
	switch last.Type {
	case Inserted:
		c.after = bytes.Clone(b.After)
	case Deleted:
		c.before = bytes.Clone(b.After)
	default:
		c.before, c.after = bytes.Clone(b.Before), bytes.Clone(b.After)
	}
	last.net = c
}

// addNetChange adds the event of a net change, unless the row is unchanged.
func (b *Batch) addNetChange(c *netChange) {
	switch {
	case c.before == nil && c.after == nil, bytes.Equal(c.before, c.after):
		return
	case c.before == nil:
		b.AddRow(Inserted, c.transition, c.after, c.meta, log.Position{})
	case c.after == nil:
		b.AddRow(Deleted, c.transition, c.before, c.meta, log.Position{})
	default:
		b.AddUpdate(c.before, c.after, c.meta, log.Position{})
	}
	b.events[len(b.events)-1].net = c
}

// AddCoalesced adds events with the changes of each row merged, ordered by each row's last change.
// Only the last event has a cursor, because before that event the subscriber has some rows in a
// later state than others. If no event remains, it adds a Progress event with that cursor, unless
// that lies within a commit.
func (b *Batch) AddCoalesced(events []Event) {
	var (
		sums   []*netChange
		places = make(map[string]int, len(events)) // index in sums
		end    log.Position
	)
	for i := range events {
		if events[i].MovesCursor() {
			end = events[i].Cursor
		}
		c := events[i].net
		if c == nil {
			continue
		}
		if at, known := places[c.key]; known {
			sums[at], c = nil, sums[at].merge(c)
		}
		places[c.key] = len(sums)
		sums = append(sums, c)
	}
	before := len(b.events)
	for _, c := range sums {
		if c != nil {
			b.addNetChange(c)
		}
	}
	if len(b.events) > before {
		b.events[len(b.events)-1].Cursor = end
	} else if !slices.ContainsFunc(end.Parts(), func(p log.Part) bool { return p.Seen > 0 }) {
		b.AddPosition(Progress, end)
	}
}
