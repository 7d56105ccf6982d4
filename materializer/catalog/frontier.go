package catalog

import "slices"

// Frontier tells the readers of a view with a lateness which of its rows can still change.
type Frontier struct {
	Times  []ResultTime `json:"times,omitempty"`
	Prompt bool         `json:"prompt,omitempty"` // events pass as they arrive, so a reader can judge their other times
}

// ResultTime is a column that follows the watermark. Durations are microseconds.
type ResultTime struct {
	Column int    `json:"column"`           // the position in QueryColumns
	Lag    int64  `json:"lag"`              // by which it can trail the watermark in a future change
	Leaves *int64 `json:"leaves,omitempty"` // the ttl removes a row no sooner than this after it
}

// EventTime describes the events of a Source, if it has any.
type EventTime struct {
	Timed    bool  `json:"timed"`
	Computed bool  `json:"computed,omitempty"` // the time is an expression
	Column   int64 `json:"column,omitempty"`   // otherwise it is this one of Source.Columns
	Relayed  bool  `json:"relayed,omitempty"`  // the source gets them from a view that revises or delays rows
}

// LagOf returns ResultTime.Lag for the event time of a reader of the view t, if it has one.
func (f *Frontier) LagOf(t *Table, e EventTime) (int64, bool) {
	if f == nil || e.Computed {
		return 0, false
	}
	columns := t.QueryColumns()
	i := slices.IndexFunc(f.Times, func(r ResultTime) bool { return int64(columns[r.Column].ID) == e.Column })
	if i < 0 {
		return 0, false
	}
	return f.Times[i].Lag, true
}
