package subscribe

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/event"
)

// heldRows are the rows that a subscriber has, by id. An event that does not fit them is an error.
type heldRows struct {
	rows    map[string]string // id to JSON
	cursor  log.Position
	ready   bool
	changes map[string]bool // partition/offset of each change received
}

func newHeldRows() *heldRows { return &heldRows{rows: map[string]string{}, changes: map[string]bool{}} }

// rowID returns the id of a row.
func rowID(raw json.RawMessage) string {
	var r struct{ ID json.RawMessage }
	if err := json.Unmarshal(raw, &r); err != nil {
		return "broken: " + string(raw)
	}
	return string(r.ID)
}

func (f *heldRows) apply(e received) error {
	var p struct {
		Row, Old, New json.RawMessage
		Transition    string
		Partition     int
		Offset        uint64
	}
	if err := json.Unmarshal([]byte(e.Data), &p); err != nil {
		return fmt.Errorf("payload %s: %w", e.Data, err)
	}
	switch e.Type {
	case event.Reset:
		f.rows, f.ready = map[string]string{}, false
	case event.InitialRow:
		if f.ready {
			return fmt.Errorf("initial row after ready: %s", e.Data)
		}
		return f.put(p.Row)
	case event.Ready:
		f.ready = true
	case event.Inserted, event.Updated, event.Deleted:
		if err := f.change(e, p.Row, p.Old, p.New); err != nil {
			return err
		}
		place := fmt.Sprint(p.Partition, "/", p.Offset)
		if f.changes[place] {
			return fmt.Errorf("change %s told twice", place)
		}
		f.changes[place] = true
	case event.Failed:
		return fmt.Errorf("failed: %s", e.Data)
	default:
	}
	if !e.Cursor.IsZero() {
		if f.cursor.Covers(e.Cursor) && f.cursor.String() != e.Cursor.String() {
			return fmt.Errorf("cursor went back from %s to %s", f.cursor, e.Cursor)
		}
		f.cursor = e.Cursor
	}
	return nil
}

func (f *heldRows) change(e received, row, before, after json.RawMessage) error {
	if !f.ready {
		return fmt.Errorf("%s before ready", e.Type)
	}
	switch e.Type {
	case event.Inserted:
		return f.put(row)
	case event.Deleted:
		return f.take(row)
	default:
		if string(before) == string(after) {
			return fmt.Errorf("update without a difference: %s", e.Data)
		}
		if err := f.take(before); err != nil {
			return err
		}
		return f.put(after)
	}
}

func (f *heldRows) put(row json.RawMessage) error {
	id := rowID(row)
	if held, ok := f.rows[id]; ok {
		return fmt.Errorf("row %s is held as %s already", row, held)
	}
	f.rows[id] = string(row)
	return nil
}

func (f *heldRows) take(row json.RawMessage) error {
	id := rowID(row)
	if held := f.rows[id]; held != string(row) {
		return fmt.Errorf("%s is taken away, held is %q", row, held)
	}
	delete(f.rows, id)
	return nil
}

// changes are a table's changes, read from the log in the simplest way.
type changes struct {
	table *catalog.Table
	all   []row.Change // in order
}

func readChanges(t testing.TB, r *rig, table *catalog.Table) *changes {
	t.Helper()
	c := &changes{table: table}
	for i := range table.Partitions {
		p := log.Partition{Table: table.ID, ID: log.PartitionID(i)}
		for at := log.Offset(0); at < r.log.End(p); {
			records, err := r.log.Read(p, at, 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			for _, record := range records {
				change, err := row.DecodeChange(record)
				if err != nil {
					t.Fatal(err)
				}
				c.all = append(c.all, change)
			}
			at += log.Offset(len(records))
		}
	}
	slices.SortFunc(c.all, func(a, b row.Change) int {
		return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Partition.ID, b.Partition.ID), cmp.Compare(a.Offset, b.Offset))
	})
	return c
}

// rowsAt returns the rows at cursor by key.
func (c *changes) rowsAt(t testing.TB, cursor log.Position) map[string]row.Row {
	t.Helper()
	state := map[string]row.Row{}
	index, seen := log.Index(0), uint32(0)
	for _, change := range c.all {
		if change.Index != index {
			index, seen = change.Index, 0
		}
		seen++
		if !cursor.Covers(log.PositionOf(log.Part{Group: 1, Index: index, Seen: seen})) {
			break
		}
		if change.New == nil {
			delete(state, string(change.Key))
			continue
		}
		row, err := c.table.DecodeRow(change.New)
		if err != nil {
			t.Fatal(err)
		}
		state[string(change.Key)] = row
	}
	return state
}

// at returns the rows that match at cursor, as a subscriber has them.
func (c *changes) at(t testing.TB, q modelQuery, cursor log.Position) map[string]string {
	t.Helper()
	held := map[string]string{}
	for _, row := range c.rowsAt(t, cursor) {
		if ok, err := q.filter.Match(row); err != nil {
			t.Fatal(err)
		} else if ok {
			id, text := q.project(row)
			held[id] = text
		}
	}
	return held
}
