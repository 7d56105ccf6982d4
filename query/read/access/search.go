package access

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/read/postings"
)

// Searching narrows a path through the key to the rows that an inverted index finds. It remains a range
// of the key for all other purposes, so it includes each row in that range that a transaction has changed.
// within, which may be nil, is the path for the other conditions. It narrows the search if it is short.
func (p *Path) Searching(s *postings.Search, within *Path) *Path {
	if within != nil && within.Limited() && (within.Index != nil || s.HasPrefix()) {
		p.within = within
	}
	if n := len(p.Ranges); n > 0 {
		p.Search, p.Ranges = s, []storage.Range{{Start: p.Ranges[0].Start, End: p.Ranges[n-1].End}}
	}
	return p
}

// candidates returns the keys on p.within, or nil if there is no such path.
func (p *Path) candidates(v *materializer.View) postings.Candidates {
	if p.within == nil {
		return nil
	}
	return func(partition log.PartitionID, most int) (keys [][]byte, ok bool) {
		part := *p.within
		part.Partitions, part.User, part.Covering = []log.PartitionID{partition}, "", part.Index != nil
		if part.isShared() {
			most *= len(p.Partitions)
		}
		for r, err := range part.Rows(v, true) {
			if err != nil || most == 0 { // the search works without them
				return nil, false
			}
			most--
			if r.Partition == partition {
				keys = append(keys, bytes.Clone(r.Key))
			}
		}
		slices.SortFunc(keys, bytes.Compare)
		return keys, true
	}
}

// FindsFew estimates whether a search finds at most some rows, at the cost of reading as many entries.
func (p *Path) FindsFew(v *materializer.View, most int) bool {
	return p.Search == nil || !slices.ContainsFunc(p.Partitions, func(partition log.PartitionID) bool {
		return !p.Search.IsRare(v, p.Table, partition, 1+most/len(p.Partitions))
	})
}

// match is the next key that a search has found in a partition. It is nil at the end.
type match struct {
	cursor    *postings.Cursor
	partition log.PartitionID
	key       []byte
}

// matches yields the keys of a search in ascending order.
func (p *Path) matches(v *materializer.View) iter.Seq2[*match, error] {
	return func(yield func(*match, error) bool) {
		var heads []*match
		var after []byte
		var err error
		r := p.Ranges[0]
		for i := 0; i < len(p.Partitions) && err == nil; i++ {
			m := &match{cursor: p.Search.Open(v, p.Table, p.Partitions[i], p.candidates(v)), partition: p.Partitions[i]}
			m.key, err = m.cursor.Next(r.Start)
			heads = append(heads, m)
		}
		for err == nil {
			heads = slices.DeleteFunc(heads, func(m *match) bool { return m.key == nil || r.End != nil && bytes.Compare(m.key, r.End) >= 0 })
			if len(heads) == 0 {
				return
			}
			m := slices.MinFunc(heads, func(a, b *match) int { return bytes.Compare(a.key, b.key) })
			if !yield(m, nil) {
				return
			}
			after = append(append(after[:0], m.key...), 0)
			m.key, err = m.cursor.Next(after)
		}
		yield(nil, err)
	}
}

func (p *Path) bySearch(v *materializer.View) Rows {
	return func(yield func(Row, error) bool) {
		for m, err := range p.matches(v) {
			var r Row
			if err == nil {
				r.Partition, r.Entry = m.partition, m.key
				r.KeyedRow, err = v.Row(p.Table, m.partition, m.key)
			}
			if problem.Is(err, problem.KeyNotFound) {
				err = fmt.Errorf("index %s has an entry without a row: %w", p.Search.Index.Name, row.ErrDamaged)
			}
			if (err != nil || !p.isForeign(&r.IndexedRow)) && !yield(r, err) || err != nil {
				return
			}
		}
	}
}

// countMatches is Count for a search.
func (p *Path) countMatches(v *materializer.View, most int) (n int) {
	for _, err := range p.matches(v) {
		if err != nil || n >= most {
			return max(most, 0) + 1
		}
		n++
	}
	return n
}
