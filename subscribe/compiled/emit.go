package compiled

import (
	"bytes"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/event"
)

// The transitions of Inserted and Deleted. They distinguish a row that was inserted or deleted from
// one that only entered or left the set of matching rows.
const (
	transitionInsert = "insert"
	transitionEnter  = "enter"
	transitionDelete = "delete"
	transitionLeave  = "leave"
)

// Change is a change with its rows decoded for one schema version of the table.
type Change struct {
	row.Change
	Before, After datum.Row // nil: no row
}

// Decode decodes the rows of c.
func Decode(t *catalog.Table, c row.Change) (*Change, error) {
	r := &Change{Change: c}
	for _, side := range [...]struct {
		raw []byte
		row *datum.Row
	}{{c.Old, &r.Before}, {c.New, &r.After}} {
		if side.raw == nil {
			continue
		}
		row, err := t.DecodeRow(side.raw)
		if err != nil {
			return nil, fmt.Errorf("decode row of %s: %w", t.QualifiedName(), err)
		}
		*side.row = row
	}
	return r, nil
}

// Emit appends the event that c causes for q, if any. It is the complete path from a change to its
// event, and it modifies only b. It calls cursor only if there is an event. An error is either a
// *problem.Error of the query, such as a division by zero, or reports a corrupt row.
func (q *Query) Emit(b *event.Batch, c *Change, cursor func() log.Position) error {
	oldMatch, err := q.MatchOrNone(c.Before)
	if err != nil {
		return err
	}
	newMatch, err := q.MatchOrNone(c.After)
	if err != nil {
		return err
	}
	return q.EmitMatched(b, c, oldMatch, newMatch, cursor)
}

// EmitMatched is like Emit, for a caller that already knows whether the subscriber had the row
// before the change and has it afterward.
func (q *Query) EmitMatched(b *event.Batch, c *Change, oldMatch, newMatch bool, cursor func() log.Position) error {
	var err error
	meta := event.Metadata{Partition: c.Partition.ID, Offset: c.Offset, Timestamp: c.Timestamp}
	t, before := eventOf(c.Op, oldMatch, newMatch), b.Len()
	switch t.typ {
	case event.Inserted:
		err = q.emitRow(b, t, c.After, meta, cursor)
	case event.Deleted:
		err = q.emitRow(b, t, c.Before, meta, cursor)
	case event.Updated:
		err = q.emitUpdate(b, c.Before, c.After, meta, cursor)
	default:
		return nil
	}
	if q.key.coalesce && b.Len() > before {
		b.SetNetChange(c.Key, t.transition, meta)
	}
	return err
}

// MatchOrNone reports whether row matches. A nil row does not match.
func (q *Query) MatchOrNone(row datum.Row) (bool, error) {
	if row == nil {
		return false, nil
	}
	return q.Match(row)
}

// rowEvent is the event that a change causes. The zero value means no event.
type rowEvent struct {
	typ        event.Type
	transition string // "transition" in the payload
}

// eventOf returns the event of a change, given whether the filter matches the old row and the new
// row. A row that does not exist does not match.
func eventOf(op row.ChangeOp, oldMatch, newMatch bool) rowEvent {
	switch {
	case oldMatch && newMatch:
		return rowEvent{typ: event.Updated}
	case newMatch && op == row.Inserted:
		return rowEvent{typ: event.Inserted, transition: transitionInsert}
	case newMatch:
		return rowEvent{typ: event.Inserted, transition: transitionEnter}
	case oldMatch && op == row.Deleted:
		return rowEvent{typ: event.Deleted, transition: transitionDelete}
	case oldMatch:
		return rowEvent{typ: event.Deleted, transition: transitionLeave}
	}
	return rowEvent{}
}

func (q *Query) emitRow(b *event.Batch, t rowEvent, row datum.Row, meta event.Metadata, cursor func() log.Position) error {
	var err error
	if b.After, err = q.appendRow(b.After[:0], row); err != nil {
		return err
	}
	b.AddRow(t.typ, t.transition, b.After, meta, q.cursorAt(cursor()))
	return nil
}

// emitUpdate appends an update, unless the selected columns are unchanged.
func (q *Query) emitUpdate(b *event.Batch, before, after datum.Row, meta event.Metadata, cursor func() log.Position) error {
	var err error
	if b.Before, err = q.appendRow(b.Before[:0], before); err != nil {
		return err
	}
	if b.After, err = q.appendRow(b.After[:0], after); err != nil {
		return err
	}
	if !bytes.Equal(b.Before, b.After) {
		b.AddUpdate(b.Before, b.After, meta, q.cursorAt(cursor()))
	}
	return nil
}

// cursorAt returns the cursor of an event at p. It is zero if the event has no position. A position
// that has a tag keeps it.
func (q *Query) cursorAt(p log.Position) log.Position {
	if p.IsZero() || p.Tag() != 0 {
		return p
	}
	return q.Tagged(p)
}

// EmitInitialRow appends row if it matches.
func (q *Query) EmitInitialRow(b *event.Batch, row datum.Row, meta event.Metadata) error {
	if ok, err := q.Match(row); !ok || err != nil {
		return err
	}
	return q.emitRow(b, rowEvent{typ: event.InitialRow}, row, meta, NoCursor)
}

// EmitUnchanged appends the event of a row that has entered or left q without being written.
func (q *Query) EmitUnchanged(b *event.Batch, entered bool, r datum.Row, meta event.Metadata) error {
	return q.emitRow(b, eventOf(row.Updated, !entered, entered), r, meta, NoCursor)
}

// NoCursor is the cursor function for events without a position.
func NoCursor() log.Position { return log.Position{} }

// MayMatch reports whether q matches a row, or fails on it.
func (q *Query) MayMatch(row row.Row) bool {
	ok, err := q.Match(row)
	return ok || err != nil
}
