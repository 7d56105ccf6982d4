package datafile

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
)

// A decimal column has one scale in a file. If values may have their own digits, a column of texts follows
// the system columns. It has datum.Value.OwnText for those values, and NULL for the others. Iceberg's
// schema omits it.

// digitsFieldIDs is added to the ID of a column for the field ID of its digits.
const digitsFieldIDs = 900_000_000

// DigitsColumn returns the name of the column that has the own digits of another.
func DigitsColumn(id uint32) string { return "_digits$" + strconv.FormatUint(uint64(id), 10) }

// WithDigits returns a layout for rows within some extents.
func (l *Layout) WithDigits(extents extent.Table) *Layout {
	return l.withDigits(func(c *column) bool {
		_, ok := extents[c.id]
		return ok
	})
}

func (l *Layout) withDigits(has func(*column) bool) *Layout {
	next := *l
	next.digits = nil
	for i := range l.columns {
		if has(&l.columns[i]) {
			next.digits = append(next.digits, i)
		}
	}
	if slices.Equal(next.digits, l.digits) {
		return l
	}
	next.parquet = next.schema(nil)
	return &next
}

func (l *Layout) digitsFields() (fields []parquet.Field) {
	for _, i := range l.digits {
		id := l.columns[i].id
		fields = append(fields, field{name: DigitsColumn(id), Node: parquet.FieldID(parquet.Optional(parquet.String()), digitsFieldIDs+int(id))})
	}
	return fields
}

// Digits returns the IDs of the columns for which the file has a DigitsColumn.
func (r *Reader) Digits() (ids []uint32) {
	for _, i := range r.layout.digits {
		ids = append(ids, r.layout.columns[i].id)
	}
	return ids
}

// appendDigits fills the columns of digits, and notes a value for which there is none.
func (b *Batch) appendDigits(metas []Meta, rows []row.Row) {
	for i := range b.layout.columns {
		c, n := &b.layout.columns[i], slices.Index(b.layout.digits, i)
		if !c.typ.MayHaveDigits() {
			continue
		}
		for j := range rows {
			var text parquet.Value
			if (n >= 0 || row.HasOwnDigits(rows[j].Raw())) && (metas[j].Op != row.Deleted || c.key) {
				text = digitsOf(rows[j].Column(i))
			}
			if n >= 0 {
				leaf := b.layout.system(systemColumns + n)
				b.columns[leaf] = append(b.columns[leaf], text)
			} else if !text.IsNull() {
				b.err = fmt.Errorf("the file has no place for the digits of column %q", c.name)
			}
		}
	}
}

func digitsOf(v datum.Value) (text parquet.Value) {
	if v.HasOwnDigits() {
		text = parquet.ByteArrayValue([]byte(v.OwnText()))
		text.SetDefinitionLevel(1)
	}
	return text
}

// decodeDigits replaces the values that have a text in the columns of digits.
func (l *Layout) decodeDigits(texts parquet.Row, values []datum.Value) (err error) {
	for n := 0; n < len(l.digits) && err == nil; n++ {
		if i := l.digits[n]; !texts[n].IsNull() {
			values[i], err = datum.ParseOwn(string(texts[n].ByteArray()), l.columns[i].typ)
		}
	}
	return err
}
