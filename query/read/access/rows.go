package access

import (
	"iter"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Row is a row that was found by a path.
type Row struct {
	materializer.IndexedRow
	Partition log.PartitionID
}

// ExactEntry returns the row's place in the order of its path, or nil if the index has truncated it.
func (r *Row) ExactEntry() []byte {
	if r.Cut {
		return nil
	}
	return r.Entry
}

// Rows are the rows that were found by a path. The iteration ends after an error.
type Rows = iter.Seq2[Row, error]

// Rows yields the path's rows. With sorted the rows of all partitions are merged in the path's
// order; without it one partition follows the other.
func (p *Path) Rows(v *materializer.View, sorted bool) Rows {
	if p.Keys != nil {
		return p.byKey(v)
	}
	if p.Search != nil {
		return p.bySearch(v)
	}
	return func(yield func(Row, error) bool) {
		for _, r := range p.Ranges {
			if sorted || p.isShared() {
				if !p.merge(v, r, yield) {
					return
				}
				continue
			}
			for _, partition := range p.Partitions {
				for row, err := range v.ScanIndex(p.Table, p.Index, partition, r, p.Covering) {
					if err == nil && p.isForeign(&row) {
						continue
					}
					if !yield(Row{row, partition}, err) || err != nil {
						return
					}
				}
			}
		}
	}
}

func (p *Path) byKey(v *materializer.View) Rows {
	return func(yield func(Row, error) bool) {
		for _, key := range p.Keys {
			partition, raw, err := AddressOf(p.Table, key)
			if err != nil {
				yield(Row{}, err)
				return
			}
			row, err := v.Row(p.Table, partition, raw)
			if problem.Is(err, problem.KeyNotFound) {
				continue
			}
			if !yield(Row{materializer.IndexedRow{KeyedRow: row}, partition}, err) || err != nil {
				return
			}
		}
	}
}

// isForeign reports whether a row belongs to another user than that of the path.
func (p *Path) isForeign(row *materializer.IndexedRow) bool {
	return p.User != "" && row.Row.Column(p.Table.Schema().Key[0]).Str() != p.User
}

// AddressOf returns the partition and the encoded key of a row.
func AddressOf(t *catalog.Table, key []datum.Value) (log.PartitionID, []byte, error) {
	p, err := t.PartitionOf(key)
	if err != nil {
		return 0, nil, err
	}
	raw, err := row.EncodeKey(nil, key)
	return p, raw, err
}
