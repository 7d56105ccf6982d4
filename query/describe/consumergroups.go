package describe

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/admin/broker"
	"kalamlog.dev/kalam/query/call/result"
)

// ConsumerGroups returns the result of SHOW CONSUMER GROUPS. A group without offsets has one row.
func ConsumerGroups(groups []broker.Group) result.Table {
	text, number := datum.Text, datum.BigInt
	out := result.Table{Columns: columnsOf(fields(
		"group", text, "members", datum.Integer, "topic", text, "partition", datum.Integer, "offset", number,
		"log_start", number, "log_end", number, "lag", number, "updated", datum.TimestampTZ, "namespace", text, "table", text))}
	for _, g := range groups {
		if len(g.Offsets) == 0 {
			row := make([]datum.Value, len(out.Columns))
			row[0], row[1] = datum.TextOf(g.ID), integer(g.Members)
			out.Rows = append(out.Rows, row)
		}
		for _, o := range g.Offsets {
			var start, end, lag datum.Value
			if o.End >= 0 {
				start, end, lag = bigint(o.Start), bigint(o.End), bigint(max(0, o.End-o.Offset))
			}
			out.Rows = append(out.Rows, []datum.Value{
				datum.TextOf(g.ID), integer(g.Members), datum.TextOf(o.Topic), integer(int(o.Partition)), bigint(o.Offset),
				start, end, lag, datum.IntOf(datum.TimestampTZ, o.Updated),
				datum.TextOf(o.Table.Namespace), datum.TextOf(o.Table.Name),
			})
		}
	}
	return out
}

// Offsets returns the result of ALTER CONSUMER GROUP.
func Offsets(offsets []broker.Offset) result.Table {
	out := result.Table{Columns: columnsOf(fields("partition", datum.Integer, "offset", datum.BigInt))}
	for _, o := range offsets {
		out.Rows = append(out.Rows, []datum.Value{integer(int(o.Partition)), bigint(o.Offset)})
	}
	return out
}
