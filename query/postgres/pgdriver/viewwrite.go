package pgdriver

import (
	"cmp"
	"context"
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/trigger/instead"
)

// writeView runs a translation whose rows go to the triggers of a view. Only a step returns rows, which
// are the inputs of RETURNING.
func (p *processor) writeView(ctx context.Context, c *call.Call, st *translation, out result.Sink) error {
	if err := p.driver.Policies.RefreshCatalog(ctx, &c.Caller); err != nil {
		return err
	}
	w := instead.Write{
		ViewWrite: st.View, Call: c, Catalog: p.view(c.Catalog(p.driver.Materializer)), Disk: p.driver.Writes.Disk,
		Query: func(rows result.Sink) error { return p.runTranslated(ctx, c, st, rows) },
	}
	write.TransactionOf(c).NoteViewWrite()
	returned, _ := out.(result.Rows)
	count, err := w.Run(ctx, returned)
	if err != nil {
		return err
	}
	return result.Table{}.Send(out, result.Summary{RowCount: count, Position: p.driver.Log.Position()})
}

// WritesView reports whether a statement writes to a view that has an INSTEAD OF trigger for it. Like
// the trigger, it is then in PostgreSQL's dialect.
func (d *Driver) WritesView(c *call.Call, piece parse.Piece) bool {
	cat := c.Catalog(d.Materializer)
	if c.Local == nil || !cat.Objects().Any() || !slices.Contains([]string{"insert", "update", "delete", "with"}, piece.FirstWord()) {
		return false
	}
	tree, _ := pgsql.Parse(piece.Text()) // the caller has another error to report
	op, name := targetOf(tree)
	if name == nil {
		return false
	}
	v := cat.StoredView(cmp.Or(name.Schemaname, c.Namespace), name.Relname)
	if v == nil {
		return false
	}
	triggers, _ := triggerdef.OnView(cat, v)
	return triggerdef.Replaced(triggers)&op != 0
}

// targetOf returns a nil name unless n is an INSERT, UPDATE or DELETE.
func targetOf(n *pg.Node) (triggerdef.Events, *pg.RangeVar) {
	switch {
	case n.GetInsertStmt() != nil:
		return triggerdef.Insert, n.GetInsertStmt().Relation
	case n.GetUpdateStmt() != nil:
		return triggerdef.Update, n.GetUpdateStmt().Relation
	}
	return triggerdef.Delete, n.GetDeleteStmt().GetRelation()
}
