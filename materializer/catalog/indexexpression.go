package catalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/row"
)

// indexedFailure replaces the value in the entry of a row for which the expression of a Computed index
// fails. The write succeeds, as it did when such indexes had no entries.
const indexedFailure = 3

// IndexedFailures returns the prefix of those entries. Every reader of the index must also read them.
func IndexedFailures() []byte { return []byte{indexedFailure} }

// indexAllowance is the budget of that expression for one row. It determines stored entries.
var indexAllowance = expr.Allowance{Steps: 1 << 14, MaxSteps: 1 << 26, Bytes: 1 << 20}

// canCompute reports whether an index can have entries for its first part, which is an expression. The
// value for a row must never change, but an enum can get further labels.
func (t *Table) canCompute(k *Key) bool {
	if k.Parts[0].Expr == nil || cmp.Or(k.Method, "hash") != "hash" || t.Derived != nil {
		return false
	}
	enums := false
	n := expr.Rewrite(t.PartNode(k.Parts[0]), func(n expr.Node) expr.Node {
		cast, _ := n.(expr.Cast)
		enums = enums || cast.Type.BaseEnum() != nil
		return n
	})
	p, err := expr.CompileStored(n, t.Schema().Fields())
	return err == nil && row.CanBeIndexed(p.Type().Kind) && !enums &&
		!slices.ContainsFunc(p.Columns(), func(place int) bool { return t.Schema().Columns[place].Type.BaseEnum() != nil })
}

// expression returns the part of a Computed index that has entries, as a key.
func (ix *Index) expression() *Key { return &Key{Name: ix.Name, Parts: ix.Declared.Parts[:1]} }

// appendComputed appends the value of the expression for a row.
func (ix *IndexPlan) appendComputed(dst []byte, r row.Row) []byte {
	if ix.program != nil {
		if v, err := ix.program.Eval(expr.NewBudget(indexAllowance).Over(r)); err == nil {
			if entry, err := AppendIndexed(dst, v); err == nil {
				return entry
			}
		}
	}
	return append(dst, indexedFailure)
}

// renewComputed gives a new ID to each Computed index whose columns have other types than before, so
// that it is built again.
func (t *Table) renewComputed(before *row.Schema) {
	t.Indexes = slices.Clone(t.Indexes)
	for i, old := range t.Indexes {
		if old.Computed && old.expression().CheckEntries(before, t.Schema()) != nil {
			ix := *old
			t.LastIndex++
			ix.ID, ix.Computed = t.LastIndex, t.canCompute(ix.Declared)
			ix.Ready, t.Indexes[i] = t.IsNew() || !ix.Computed, &ix
		}
	}
}
