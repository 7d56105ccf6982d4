package livetable

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

const (
	// maxKept is how many rows of a query without ORDER BY are kept. Older ones are only counted.
	maxKept = 10_000

	// fresh is how long a row is marked after a change.
	fresh = 1500 * time.Millisecond
)

// mark says what has happened to a row.
type mark uint8

const (
	unmarked mark = iota
	entered
	changed
)

// row is a row of the result.
type row struct {
	text   string // a JSON object, the columns in their order
	number uint64 // ascending in a table whose rows have no order of their own
	mark   mark
	until  time.Time // of the mark
}

// table is the result of a live query, kept up to date by its events.
type table struct {
	columns []wire.Column
	rows    []*row
	byText  map[string][]*row // of a table without an order: its events name rows by their values
	others  int               // rows that are not kept
	ordered bool              // events say where their rows stand
	ready   bool              // the initial rows have come
	settled bool              // no event belongs together with one that has not come
	lost    string            // why there is no connection; empty: there is one
	warning string            // the first one of the server; empty: none
	last    uint64            // number of the newest row
	marked  time.Time         // when the last mark ends
	dirty   bool              // something is not drawn yet
	hidden  int               // number of leading rows that the last frame did not show
}

func newTable() *table { return &table{byText: make(map[string][]*row), settled: true} }

// change is the payload of an event about a row.
type change struct {
	Row      json.RawMessage `json:"row"`
	Old      json.RawMessage `json:"old"`
	New      json.RawMessage `json:"new"`
	Index    *int            `json:"index"`
	OldIndex *int            `json:"old_index"`
}

// apply changes the table as an event says. It ignores events that it does not know.
func (t *table) apply(e wire.LiveEvent, now time.Time) error {
	t.dirty = true
	t.lost = ""
	switch e.Event {
	case "row", "insert", "update", "delete":
		t.settled = !t.ready || e.Position != ""
		return t.change(e, now)
	case "subscribed":
		var s wire.Subscribed
		if err := json.Unmarshal(e.Data, &s); err != nil {
			return err
		}
		t.columns, t.warning = s.Columns, cmp.Or(s.Warnings...)
	case "warnings":
		var w struct{ Warnings []string }
		if err := json.Unmarshal(e.Data, &w); err != nil {
			return err
		}
		t.warning = cmp.Or(w.Warnings...)
	case "reset":
		*t = table{columns: t.columns, warning: t.warning, byText: make(map[string][]*row), dirty: true}
	case Lost:
		var lost struct{ Message string }
		if err := json.Unmarshal(e.Data, &lost); err != nil {
			return err
		}
		t.lost = lost.Message
	case "ready":
		t.ready, t.settled = true, true
	case "progress":
		t.settled = true
	}
	return nil
}

var errPlace = errors.New("a row has a place that the result does not have")

func (t *table) change(e wire.LiveEvent, now time.Time) error {
	var c change
	if err := json.Unmarshal(e.Data, &c); err != nil {
		return err
	}
	t.ordered = c.Index != nil
	r := &row{text: string(c.Row)}
	switch e.Event {
	case "insert":
		r.mark = entered
	case "update":
		r.text, r.mark = string(c.New), changed
	}
	if r.mark != unmarked {
		r.until = now.Add(fresh)
		t.marked = r.until
	}
	if t.ordered {
		return t.place(e.Event, c, r)
	}
	switch e.Event {
	case "update":
		t.replace(string(c.Old), r)
	case "delete":
		t.remove(r.text)
	default:
		t.add(r)
	}
	return nil
}

// place changes a list in which events say where their rows stand.
func (t *table) place(event string, c change, r *row) error {
	if event == "update" || event == "delete" {
		from := *c.Index
		if c.OldIndex != nil {
			from = *c.OldIndex
		}
		if from < 0 || from >= len(t.rows) {
			return errPlace
		}
		t.rows = slices.Delete(t.rows, from, from+1)
	}
	if event == "delete" {
		return nil
	}
	if *c.Index < 0 || *c.Index > len(t.rows) {
		return errPlace
	}
	t.rows = slices.Insert(t.rows, *c.Index, r)
	return nil
}

// add puts a row behind the others.
func (t *table) add(r *row) {
	if len(t.rows) == maxKept { // many at once, because the rest has to move
		for _, old := range t.rows[:maxKept/10] {
			t.unname(old)
		}
		t.rows = slices.Delete(t.rows, 0, maxKept/10)
		t.others += maxKept / 10
	}
	t.last++
	r.number = t.last
	t.rows = append(t.rows, r)
	t.byText[r.text] = append(t.byText[r.text], r)
}

// remove takes a row away. Of equal rows it does not matter which.
func (t *table) remove(text string) {
	if i, ok := t.find(text); ok {
		t.forget(i)
	} else if t.others > 0 {
		t.others--
	}
}

// replace puts r in the place of a row. If nobody would see that there, r goes behind the others.
func (t *table) replace(old string, r *row) {
	i, ok := t.find(old)
	if !ok || i < t.hidden {
		t.remove(old)
		t.add(r)
		return
	}
	r.number = t.rows[i].number
	t.forget(i)
	t.rows = slices.Insert(t.rows, i, r)
	t.byText[r.text] = append(t.byText[r.text], r)
}

// find returns the index of the newest row with a text.
func (t *table) find(text string) (index int, ok bool) {
	same := t.byText[text]
	if len(same) == 0 {
		return 0, false
	}
	return slices.BinarySearchFunc(t.rows, same[len(same)-1].number, func(r *row, number uint64) int {
		return int(int64(r.number) - int64(number))
	})
}

// forget drops the row at an index.
func (t *table) forget(i int) {
	t.unname(t.rows[i])
	t.rows = slices.Delete(t.rows, i, i+1)
}

// unname takes a row out of byText.
func (t *table) unname(r *row) {
	same := t.byText[r.text]
	if len(same) == 1 {
		delete(t.byText, r.text)
		return
	}
	at := slices.Index(same, r)
	t.byText[r.text] = slices.Delete(same, at, at+1)
}
