package predicate

import (
	"bytes"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Extension presents the expressions and conditions of a table's indexes as further columns. Their
// places follow those of the schema.
type Extension struct {
	Fields  []Field
	Indexes []Index
}

// Field describes the values at a place.
type Field struct {
	Type    datum.Type
	NotNull bool
}

// Opaque is the place of an indexed expression that no condition can constrain.
const Opaque = -1

// Index describes the entries of an index by places.
type Index struct {
	*catalog.Index       // nil: the key of the table
	Places         []int // by which the entries are sorted
	Requires       []int // of the conjuncts of a partial index, which must be constrained to true
	Fixes          []int // of the columns for which those conjuncts list values
}

// Extend adds the places of e, and returns r.
func (r *Rows) Extend(e Extension) *Rows {
	r.extension = e
	return r
}

// Field describes a place.
func (r *Rows) Field(place int) Field {
	switch stored := r.schema.Columns; {
	case place == Opaque:
		return Field{}
	case place < len(stored):
		return Field{stored[place].Type, stored[place].NotNull}
	default:
		return r.extension.Fields[place-len(stored)]
	}
}

// Indexes returns the sorted indexes and keys that readers can use.
func (r *Rows) Indexes() (all []*catalog.Index) {
	for _, ix := range r.Table.Indexes {
		if ix.Usable() && !ix.IsInverted() {
			all = append(all, ix)
		}
	}
	for _, ix := range r.extension.Indexes {
		if r.Table.KeyByID(ix.ID) != nil {
			all = append(all, ix.Index)
		}
	}
	return append(all, r.Table.KeyIndexes()...)
}

// Index describes one of Indexes, or the key if ix is nil.
func (r *Rows) Index(ix *catalog.Index) Index {
	if ix == nil {
		return Index{Places: r.schema.Key}
	}
	for _, known := range r.extension.Indexes {
		if known.ID == ix.ID {
			return known
		}
	}
	return plainIndex(r.Table, ix)
}

func plainIndex(t *catalog.Table, ix *catalog.Index) Index {
	plain := Index{Index: ix, Places: t.IndexedColumns(ix)}
	if ix.Computed {
		plain.Places = append(plain.Places, Opaque)
	}
	if ix.Partial {
		plain.Requires = []int{Opaque}
	}
	return plain
}

// Repeated returns the partial indexes whose conjuncts all occur in a condition. It serves readers
// without a plan, who can use them like complete indexes.
func Repeated(t *catalog.Table, where expr.Node) (e Extension) {
	isMissing := func(n expr.Node) bool {
		return !slices.ContainsFunc(expr.Conjuncts(where), func(o expr.Node) bool { return reflect.DeepEqual(n, o) })
	}
	for _, ix := range t.ComputingIndexes() {
		if !ix.Partial {
			continue
		}
		if n, _ := IndexExpression(t, ix.Declared.Where); n != nil && !slices.ContainsFunc(expr.Conjuncts(n), isMissing) {
			e.Indexes = append(e.Indexes, Index{Index: ix, Places: plainIndex(t, ix).Places})
		}
	}
	return e
}

// IndexExpression decodes a stored expression of an index. The result is nil if a query evaluates it by
// other rules, because an earlier release has stored it.
func IndexExpression(t *catalog.Table, encoded []byte) (expr.Node, datum.Type) {
	n, err := expr.Decode(encoded)
	if err != nil {
		return nil, datum.Type{}
	}
	n = expr.Unmarked(n)
	p, err := expr.Compile(n, t.Fields())
	if err != nil || p.Misread() != nil || !bytes.Equal(expr.Encode(p.ToStore(n)), encoded) {
		return nil, datum.Type{}
	}
	return n, p.Type().Plain()
}
