package rowop

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

var errGrown = problem.New(problem.Serialization, "the scale of a NUMERIC column has changed during the write").WithHint("repeat the write")

// earlierRow presents a row with the types that it had before a plain NUMERIC column has grown. An open
// transaction therefore commits the values that it has computed.
type earlierRow struct {
	table *catalog.Table // without the later schemas
	now   *row.Schema
	row   row.Row
	lost  bool // a value was read that its earlier type cannot hold
}

func newEarlierRow(t *catalog.Table, r row.Row, version uint32) *earlierRow {
	then := t.Copy()
	then.Versions = t.Versions[:version]
	return &earlierRow{table: then, now: t.Schema(), row: r}
}

// Column implements datum.Row.
func (r *earlierRow) Column(i int) datum.Value {
	c := &r.table.Schema().Columns[i]
	place := r.now.ColumnByID(c.ID)
	if place < 0 {
		r.lost = true
		return datum.Value{}
	}
	v, t := r.row.Column(place), r.now.Columns[place].Type
	if t.Equal(c.Type) {
		return v
	}
	v, err := datum.AssignValue(v, c.Type)
	r.lost = r.lost || err != nil || !t.GrownFrom(c.Type)
	return v
}
