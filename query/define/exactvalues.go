package define

import (
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// Definitions get the rules of feature.Safeguards for casts and char(n) only if all nodes have them.

// adaptCasts makes encoded expressions, which may be nil, valid for every node of the cluster.
func (s *statement) adaptCasts(fields []datum.Field, all ...*[]byte) error {
	for _, encoded := range all {
		if *encoded == nil || s.Writer.Has(feature.Safeguards) {
			continue
		}
		*encoded = expr.EncodedWithoutExactCasts(*encoded)
		n, err := expr.Decode(*encoded)
		if err == nil {
			_, err = expr.CompileStored(n, fields)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// literal returns the row.Default.Literal for a value.
func (s *statement) literal(v datum.Value) (_ []byte, err error) {
	if !s.Writer.Has(feature.Safeguards) {
		v = datum.WithoutScales(v)
	}
	if !s.Writer.Has(feature.Conversions) {
		v, err = datum.WithoutOwnDigits(v)
	}
	return datum.AppendValue(nil, v), err
}

// trims returns row.Column.Trimmed for a new column.
func (s *statement) trims(def parse.ColumnDef) bool {
	c := row.Column{Type: def.Type, Spelling: s.spelling(def)}
	return c.IsChar() && s.Writer.Has(feature.Safeguards) || c.IsCharArray() && s.Writer.Has(feature.Conversions)
}

// mustTrim reports whether a type change has to remove trailing spaces from the rows of a schema.
func (s *statement) mustTrim(schema *row.Schema, a parse.Alteration) bool {
	place, ok := schema.Column(a.Name)
	return ok && s.trims(a.Column) && !schema.Columns[place].Trimmed
}

// matchPadding adapts a new foreign key of t to the char(n) columns that it references.
func (a *alteration) matchPadding(c *catalog.Catalog, t *catalog.Table, k *catalog.Key) {
	target := c.Target(t, k)
	for i, part := range k.Parts {
		switch from, to := t.ColumnOf(part), target.Table.ColumnOf(target.Key.Parts[i]); {
		case to.Trimmed && !from.Trimmed:
			k.References.Trims = append(k.References.Trims, i)
		case to.IsChar() && !to.Trimmed: // its padded values must remain valid references
			a.SetSpelling(from.Name, from.Spelling, false)
		}
	}
}
