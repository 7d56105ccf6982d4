package large

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// Blocker returns the transaction whose fence has rejected the current batch, or 0.
func (f *Feature) Blocker() ID { return f.blocker }

// fence rejects the batch if it conflicts with a transaction other than its own.
func (f *Feature) fence(conflicts func(*Record) bool) *problem.Error {
	for _, r := range f.open {
		if r.ID != f.command.ID && conflicts(r) {
			return f.Block(r.ID)
		}
	}
	return nil
}

// Block rejects the current batch, which its Writer repeats when a transaction has ended.
func (f *Feature) Block(by ID) *problem.Error {
	f.blocker = by
	return problem.New(problem.Overloaded, "a large transaction is being committed")
}

// Admit rejects an operation on a fenced table. Referential actions need no call: their cause has
// passed AdmitChange.
func (f *Feature) Admit(op mutation.Op, id log.TableID) *problem.Error {
	return f.fence(func(r *Record) bool { return r.Blocks(op, id) })
}

// AdmitChange rejects a change that removes a value which a fenced table may reference, or that
// references a table whose referenced values are being removed.
func (f *Feature) AdmitChange(t *catalog.Table, c *row.Change) *problem.Error {
	if len(f.open) == 0 {
		return nil
	}
	for _, k := range t.Keys {
		if k.IsUnique() || c.Op == row.Deleted {
			continue
		}
		if p := f.fence(func(r *Record) bool {
			return r.Decided != 0 && r.MayRemove(k.References.Table) && !f.keepsValue(t, k, c)
		}); p != nil {
			return p
		}
	}
	if c.Op == row.Inserted {
		return nil
	}
	for _, child := range f.step.Candidate().Referrers(t.ID) {
		k := t.KeyByID(child.Key.References.Key)
		if p := f.fence(func(r *Record) bool { return r.Fences(child.Table.ID) && !f.keepsValue(t, k, c) }); p != nil {
			return p
		}
	}
	return nil
}

func (f *Feature) keepsValue(t *catalog.Table, k *catalog.Key, c *row.Change) bool {
	if k == nil { // the batch drops it
		return false
	}
	before, errBefore := f.entryOf(t, k, c, c.Old)
	after, err := f.entryOf(t, k, c, c.New)
	return errBefore == nil && err == nil && bytes.Equal(before.Key, after.Key)
}

// AdmitDefinition rejects a new definition of a fenced table, or of one that references a written table.
func (f *Feature) AdmitDefinition(id log.TableID) *problem.Error {
	t := f.step.Candidate().TableByID(id)
	return f.fence(func(r *Record) bool { return r.Fences(id) || t != nil && r.writesParentOf(t) })
}

// writesParentOf reports whether the transaction writes another table that t references.
func (r *Record) writesParentOf(t *catalog.Table) bool {
	return slices.ContainsFunc(t.Keys, func(k *catalog.Key) bool { return !k.IsUnique() && r.Writes(k.References.Table) })
}

// FencedError is the result of a batch that must be proposed again when a transaction has ended.
type FencedError struct{ By ID }

func (FencedError) Error() string { return "large: the table is fenced" }
