package isolation

import (
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/read/readset"
)

// CheckRow fails if another transaction has inserted, updated or deleted a row since the snapshot.
func (x *Transaction) CheckRow(t *catalog.Table, at mutation.Address) error {
	if t.IsNew() {
		return nil
	}
	x.Movable = false
	ends, err := x.Ends(t)
	if err != nil {
		return err
	}
	then := ends[at.Partition.ID]
	if now, err := x.state.End(at.Partition); err != nil || now == then {
		return err
	}
	switch version, err := x.state.VersionAt(at); {
	case err != nil:
		return err
	case version == problem.NoVersion:
		return x.checkAbsent(t, at)
	case version >= int64(then):
		return ErrUpdated
	}
	return nil
}

func (x *Transaction) checkAbsent(t *catalog.Table, at mutation.Address) error {
	_, err := x.Row(t, at)
	if problem.Is(err, problem.KeyNotFound) {
		return nil
	}
	return cmp.Or[error](err, ErrUpdated)
}

// Row is materializer.View.Row for the snapshot.
func (x *Transaction) Row(t *catalog.Table, at mutation.Address) (materializer.KeyedRow, error) {
	v, err := x.View()
	if err != nil {
		return materializer.KeyedRow{}, err
	}
	defer v.Close()
	if v.CheckReadable(t) != nil {
		return materializer.KeyedRow{}, errPartial
	}
	return v.Row(t, at.Partition.ID, []byte(at.Key))
}

// Meet implements materializer.Preview.Meets. expects says that the statement names the version of its row.
func (x *Transaction) Meet(c materializer.Contact, expects bool) error {
	if c.Op == mutation.Insert && c.Changes { // the key is free, whatever the snapshot has
		x.Movable = x.Movable && c.Table.IsNew()
		return nil
	}
	err := x.CheckRow(c.Table, c.Address)
	if c.Refused && c.Miss == mutation.Refuse && (expects || IsConflict(err) && c.Op == mutation.Insert) {
		return nil // a duplicate key or an expected version has its own error, and the row may be hidden
	}
	if err == nil && c.Exists && !c.Changes && x.IsSerializable() {
		r := &readset.Read{Table: c.Table}
		if c.Op != mutation.Patch {
			r.Columns = []int{}
		}
		r.AddKey([]byte(c.Key))
		x.Record(r)
	}
	return err
}

// Rewrite precedes a statement that has locked t, and replaces all its newest rows. x may be nil.
func (x *Transaction) Rewrite(ctx context.Context, t *catalog.Table) error {
	if x == nil || x.IsUnchanged(t) {
		return nil
	}
	return x.renew(ctx, ErrUpdated, t.ID)
}

// hasLostParent reports whether a violation is about a referenced row that the snapshot has, and that another
// transaction has removed.
func (x *Transaction) hasLostParent(violation error) bool {
	r, ok := errors.AsType[*rejection.Refusal](violation)
	if !ok || r.Parent == nil || r.Parent.Of.Table.IsNew() {
		return false
	}
	v, err := x.View()
	if err != nil {
		return false
	}
	defer v.Close()
	if had, err := v.HasKey(r.Parent.Of, r.Parent.Value); err != nil || !had {
		return false
	}
	has, err := x.state.HasKey(r.Parent.Of, r.Parent.Value)
	return err == nil && !has
}

// Explain converts the error of a statement, which may be nil. A constraint is checked against the newest rows,
// so its violation may contradict what a serializable transaction has read.
func (x *Transaction) Explain(ctx context.Context, err error) error {
	switch {
	case x == nil:
	case errors.Is(err, storage.ErrStale):
		return ErrExpired
	case x.hasLostParent(err):
		return ErrUpdated
	case x.IsSerializable() && (problem.Is(err, problem.DuplicateKey) || problem.Is(err, problem.ForeignKey)):
		if conflict := x.validateUntil(ctx, x.state.Position()); IsConflict(conflict) {
			return conflict
		}
	}
	return err
}
