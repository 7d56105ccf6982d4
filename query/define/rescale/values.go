package rescale

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

var errBusy = problem.New(problem.Serialization, "a numeric column cannot get more decimal places while its views are being updated").
	WithHint("repeat the write")

// bounded is a column whose values must have at most some digits before the point.
type bounded struct {
	table *catalog.Table
	place int
	room  int
}

func roomOf(t datum.Type) int { return int(t.Base().Precision - t.Base().Scale) }

func (b bounded) column() *row.Column { return &b.table.Schema().Columns[b.place] }

func (b bounded) check(v datum.Value) error {
	switch {
	case v.WholeDigits() <= b.room:
		return nil
	case b.table.Derived != nil:
		return obstacle("%s %s has or had a value with more than %d digits before the point", b.table.Noun(), b.table.QualifiedName(), b.room)
	}
	return obstacle("it has or had a value with more than %d digits before the point", b.room)
}

// checkChange checks both rows of a change.
func (b bounded) checkChange(c *row.Change) error {
	for _, raw := range [][]byte{c.Old, c.New} {
		if len(raw) == 0 {
			continue
		}
		decoded, err := b.table.DecodeRow(raw)
		if err == nil {
			err = b.check(decoded.Column(b.place))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkPending checks the changes of a transaction, which may be nil.
func (b bounded) checkPending(x *write.Interactive) error {
	if x == nil || !x.Changes().Has(b.table) {
		return nil
	}
	preview, err := x.Changes().Preview()
	if err != nil {
		return err
	}
	for _, change := range preview.Changes() {
		if change.Partition.Table == b.table.ID {
			err = cmp.Or(err, b.checkChange(change))
		}
	}
	return err
}

// Checked has the offsets in each partition before which the values of some columns are known to fit.
type Checked map[checkedColumn][]log.Offset

type checkedColumn struct {
	table  log.TableID
	column uint32
}

func (b bounded) key() checkedColumn { return checkedColumn{b.table.ID, b.column().ID} }

// committed returns b in the committed definition of its table. ok is false if that lacks the column.
func (g Grower) committed(b bounded) (_ bounded, ok bool) {
	id := b.column().ID
	if b.table = g.Transaction().Catalog().Committed().TableByID(b.table.ID); b.table == nil {
		return b, false
	}
	b.place = b.table.Schema().ColumnByID(id)
	return b, b.place >= 0
}

// checkValues verifies all values of a column that anyone can still read: those of the current rows, the
// history and the log. It leaves those that are committed meanwhile to seal.
func (g Grower) checkValues(ctx context.Context, b bounded) error {
	if g.Checked[b.key()] != nil {
		return nil
	}
	if err := g.checkRows(ctx, b); err != nil {
		return err
	}
	old, ok := g.committed(b)
	if !ok {
		return nil
	}
	if err := g.checkQuery(ctx, nil, old, "CHANGES("+sqlquote.Qualified(old.table.Namespace, old.table.Name)+")"); err != nil {
		return err
	}
	ends, err := old.table.Ends(g.Materializer.VisibleEnd)
	if err != nil {
		return err
	}
	return g.checkLog(ctx, old, ends)
}

// checkRows checks the current rows. Those of a view lack the changes of the transaction.
func (g Grower) checkRows(ctx context.Context, b bounded) error {
	x := g.Transaction()
	if b.table.Derived != nil {
		x = nil
		b, _ = g.committed(b) // the statement cannot have changed its columns
	}
	return g.checkQuery(ctx, x, b, sqlquote.Qualified(b.table.Namespace, b.table.Name))
}

// checkQuery checks a column of a source as x sees it, or as it is committed if x is nil.
func (g Grower) checkQuery(ctx context.Context, x *write.Interactive, b bounded, source string) error {
	c := *g.Call
	if x == nil {
		c.Definitions = nil
	}
	c.CatchUp = g.Log.NewCatchUp() // the lock may have waited for other writers
	if err := c.CatchUp.Wait(ctx); err != nil {
		return err
	}
	name := sqlquote.Ident(b.column().Name)
	for t := b.column().Type; t.Elem != nil; t = *t.Elem {
		source = "(SELECT unnest(" + name + ") AS " + name + " FROM " + source + ") AS elements"
	}
	text := "SELECT max(abs(" + name + ")) FROM " + source
	plan, err := g.Reads.Plan(ctx, &c, c.Catalog(g.Materializer), parse.Select{Text: text})
	if err != nil {
		return err
	}
	check := result.Rows(func(values []datum.Value) error { return b.check(values[0]) })
	return g.Reads.Run(ctx, call.Statement{Call: &c, Text: text}, plan.ForMaintenance(), x.Changes(), check)
}

// checkLog checks the changes that follow g.Checked, at least up to some ends.
func (g Grower) checkLog(ctx context.Context, b bounded, ends []log.Offset) error {
	from := g.Checked[b.key()]
	if from == nil {
		from = make([]log.Offset, len(ends))
	}
	for i, p := range b.table.LogPartitions() {
		if err := g.eachChange(ctx, p, from[i], b.checkChange); err != nil {
			return err
		}
	}
	g.Checked[b.key()] = ends
	return nil
}

// seal checks the changes since checkValues, and makes the commit fail if there are further ones.
func (g Grower) seal(ctx context.Context, source bounded, views *follower) error {
	if err := g.Log.NewCatchUp().Wait(ctx); err != nil {
		return err
	}
	err := g.sealColumn(ctx, source)
	if err == nil {
		err = views.checkIdle()
	}
	for i := 0; i < len(views.columns) && err == nil; i++ {
		err = g.sealColumn(ctx, views.columns[i])
	}
	return err
}

func (g Grower) sealColumn(ctx context.Context, b bounded) error {
	b, ok := g.committed(b)
	if !ok {
		return nil
	}
	ends, err := b.table.Ends(g.Materializer.VisibleEnd)
	if err == nil {
		err = g.checkLog(ctx, b, ends)
	}
	if err != nil || b.table.IsQueue() { // its workers change no values
		return err
	}
	for i, p := range b.table.LogPartitions() {
		g.Transaction().Changes().Expect(catalog.ExpectEnd(p, ends[i]))
	}
	return nil
}

// eachChange visits the changes that the log has of a partition, from an offset on.
func (g Grower) eachChange(ctx context.Context, p log.Partition, from log.Offset, visit func(*row.Change) error) error {
	const readBytes = 1 << 20
	var change row.Change
	for from = max(from, g.Log.Start(p)); ; {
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
