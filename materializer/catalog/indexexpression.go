package catalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/row"
)

// indexedFailure replaces the computed values in the entry of a row for which one of them fails. The
// write succeeds, as it did when expressions were not indexed.
const indexedFailure = 3

// IndexedFailures returns the prefix of those entries that start with prefix, which encodes
// Index.Columns. A reader that relies on computed values must also read them.
func IndexedFailures(prefix []byte) []byte { return append(slices.Clip(prefix), indexedFailure) }

// indexAllowance is the budget of one expression for one row. It determines stored entries.
var indexAllowance = meter.Allowance{Steps: 1 << 14, MaxSteps: 1 << 26, Bytes: 1 << 20}

func (p KeyPart) isExpression() bool { return p.Expr != nil }

// Computation returns the parts whose values follow Columns in an entry, and the condition for having
// an entry. Both may be empty.
func (ix *Index) Computation() *Key {
	k := &Key{Name: ix.Name}
	if ix.Computed {
		k.Parts = ix.Declared.Parts[slices.IndexFunc(ix.Declared.Parts, KeyPart.isExpression):][:1+ix.Further]
	}
	for _, i := range ix.Inverted {
		k.Parts = append(k.Parts, ix.Declared.Parts[i])
	}
	if ix.Partial {
		k.Where = ix.Declared.Where
	}
	return k
}

// IsConsistent reports whether Computation can be called.
func (ix *Index) IsConsistent() bool {
	k := cmp.Or(ix.Declared, new(Key))
	first := slices.IndexFunc(k.Parts, KeyPart.isExpression)
	if slices.ContainsFunc(ix.Inverted, func(i int) bool { return i < 0 || i >= len(k.Parts) || ix.Computed }) {
		return false
	}
	return (!ix.Partial || k.Where != nil) && (!ix.Computed || first >= 0 && ix.Further >= 0 && ix.Further < len(k.Parts)-first)
}

// WithComputation returns a copy of a declared index that computes as much as it can.
func (t *Table) WithComputation(ix Index) *Index {
	k, parts := ix.Declared, 0
	if k.Method == "gin" || k.Method == "gist" {
		return inverted(t, ix)
	}
	if cmp.Or(k.Method, "hash") != "hash" || t.Derived != nil {
		return &ix
	}
	first := slices.IndexFunc(k.Parts, func(p KeyPart) bool { return p.isExpression() || !slices.Contains(ix.Columns, p.Column) })
	if first >= 0 && k.Parts[first].isExpression() {
		for first+parts < min(len(k.Parts), MaxIndexedColumns-1) && canCompute(t, k.Parts[first+parts]) {
			parts++
		}
	}
	ix.Computed, ix.Further = parts > 0, max(parts-1, 0)
	ix.Partial = !ix.IsUnused() && k.Where != nil && canCompute(t, KeyPart{Expr: k.Where})
	if ix.Computed && len(ix.Columns) == 0 && t.Kind == User {
		ix.Columns = []uint32{t.Schema().Columns[0].ID}
	}
	return &ix
}

// canCompute reports whether entries can depend on a part. Its value for a row must never change, but
// an enum can get further labels.
func canCompute(t *Table, part KeyPart) bool {
	if !part.isExpression() {
		return row.CanBeIndexed(t.ColumnOf(part).Type.Kind)
	}
	enums := false
	n := expr.Replace(t.PartNode(part), func(n expr.Node) expr.Node {
		if comparesLabels(t, n) {
			return expr.Literal{Value: datum.BoolOf(true)}
		}
		cast, _ := n.(expr.Cast)
		enums = enums || cast.Type.BaseEnum() != nil
		return nil
	})
	p, err := expr.CompileStored(n, t.Schema().Fields())
	return err == nil && row.CanBeIndexed(p.Type().Kind) && !enums &&
		!slices.ContainsFunc(p.Columns(), func(place int) bool { return t.Schema().Columns[place].Type.BaseEnum() != nil })
}

// comparesLabels reports whether n compares an enum column with labels that it already has.
func comparesLabels(t *Table, n expr.Node) bool {
	in, _ := n.(expr.In)
	if b, _ := n.(expr.Binary); b.Op == "=" || b.Op == "<>" {
		in = expr.In{X: b.L, List: []expr.Node{b.R}}
	}
	column, _ := in.X.(expr.Column)
	place, ok := t.Schema().Column(column.Name)
	if !ok {
		return false
	}
	enum := t.Schema().Columns[place].Type.Enum
	return enum != nil && !slices.ContainsFunc(in.List, func(n expr.Node) bool {
		if cast, ok := n.(expr.Cast); ok {
			n = cast.X
		}
		label, _ := n.(expr.Literal)
		return label.Value.Kind() != datum.Text || !slices.Contains(enum.Labels, label.Value.Str())
	})
}

// compile prepares the computation of an index of t. A program that is nil fails for each row.
func (ix *IndexPlan) compile(t *Table) {
	k := ix.Computation()
	ix.programs = make([]*expr.Program, len(k.Parts))
	for i, part := range k.Parts {
		ix.programs[i], _ = expr.CompileStored(t.PartNode(part), t.Schema().Fields())
	}
	if ix.Partial {
		ix.condition, _ = expr.CompileStored(t.PartNode(KeyPart{Expr: k.Where}), t.Schema().Fields())
	}
}

func evalIndexed(p *expr.Program, r row.Row) (v datum.Value, ok bool) {
	if p == nil {
		return v, false
	}
	v, err := p.Eval(meter.NewBudget(indexAllowance).Over(r))
	return v, err == nil
}

// omits reports whether a row has no entry. It has one if the condition fails with an error.
func (ix *IndexPlan) omits(r *row.Row) bool {
	if !ix.Partial {
		return false
	}
	v, ok := evalIndexed(ix.condition, *r)
	return ok && (v.IsNull() || !v.Bool())
}

// appendComputed appends the computed values of a row, and returns their flags.
func (ix *IndexPlan) appendComputed(dst []byte, r *row.Row) (entry []byte, flags int) {
	entry = dst
	for _, p := range ix.programs {
		v, ok := evalIndexed(p, *r)
		v, cut := truncateText(v)
		longer, err := AppendIndexed(entry, v)
		if !ok || err != nil {
			return append(dst, indexedFailure), entryTruncated
		}
		entry = longer
		if cut {
			flags = entryTruncated
		}
	}
	return entry, flags
}

// IsDormant reports whether an index is unused only because it predates feature.Safeguards.
func (t *Table) IsDormant(ix *Index) bool { return ix.IsUnused() && t.WithComputation(*ix).Computed }

// ComputingIndexes returns the usable indexes and keys of t that are Computed, Partial or Inverted.
// The keys lack the rows with NULL.
func (t *Table) ComputingIndexes() (all []*Index) {
	for _, ix := range t.Indexes {
		if ix.Usable() && (ix.Computed || ix.Partial || ix.IsInverted()) {
			all = append(all, ix)
		}
	}
	for _, k := range t.Keys {
		if !k.IsPlain() && t.IsReadable(k) {
			all = append(all, k.asIndex())
		}
	}
	return all
}

// asIndex returns the index whose entries start like those of k.
func (k *Key) asIndex() *Index {
	ix := &Index{ID: k.ID, Name: k.Name, Ready: true, Declared: k, Partial: k.Where != nil}
	for i, p := range k.Parts {
		if p.isExpression() {
			ix.Computed, ix.Further = true, len(k.Parts)-i-1
			break
		}
		ix.Columns = append(ix.Columns, p.Column)
	}
	return ix
}
