package describe

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

func (s *System) lockTables() []*duck.Computed {
	text, number := expr.Text, expr.BigInt
	return []*duck.Computed{{Namespace: "system", Name: "lock_waits", Live: true, Rows: s.lockWaits, Columns: fields(
		"namespace", text, "table", text, "object", text, "mode", text, "since", expr.TimestampTZ,
		"waiter", number, "waiter_user", text, "waiter_node", number, "blocker", number, "blocker_user", text, "blocker_node", number)}}
}

func (s *System) lockWaits(c *catalog.Catalog) (rows [][]expr.Value) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	waits, err := s.Materializer.Locks().Waits(ctx)
	if err != nil {
		s.Logger.Warn("cannot list the lock waits", "error", err)
	}
	for _, w := range waits {
		row := make([]expr.Value, 2, 11)
		if t := c.TableByID(w.Claim.Partition.Table); t != nil {
			copy(row, textsOf(t.Namespace, t.Name))
		}
		rows = append(rows, append(row, expr.TextOf(w.Claim.Object()), expr.TextOf(w.Claim.Mode.String()), expr.IntOf(expr.TimestampTZ, w.Since.UnixMicro()),
			expr.IntOf(expr.BigInt, w.Waiter.ID), expr.TextOf(w.Waiter.User), expr.IntOf(expr.BigInt, int64(w.Waiter.Node)),
			expr.IntOf(expr.BigInt, w.Blocker.ID), expr.TextOf(w.Blocker.User), expr.IntOf(expr.BigInt, int64(w.Blocker.Node))))
	}
	return rows
}
