package query

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/write"
)

// runLocking runs a statement with a locking clause. A locking subquery runs first, and its rows
// replace it in the statement.
func (e *Engine) runLocking(ctx context.Context, c *call.Call, s *write.Prepared, terms write.Terms, out Sink) error {
	piece := s.Piece
	q, err := s.Locking()
	if err == nil {
		err = e.policies.RefreshCatalogOf(ctx, &c.Caller, c.CatchUp)
	}
	if err != nil {
		return err
	}
	rows, warnings, err := e.writes.LockRows(ctx, call.Statement{Call: c, Text: piece.Text()}, terms, q)
	if err != nil {
		return err
	}
	if !q.Nested {
		return rows.Send(out, Summary{Position: e.Log.Position(), PlanCache: "miss", Warnings: warnings})
	}
	if piece, err = piece.Replace(q.Whole, constantQuery(rows)); err == nil {
		err = e.runNative(ctx, c, write.Prepare(piece), terms, out)
	}
	return piece.WithOriginalPosition(err)
}

// constantQuery returns a query whose result is t.
func constantQuery(t result.Table) string {
	limit := ""
	if len(t.Rows) == 0 {
		t.Rows, limit = [][]datum.Value{make([]datum.Value, len(t.Columns))}, " LIMIT 0"
	}
	rows, items := make([]string, len(t.Rows)), make([]string, len(t.Columns))
	for i, row := range t.Rows {
		for j, v := range row {
			items[j] = "CAST(" + expr.SQL(expr.Literal{Value: v}) + " AS " + t.Columns[j].Type + ")"
		}
		rows[i] = "(" + strings.Join(items, ", ") + ")"
	}
	for j, c := range t.Columns {
		items[j] = sqlquote.Ident(c.Name)
	}
	return "SELECT * FROM (VALUES " + strings.Join(rows, ", ") + ") AS _locked (" + strings.Join(items, ", ") + ")" + limit
}
