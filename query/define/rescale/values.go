package rescale

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// room is the number of digits that a type has before the point.
type room int

func (r room) check(v datum.Value) error {
	if v.WholeDigits() > int(r) {
		return obstacle("it has or had a value with more than %d digits before the point", r)
	}
	return nil
}

// checkChange checks a column in both rows of a change of t.
func (r room) checkChange(t *catalog.Table, column uint32, c *row.Change) error {
	for _, raw := range [][]byte{c.Old, c.New} {
		if len(raw) == 0 {
			continue
		}
		decoded, err := t.DecodeRow(raw)
		if err == nil {
			err = r.check(decoded.Column(t.Schema().ColumnByID(column)))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkValues verifies that a type holds all values of a column that anyone can still read: those of
// the current rows, the transaction's changes, the history and the log.
func (g Grower) checkValues(ctx context.Context, t *catalog.Table, c *row.Column, to datum.Type) error {
	r, x := room(to.Base().Precision-to.Base().Scale), g.Transaction()
	now := *g.Call
	now.CatchUp = g.Log.NewCatchUp() // the lock may have waited for other writers
	if err := now.CatchUp.Wait(ctx); err != nil {
		return err
	}
	if err := cmp.Or(g.checkQuery(ctx, &now, r, c, sqlquote.Qualified(t.Namespace, t.Name)), r.checkPending(x, t, c.ID)); err != nil {
		return err
	}
	old := x.Catalog().Committed().TableByID(t.ID)
	if old == nil || old.Schema().ColumnByID(c.ID) < 0 {
		return nil
	}
	now.Definitions = nil
	err := g.checkQuery(ctx, &now, r, &old.Schema().Columns[old.Schema().ColumnByID(c.ID)], "CHANGES("+sqlquote.Qualified(old.Namespace, old.Name)+")")
	for _, p := range t.LogPartitions() {
		if err == nil {
			err = g.eachChange(ctx, p, func(change *row.Change) error { return r.checkChange(t, c.ID, change) })
		}
	}
	return err
}

func (r room) checkPending(x *write.Interactive, t *catalog.Table, column uint32) error {
	if !x.Changes().Has(t) {
		return nil
	}
	preview, err := x.Changes().Preview()
	if err != nil {
		return err
	}
	for _, change := range preview.Changes() {
		if change.Partition.Table == t.ID {
			err = cmp.Or(err, r.checkChange(t, column, change))
		}
	}
	return err
}

func (g Grower) checkQuery(ctx context.Context, c *call.Call, r room, column *row.Column, source string) error {
	name := sqlquote.Ident(column.Name)
	for t := column.Type; t.Elem != nil; t = *t.Elem {
		source = "(SELECT unnest(" + name + ") AS " + name + " FROM " + source + ") AS elements"
	}
	text := "SELECT max(abs(" + name + ")) FROM " + source
	plan, err := g.Reads.Plan(ctx, c, c.Catalog(g.Materializer), parse.Select{Text: text})
	if err != nil {
		return err
	}
	check := result.Rows(func(values []datum.Value) error { return r.check(values[0]) })
	return g.Reads.Run(ctx, call.Statement{Call: c, Text: text}, plan, write.TransactionOf(c).Changes(), check)
}

// eachChange visits the changes that the log has of a partition.
func (g Grower) eachChange(ctx context.Context, p log.Partition, visit func(*row.Change) error) error {
	const readBytes = 1 << 20
	var change row.Change
	for from := g.Log.Start(p); ; {
		records, err := g.Log.Read(p, from, readBytes)
		if start := g.Log.Start(p); start > from { // retention has overtaken the scan
			from = start
			continue
		}
		for i := 0; i < len(records) && err == nil; i, from = i+1, from+1 {
			if err = change.Decode(&records[i]); err == nil {
				err = visit(&change)
			}
		}
		if err = cmp.Or(err, ctx.Err()); err != nil || len(records) == 0 {
			return err
		}
	}
}
