package describe

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

func (s *System) lockTables() []*duck.Computed {
	text, number := datum.Text, datum.BigInt
	return []*duck.Computed{{Namespace: "system", Name: "lock_waits", Live: true, Rows: s.lockWaits, Columns: fields(
		"namespace", text, "table", text, "object", text, "mode", text, "since", datum.TimestampTZ,
		"waiter", number, "waiter_user", text, "waiter_node", number, "blocker", number, "blocker_user", text, "blocker_node", number)}}
}

func (s *System) lockWaits(c *catalog.Catalog) (rows [][]datum.Value) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	waits, err := s.Materializer.Locks().Waits(ctx)
	if err != nil {
		s.Logger.Warn("cannot list the lock waits", "error", err)
	}
	for _, w := range waits {
		row := make([]datum.Value, 2, 11)
		if t := c.TableByID(w.Claim.Partition.Table); t != nil {
			copy(row, textsOf(t.Namespace, t.Name))
		}
		rows = append(rows, append(row, datum.TextOf(w.Claim.Object()), datum.TextOf(w.Claim.Mode.String()), datum.IntOf(datum.TimestampTZ, w.Since.UnixMicro()),
			datum.IntOf(datum.BigInt, w.Waiter.ID), datum.TextOf(w.Waiter.User), datum.IntOf(datum.BigInt, int64(w.Waiter.Node)),
			datum.IntOf(datum.BigInt, w.Blocker.ID), datum.TextOf(w.Blocker.User), datum.IntOf(datum.BigInt, int64(w.Blocker.Node))))
	}
	return rows
}
