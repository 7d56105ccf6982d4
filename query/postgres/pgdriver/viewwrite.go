package pgdriver

import (
	"context"

	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/trigger/instead"
)

// writeView runs a translation whose rows go to the triggers of a view. Only a step returns rows, which
// are the inputs of RETURNING.
func (p *processor) writeView(ctx context.Context, c *call.Call, st *translation, out result.Sink) error {
	if err := p.driver.Policies.RefreshCatalogOf(ctx, &c.Caller, c.CatchUp); err != nil {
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
	if c.Local == nil || !cat.Objects().Any() {
		return false
	}
	verb, name := piece.WriteTarget()
	v := cat.StoredView(c.NamespaceOf(name), name.Name)
	if v == nil {
		return false
	}
	triggers, _ := triggerdef.OnView(cat, v)
	return triggerdef.Replaced(triggers)&writeEvents[verb] != 0
}

var writeEvents = map[string]triggerdef.Events{"insert": triggerdef.Insert, "update": triggerdef.Update, "delete": triggerdef.Delete}
