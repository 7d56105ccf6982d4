package manifest

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"sort"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Span is a row of system.log_positions. It has the Raft indexes of consecutive changes that a purge
// or local_retention has taken out of the log, because data files lack them. The first element is where the span begins,
// and each further one is the end of the changes of one Raft entry. The spans of a partition have no
// gaps between them.
type Span []log.Start

// The columns of system.log_positions that follow the table and the partition.
const (
	spanEnd = iota + 2
	spanEntries
)

// End returns the offset after the last change, and the index of that change.
func (s Span) End() log.Start { return s[len(s)-1] }

// Append returns s with the next change, which the entry at an index has made.
func (s Span) Append(index log.Index) Span {
	end := s.End()
	if len(s) > 1 && end.Index == index {
		s = s[:len(s)-1]
	}
	return append(s, log.Start{Offset: end.Offset + 1, Index: index})
}

// Index returns the Raft index of a change in s, or of the change before s.
func (s Span) Index(at log.Offset) log.Index {
	return s[sort.Search(len(s), func(i int) bool { return s[i].Offset > at })].Index
}

func (s Span) encode() (raw []byte) {
	var last log.Start
	for _, e := range s {
		raw = binary.AppendUvarint(binary.AppendUvarint(raw, uint64(e.Offset-last.Offset)), uint64(e.Index-last.Index))
		last = e
	}
	return raw
}

func decodeSpan(raw []byte) (s Span, err error) {
	var last log.Start
	d := codec.Decoder{Src: raw}
	for len(s) == 0 || len(d.Src) > 0 {
		last.Offset += log.Offset(d.Uvarint())
		last.Index += log.Index(d.Uvarint())
		if d.Bad {
			return nil, fmt.Errorf("row of system.log_positions: %w", row.ErrDamaged)
		}
		s = append(s, last)
	}
	return s, nil
}

func spanKey(p log.Partition, end log.Offset) []datum.Value {
	return []datum.Value{bigint(int64(p.Table)), integer(int64(p.ID)), bigint(int64(end))}
}

// spanRows yields the rows of the spans of p that end at or after an offset.
func spanRows(v *materializer.View, p log.Partition, from log.Offset, reverse bool) iter.Seq2[materializer.KeyedRow, error] {
	table, key := v.Catalog().TableByID(catalog.SystemLogPositions), spanKey(p, from)
	// Integers always have a key encoding and a partition.
	start, _ := row.EncodeKey(nil, key)
	prefix, _ := row.EncodeKey(nil, key[:spanEnd])
	home, _ := table.PartitionOf(key)
	return v.Scan(table, home, storage.Range{Start: start, End: storage.After(prefix), Reverse: reverse})
}

// findSpan returns the first span in rows that is accepted, or nil.
func findSpan(rows iter.Seq2[materializer.KeyedRow, error], accept func(Span) bool) (Span, error) {
	for r, err := range rows {
		if err != nil {
			return nil, err
		}
		if s, err := decodeSpan([]byte(r.Row.Column(spanEntries).Str())); err != nil || accept(s) {
			return s, err
		}
	}
	return nil, nil
}

func anySpan(Span) bool { return true }

// LastSpan returns the newest span of p, or nil.
func LastSpan(v *materializer.View, p log.Partition) (Span, error) {
	return findSpan(spanRows(v, p, 0, true), anySpan)
}

// SpansEnd returns the offset at which the spans of p end, or 0.
func SpansEnd(v *materializer.View, p log.Partition) (log.Offset, error) {
	for r, err := range spanRows(v, p, 0, true) {
		if err != nil {
			return 0, err
		}
		return log.Offset(r.Row.Column(spanEnd).Int()), nil
	}
	return 0, nil
}

// SpanOf returns the span that has the index of a change, or problem.Trimmed.
func SpanOf(v *materializer.View, p log.Partition, at log.Offset) (Span, error) {
	s, err := findSpan(spanRows(v, p, at+1, false), anySpan)
	if err == nil && (s == nil || s[0].Offset > at+1) {
		return nil, errNoPositions()
	}
	return s, err
}

// AddSpan returns a batch that stores s. If retention has left a gap before s, the batch deletes the
// earlier spans. It requires feature.Safeguards.
func AddSpan(v *materializer.View, p log.Partition, s Span) (*mutation.Batch, error) {
	end, err := SpansEnd(v, p)
	if err != nil {
		return nil, err
	}
	m, err := put(v, catalog.SystemLogPositions, nil, append(spanKey(p, s.End().Offset), datum.BlobOf(s.encode()))...)
	m.Miss = mutation.Skip // a concurrent purge may store the same span
	b := newBatch([]mutation.Mutation{m})
	if err != nil || end >= s[0].Offset {
		return b, err
	}
	for r, err := range spanRows(v, p, 0, false) {
		if err == nil {
			m, err = v.Catalog().TableByID(catalog.SystemLogPositions).KeyMutation(mutation.Remove, r.Row.Values()[:spanEntries])
		}
		if err != nil {
			return nil, err
		}
		m.Miss = mutation.Skip
		b.Mutations = append(b.Mutations, m)
	}
	return b, nil
}

// Log has the methods of *log.Log that EndsAt needs.
type Log interface {
	Lost(log.Position) error
	Start(log.Partition) log.Offset
	OffsetBehind(log.Partition, log.Index) (log.Offset, error)
}

func errNoPositions() error {
	return problem.New(problem.Trimmed, "retention has removed these changes from the log")
}

// EndsAt is like log.Log.EndsAt, but also accepts the positions that a purge has taken out of the log.
// The log must have reached the position.
func EndsAt(v *materializer.View, l Log, t *catalog.Table, at log.Position) ([]log.Offset, error) {
	if err := l.Lost(at); err != nil {
		return nil, err
	}
	part := at.Part(v.Catalog().GroupOf(log.Partition{Table: t.ID}))
	ends, seen := make([]log.Offset, t.Partitions), log.Offset(part.Seen)
	for i := range ends {
		p := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		end, err := offsetAfter(v, l, p, part.Index)
		first := end
		if err == nil && part.Seen > 0 {
			first, err = offsetAfter(v, l, p, part.Index-1)
		}
		if err != nil {
			return nil, err
		}
		ends[i] = min(end, first+seen)
		seen -= ends[i] - first
	}
	return ends, nil
}

// offsetAfter returns the first offset of p that an entry after an index has made, or the end of p.
func offsetAfter(v *materializer.View, l Log, p log.Partition, index log.Index) (log.Offset, error) {
	logged, err := l.OffsetBehind(p, index)
	start := l.Start(p) // after the search, because it can move
	if err != nil || logged > start {
		return logged, err
	}
	if stored, err := v.Start(p); err != nil || stored.Offset == start && stored.Index <= index {
		return start, err
	}
	if end, err := SpansEnd(v, p); err != nil || end < start {
		return 0, cmp.Or(err, errNoPositions())
	}
	s, err := findSpan(spanRows(v, p, 0, true), func(s Span) bool { return s[0].Index <= index })
	if s == nil {
		return 0, cmp.Or(err, errNoPositions())
	}
	return s[sort.Search(len(s), func(i int) bool { return s[i].Index > index })-1].Offset, nil
}
