package indexing

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// post writes the entries of an inverted index in which two versions of a row differ. Either may be empty.
func (f *feature) post(t *catalog.Table, ix *catalog.IndexPlan, p log.PartitionID, key, before, after []byte) error {
	var rows [2]*row.Row
	for i, raw := range [][]byte{before, after} {
		if len(raw) == 0 {
			continue
		}
		r, err := t.DecodeRow(raw)
		if err != nil {
			return err
		}
		rows[i] = &r
	}
	if rows[0] != nil && rows[1] != nil && ix.SameInputs(rows[0], rows[1]) {
		return nil
	}
	write := func(entries, except [][]byte, value []byte) {
		for _, entry := range entries {
			if _, found := slices.BinarySearchFunc(except, entry, bytes.Compare); !found {
				f.step.WriteIndex(ix.Partitions[p], entry, value)
			}
		}
	}
	old, current := ix.Postings(rows[0], key), ix.Postings(rows[1], key)
	write(old, current, nil)
	write(current, old, catalog.PostingValue)
	return nil
}
