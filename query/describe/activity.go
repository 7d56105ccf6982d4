package describe

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
)

func (s *System) statementTables() []*duck.Computed {
	text, number, millis := datum.Text, datum.BigInt, datum.Double
	return []*duck.Computed{
		{Namespace: "system", Name: "running_statements", Live: true, Private: true, RowsFor: s.runningStatements, Columns: fields(
			"id", number, "pid", datum.Integer, "user", text, "interface", text, "address", text, "started", datum.TimestampTZ, "elapsed_ms", millis,
			"query_id", number, "query", text, "phase", text, "rows", number)},
		{Namespace: "system", Name: "statement_statistics", Live: true, Private: true, RowsFor: s.statementStatistics, Columns: fields(
			"user", text, "query_id", number, "query", text, "calls", number, "errors", number, "total_ms", millis, "mean_ms", millis, "max_ms", millis,
			"rows", number, "rows_read", number, "access_path", text, "scan_reason", text, "missing_index", text)},
	}
}

func (s *System) runningStatements(_ *catalog.Catalog, caller identity.Caller) (rows [][]datum.Value) {
	for _, r := range s.Activity.Running(&caller) {
		elapsed := float64(s.Clock.Now().Sub(r.Started)) / float64(time.Millisecond)
		var done datum.Value
		if r.Step.Phase != "" {
			done = bigint(r.Step.Rows)
		}
		rows = append(rows, []datum.Value{
			bigint(r.ID), integer(int(r.ProcessID)), datum.TextOf(r.Owner.Name), datum.TextOf(r.Interface), nonEmpty(r.Address),
			datum.IntOf(datum.TimestampTZ, r.Started.UnixMicro()), double(elapsed), bigint(int64(r.Piece.ShapeID())), datum.TextOf(r.Text()),
			nonEmpty(r.Step.Phase), done,
		})
	}
	return rows
}

func (s *System) statementStatistics(_ *catalog.Catalog, caller identity.Caller) (rows [][]datum.Value) {
	for _, t := range s.Activity.Totals(&caller) {
		var read datum.Value
		if t.Usage.Path != "" {
			read = bigint(t.Usage.Rows)
		}
		rows = append(rows, []datum.Value{
			datum.TextOf(t.Owner.Name), bigint(t.QueryID), datum.TextOf(t.Query), bigint(t.Calls), bigint(t.Errors), double(t.Time), double(t.Mean()), double(t.Max),
			bigint(t.Rows), read, nonEmpty(t.Usage.Path), nonEmpty(t.Usage.Reason), nonEmpty(t.Usage.MissingIndex),
		})
	}
	return rows
}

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
