package postgres

import (
	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/subscribe"
)

// eventRows converts the events of a live query to rows.
type eventRows struct {
	out      stream
	columns  []pgvalue.Column // of the query
	progress bool             // send every Progress event

	announced  string // the columns of the Subscribed event
	ready      bool   // the snapshot is complete
	positioned bool   // the last row had a position
	values     []datum.Value
}

func (r *eventRows) describe() (columns []query.Column) {
	text := pgvalue.Builtin(pgvalue.Text)
	for _, c := range append([]pgvalue.Column{{Name: "_position", Type: text}, {Name: "_operation", Type: text}}, r.columns...) {
		c.Table, c.Number = 0, 0 // unlike the table's column, it can always be NULL
		columns = append(columns, query.Column{Name: c.Name, Type: c.Type.Held.String(), Postgres: &c})
	}
	return columns
}

func (r *eventRows) send(e *subscribe.Event) error {
	var position datum.Value
	if e.MovesCursor() || e.Type == subscribe.Reset {
		position = datum.TextOf(e.Cursor.String())
	}
	operation, member := string(e.Type), "row"
	switch e.Type {
	case subscribe.Failed:
		return e.Problem
	case subscribe.Subscribed:
		before := r.announced
		if r.announced = gjson.GetBytes(e.Data, "columns").Raw; before != "" && before != r.announced {
			return pgError("0A000", "the columns of the subscription have changed").WithHint("subscribe again")
		}
		return nil
	case subscribe.InitialRow:
		operation = "snapshot"
	case subscribe.Ready, subscribe.Reset:
		r.ready = e.Type == subscribe.Ready
	case subscribe.Updated:
		if err := r.row(datum.Value{}, "update_old", gjson.GetBytes(e.Data, "old")); err != nil {
			return err
		}
		operation, member = "update_new", "new"
	case subscribe.Progress:
		if r.positioned && !r.progress {
			return nil
		}
	}
	return r.row(position, operation, gjson.GetBytes(e.Data, member))
}

// row sends the members of object, or NULLs if the event has no row.
func (r *eventRows) row(position datum.Value, operation string, object gjson.Result) error {
	r.values, r.positioned = append(r.values[:0], position, datum.TextOf(operation)), !position.IsNull()
	r.values = append(r.values, make([]datum.Value, len(r.columns))...)
	values, columns := r.values[2:], r.columns
	var err error
	object.ForEach(func(_, member gjson.Result) bool {
		values[0], err = eventValue(member, columns[0].Type)
		values, columns = values[1:], columns[1:]
		return err == nil && len(values) > 0
	})
	if err != nil {
		return err
	}
	return r.out.Row(r.values)
}

func eventValue(member gjson.Result, t pgvalue.Type) (_ datum.Value, err error) {
	switch {
	case member.Type == gjson.Null:
		return datum.Value{}, nil
	case t.Held.Kind == datum.Text || t.Held.Kind.IsJSON(): // an enum may have gained labels
		return datum.StringOf(t.Held.Kind, member.String()), nil
	case t.Held.Kind == datum.Decimal:
		return pgvalue.ParseText(member.String(), t, nil)
	case t.IsArray():
		members := member.Array()
		values := make([]datum.Value, len(members))
		for i := 0; i < len(values) && err == nil; i++ {
			values[i], err = eventValue(members[i], t.Element())
		}
		return datum.ListOf(values), err
	}
	return datum.FromJSON([]byte(member.Raw), t.Held)
}
