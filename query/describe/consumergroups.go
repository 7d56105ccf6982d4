package describe

import (
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/broker"
	"kalamlog.dev/kalam/query/result"
)

// ConsumerGroups returns the result of SHOW CONSUMER GROUPS. A group without offsets has one row.
func ConsumerGroups(groups []broker.Group) result.Table {
	text, number := expr.Text, expr.BigInt
	out := result.Table{Columns: columnsOf(fields(
		"group", text, "members", expr.Integer, "topic", text, "partition", expr.Integer, "offset", number,
		"log_start", number, "log_end", number, "lag", number, "updated", expr.TimestampTZ, "namespace", text, "table", text))}
	for _, g := range groups {
		if len(g.Offsets) == 0 {
			row := make([]expr.Value, len(out.Columns))
			row[0], row[1] = expr.TextOf(g.ID), integer(g.Members)
			out.Rows = append(out.Rows, row)
		}
		for _, o := range g.Offsets {
			out.Rows = append(out.Rows, []expr.Value{
				expr.TextOf(g.ID), integer(g.Members), expr.TextOf(o.Topic), integer(int(o.Partition)), bigint(o.Offset),
				bigint(o.Start), bigint(o.End), bigint(max(0, o.End-o.Offset)), expr.IntOf(expr.TimestampTZ, o.Updated),
				expr.TextOf(o.Table.Namespace), expr.TextOf(o.Table.Name),
			})
		}
	}
	return out
}

// Offsets returns the result of ALTER CONSUMER GROUP.
func Offsets(offsets []broker.Offset) result.Table {
	out := result.Table{Columns: columnsOf(fields("partition", expr.Integer, "offset", expr.BigInt))}
	for _, o := range offsets {
		out.Rows = append(out.Rows, []expr.Value{integer(int(o.Partition)), bigint(o.Offset)})
	}
	return out
}
