package write

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write/returning"
)

// withholds reports whether the row of a change that an earlier request has made is hidden from the
// caller now, or an event is hidden because of the version that it has received. The result then
// gets a warning.
func (w *writing) withholds(ctx context.Context, c row.Change) (bool, error) {
	if !w.replayed && w.table.Kind != catalog.Events {
		return false, nil
	}
	t := w.Catalog(w.Materializer).TableByID(w.table.ID) // policies need the newest schema
	if t == nil {
		return true, nil
	}
	seen, err := w.Policies.For(ctx, w.Caller, t, identity.Select, w.Now)
	if err != nil || !seen.Limited || !w.replayed && !usesVersion(t, seen.Using) {
		return false, err
	}
	if shown, err := showsChange(&seen, t, c); shown || err != nil {
		return false, err
	}
	if !w.replayed {
		w.warn("the events are stored; those that the policies hide are not returned")
	} else {
		w.warn("an earlier request has made these changes; rows that the policies hide now are not returned")
	}
	return true, nil
}

// showsChange reports whether a caller sees the row that a change has written or deleted.
func showsChange(seen *policy.Bound, t *catalog.Table, c row.Change) (bool, error) {
	raw := c.New
	if c.Op == row.Deleted {
		raw = c.Old
	}
	r, err := t.DecodeRow(raw)
	if err != nil {
		return false, err
	}
	return seen.Shows(&r)
}

// ShowsAll reports whether the caller may now read all rows that an earlier request has changed.
func (e *Engine) ShowsAll(ctx context.Context, c *call.Call, applied []mutation.Applied) bool {
	cat, bounds := e.Materializer.Catalog(), map[*catalog.Table]*policy.Bound{}
	var changes returning.ChangeReader
	for _, a := range applied {
		if !a.Done || a.Partition.Table < catalog.FirstUserTable {
			continue
		}
		t := cat.TableByID(a.Partition.Table)
		if bounds[t] == nil {
			if t == nil || authorize.For(cat, c.Caller).Require(identity.Select, t) != nil {
				return false
			}
			seen, err := e.Policies.For(ctx, c.Caller, t, identity.Select, c.Now)
			if err != nil {
				return false
			}
			bounds[t] = &seen
		}
		if !bounds[t].Limited {
			continue
		}
		change, err := changes.Read(e.Log, a, true)
		if err != nil {
			return false
		}
		if shown, _ := showsChange(bounds[t], t, change); !shown {
			return false
		}
	}
	return true
}

// usesVersion reports whether a condition reads the version column of an event table.
func usesVersion(t *catalog.Table, condition expr.Node) bool {
	s := t.Schema()
	return slices.ContainsFunc(expr.ColumnsIn(condition), func(name string) bool {
		i, ok := s.Column(name)
		return !ok || i == s.Key[len(s.Key)-1]
	})
}

// checkReplayedColumns returns an error if RETURNING means other columns now than when an earlier
// request made the change c.
func (w *writing) checkReplayedColumns(c row.Change) error {
	if !w.replayed {
		return nil
	}
	version, now := c.Schema, w.table.Schema()
	if version == 0 || version >= now.Version {
		return nil
	}
	then := w.table.Versions[version-1]
	if !slices.ContainsFunc(w.returning.Items, func(item parse.SelectItem) bool { return meansOtherColumns(item, then, now) }) {
		return nil
	}
	// A deleted row may be older than the schema under which it was deleted.
	if c.Op == row.Deleted && !w.Materializer.ChangedSince(w.table.ID, c.Timestamp) {
		return nil
	}
	return problem.New(problem.AlreadyApplied, "the columns of %s have changed since the write", w.table.QualifiedName())
}

// meansOtherColumns reports whether an item of RETURNING refers to different columns in two schemas.
func meansOtherColumns(item parse.SelectItem, then, now *row.Schema) bool {
	if item.Star {
		return !slices.EqualFunc(then.Columns, now.Columns, func(a, b row.Column) bool { return a.ID == b.ID && a.Name == b.Name })
	}
	return slices.ContainsFunc(expr.ColumnsIn(item.Expr), func(name string) bool {
		if _, ok := now.Column(name); !ok {
			name = name[strings.LastIndexByte(name, '.')+1:]
		}
		i, was := then.Column(name)
		j, is := now.Column(name)
		return is && (!was || then.Columns[i].ID != now.Columns[j].ID)
	})
}

// changedElsewhere accounts for a change that an earlier request has made to another table. That
// table had the name then, unless the change is that of another statement of the transaction.
func (w *writing) changedElsewhere(table log.TableID) {
	if slices.ContainsFunc(w.beside, func(r heldResult) bool { return r.write && r.table.ID == table }) {
		return
	}
	w.sum.RowCount++
	w.warn("an earlier request has made these changes to a table that had this name then; its rows are not returned")
}

// movedBefore sends the result of an UPDATE of keys that an earlier request has applied.
func (w *writing) movedBefore(ctx context.Context, applied []mutation.Applied) error {
	applied, err := w.withoutRemovals(applied)
	if err != nil {
		return err
	}
	return w.applied(ctx, applied)
}

// withoutRemovals drops the changes that remove the rows of an UPDATE from their old keys. They come
// first. The repetition may find other rows, so only the log tells how many they are.
func (w *writing) withoutRemovals(applied []mutation.Applied) ([]mutation.Applied, error) {
	defer func() { w.changes = returning.ChangeReader{} }()
	for i, a := range applied {
		if !a.Done {
			continue
		}
		if w.Catalog(w.Materializer).TableByID(a.Partition.Table) == nil {
			return nil, problem.New(problem.UnknownTable, "the table was dropped after the write")
		}
		if c, err := w.changes.Read(w.Log, a, true); err != nil || c.Op != row.Deleted {
			return applied[i:], err
		}
	}
	return nil, nil
}

func (w *writing) warn(text string) {
	if !slices.Contains(w.sum.Warnings, text) {
		w.sum.Warnings = append(w.sum.Warnings, text)
	}
}
