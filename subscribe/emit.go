package subscribe

import (
	"bytes"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// rowChange is a change with its rows decoded for one schema version of the table.
type rowChange struct {
	row.Change
	before, after datum.Row // nil: no row
}

// decodeRows decodes the rows of c.
func decodeRows(t *catalog.Table, c row.Change) (*rowChange, error) {
	r := &rowChange{Change: c}
	for _, side := range [...]struct {
		raw []byte
		row *datum.Row
	}{{c.Old, &r.before}, {c.New, &r.after}} {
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

// emit appends the event that c causes for q, if any. It is the complete path from a change to its
// event, and it modifies only b. It calls cursor only if there is an event. An error is either a
// *problem.Error of the query, such as a division by zero, or reports a corrupt row.
func (q *liveQuery) emit(b *batch, c *rowChange, cursor func() log.Position) error {
	oldMatch, err := q.matchOrNone(c.before)
	if err != nil {
		return err
	}
	newMatch, err := q.matchOrNone(c.after)
	if err != nil {
		return err
	}
	return q.emitMatched(b, c, oldMatch, newMatch, cursor)
}

// emitMatched is like emit, for a caller that already knows whether the subscriber had the row
// before the change and has it afterward.
func (q *liveQuery) emitMatched(b *batch, c *rowChange, oldMatch, newMatch bool, cursor func() log.Position) error {
	var err error
	meta := metadata{partition: c.Partition.ID, offset: c.Offset, timestamp: c.Timestamp}
	t, before := eventOf(c.Op, oldMatch, newMatch), len(b.events)
	switch t.typ {
	case Inserted:
		err = q.emitRow(b, t, c.after, meta, cursor)
	case Deleted:
		err = q.emitRow(b, t, c.before, meta, cursor)
	case Updated:
		err = q.emitUpdate(b, c.before, c.after, meta, cursor)
	default:
		return nil
	}
	if q.coalesce && len(b.events) > before {
		b.setNetChange(c.Key, t.transition, meta)
	}
	return err
}

// matchOrNone reports whether row matches. A nil row does not match.
func (q *liveQuery) matchOrNone(row datum.Row) (bool, error) {
	if row == nil {
		return false, nil
	}
	return q.match(row)
}

// rowEvent is the event that a change causes. The zero value means no event.
type rowEvent struct {
	typ        EventType
	transition string // "transition" in the payload
}

// eventOf returns the event of a change, given whether the filter matches the old row and the new
// row. A row that does not exist does not match.
func eventOf(op row.ChangeOp, oldMatch, newMatch bool) rowEvent {
	switch {
	case oldMatch && newMatch:
		return rowEvent{typ: Updated}
	case newMatch && op == row.Inserted:
		return rowEvent{typ: Inserted, transition: transitionInsert}
	case newMatch:
		return rowEvent{typ: Inserted, transition: transitionEnter}
	case oldMatch && op == row.Deleted:
		return rowEvent{typ: Deleted, transition: transitionDelete}
	case oldMatch:
		return rowEvent{typ: Deleted, transition: transitionLeave}
	}
	return rowEvent{}
}

func (q *liveQuery) emitRow(b *batch, t rowEvent, row datum.Row, meta metadata, cursor func() log.Position) error {
	var err error
	if b.after, err = q.appendRow(b.after[:0], row); err != nil {
		return err
	}
	b.addRow(t.typ, t.transition, b.after, meta, q.cursorAt(cursor()))
	return nil
}

// emitUpdate appends an update, unless the selected columns are unchanged.
func (q *liveQuery) emitUpdate(b *batch, before, after datum.Row, meta metadata, cursor func() log.Position) error {
	var err error
	if b.before, err = q.appendRow(b.before[:0], before); err != nil {
		return err
	}
	if b.after, err = q.appendRow(b.after[:0], after); err != nil {
		return err
	}
	if !bytes.Equal(b.before, b.after) {
		b.addUpdate(b.before, b.after, meta, q.cursorAt(cursor()))
	}
	return nil
}

// cursorAt returns the cursor of an event at p. It is zero if the event has no position. A position
// that has a tag keeps it.
func (q *liveQuery) cursorAt(p log.Position) log.Position {
	if p.IsZero() || p.Tag() != 0 {
		return p
	}
	return q.tagged(p)
}

// emitInitialRow appends row if it matches.
func (q *liveQuery) emitInitialRow(b *batch, row datum.Row, meta metadata) error {
	if ok, err := q.match(row); !ok || err != nil {
		return err
	}
	return q.emitRow(b, rowEvent{typ: InitialRow}, row, meta, noCursor)
}
