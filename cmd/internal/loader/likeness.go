package loader

import (
	"bytes"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/format/tabular"
)

// likenessRows is how many of the first rows of a file its journal has the likeness of.
const likenessRows = 64

// likenesses calls visit with the likeness of each of the first n rows: a hash of its values in the
// given columns that ignores their order, spaces, letter case and trailing zeros. Rows that are alike
// may still differ, so a likeness is only a reason to refuse a load.
func (j *job) likenesses(columns map[string]spelling, n int, visit func(place int, likeness uint64)) error {
	keys := make([][]byte, len(j.fields))
	for i, key := range j.columnKeys() {
		if _, ok := columns[key]; ok {
			keys[i] = []byte(key + "\x00")
		}
	}
	rows, err := j.source.open()
	if err != nil {
		return err
	}
	defer rows.close()
	for place := range min(n, len(j.hashes)) {
		r, err := rows.next()
		if err != nil {
			return err
		}
		likeness := j.seed
		for _, v := range r.values {
			if text := plainValue(v.text); v.kind != nullValue && len(text) > 0 && keys[v.column] != nil {
				likeness += xxhash.Sum64(slices.Concat(keys[v.column], text))
			}
		}
		visit(place, likeness)
	}
	return nil
}

func plainValue(text []byte) []byte {
	text = bytes.ToLower(bytes.TrimSpace(text))
	for _, d := range []tabular.Decimal{tabular.Point, tabular.Comma} {
		if n, ok := d.Scan(text); ok {
			n.Fraction = bytes.TrimRight(n.Fraction, "0")
			return n.Append(nil)
		}
	}
	return text
}

// rewrites reports whether the file has most of the first rows of an earlier one in another form: with
// more columns, in another order of columns, or as a spreadsheet writes them. known marks the rows that
// are unchanged.
func (j *job) rewrites(earlier *journal, known []bool) (bool, error) {
	missing := make(map[uint64]bool)
	for _, likeness := range earlier.Likenesses {
		missing[likeness] = true
	}
	all := len(missing)
	err := j.likenesses(earlier.Reading.Columns, len(j.hashes), func(place int, likeness uint64) {
		if !known[place] {
			delete(missing, likeness)
		}
	})
	return 2*len(missing) < all, err
}
