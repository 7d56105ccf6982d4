// Package readset records what one execution of a query has read, including the keys and ranges in
// which it found nothing. The query has the same result at another position if no change in between
// affects one of its reads. A read may be wider than necessary, but never narrower.
package readset

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// Read describes one reference to a table. The methods that add to it accept a nil *Read.
type Read struct {
	Table   *catalog.Table
	Columns []int               // on which the result depends; nil: all, including the system columns
	Filter  expr.Filter         // the result does not depend on other rows; it reads no table
	Where   func(*row.Row) bool // nil, or like Filter, but evaluated only on the rows that pass it
	User    string              // nor on the rows of other users in a user table, unless it is empty
	Spaces  []Space

	Retained int // the estimated bytes that Where keeps in memory

	// An execution can consist of parts, one for each row of one table. See PartOf.
	Number int    // its place among the reads of its execution
	Drives bool   // this is that table, so the change of a row affects only the part of that row
	part   string // of the spans that are added next
}

// PartOf names the part of an execution that follows from one row.
func PartOf(partition log.PartitionID, key []byte) string {
	return string(append(binary.BigEndian.AppendUint32(make([]byte, 0, 64), uint32(partition)), key...))
}

// RowOf is the inverse of PartOf.
func RowOf(part string) (log.PartitionID, []byte) {
	raw := []byte(part)
	return log.PartitionID(binary.BigEndian.Uint32(raw)), raw[4:]
}

// KeyOfOffset returns what stands for the key of a stream's row in PartOf. It sorts like the offsets.
func KeyOfOffset(at log.Offset) []byte { return binary.BigEndian.AppendUint64(nil, uint64(at)) }

// OffsetOf is the inverse of KeyOfOffset.
func OffsetOf(key []byte) log.Offset { return log.Offset(binary.BigEndian.Uint64(key)) }

// For attributes the spans that are added next to a part, or to the whole execution if that is empty. It
// returns r.
func (r *Read) For(part string) *Read {
	if r != nil {
		r.part = part
	}
	return r
}

// Space holds the ranges that were read of the primary key or of an index.
type Space struct {
	Index *catalog.Index // nil: the primary key. The index need not exist.
	Spans []Span
}

// Span has the entries from Low up to but excluding High. An empty High is unbounded.
type Span struct {
	Low, High string
	Part      string // that depends on them; empty: the whole execution
}

// Contains reports whether an entry is in s.
func (s Span) Contains(entry []byte) bool {
	return s.Low <= string(entry) && (s.High == "" || string(entry) < s.High)
}

// SameIndex reports whether two spaces of a table have the same entries.
func SameIndex(a, b *catalog.Index) bool {
	return a == b || a != nil && b != nil && a.ID == b.ID && slices.Equal(a.Columns, b.Columns)
}

func (r *Read) add(ix *catalog.Index, s Span) {
	i := slices.IndexFunc(r.Spaces, func(sp Space) bool { return SameIndex(sp.Index, ix) })
	if i < 0 {
		i, r.Spaces = len(r.Spaces), append(r.Spaces, Space{Index: ix})
	}
	s.Part = r.part
	r.Spaces[i].Spans = append(r.Spaces[i].Spans, s)
}

// AddAll adds the whole table.
func (r *Read) AddAll() {
	if r != nil {
		r.add(nil, Span{})
	}
}

// AddKey adds an encoded primary key.
func (r *Read) AddKey(key []byte) {
	if r != nil {
		next := string(key) + "\x00"
		r.add(nil, Span{Low: next[:len(key)], High: next})
	}
}

// AddPath adds the rows on a path. If stop is not nil, they were read in order up to that entry.
func (r *Read) AddPath(p *access.Path, stop []byte) {
	if r == nil {
		return
	}
	for _, key := range p.Keys {
		if raw, err := row.EncodeKey(nil, key); err == nil { // otherwise the read has failed too
			r.AddKey(raw)
		}
	}
	if p.Index != nil {
		// The entries of a constraint have only their plain columns in common with those of an index.
		if k := p.Table.KeyByID(p.Index.ID); k != nil && !k.IsPlain() {
			r.AddAll()
			return
		} else if k != nil && !k.IsStrict() {
			stop = nil
		}
	}
	for _, in := range p.Ranges {
		s := Span{Low: string(in.Start), High: string(in.End)}
		last := stop != nil && s.Contains(stop)
		if last && in.Reverse {
			s.Low = string(stop)
		} else if last {
			s.High = string(storage.After(stop))
		}
		r.add(p.Index, s)
		if last {
			return
		}
	}
}

// AddCandidates adds the rows that may satisfy a condition, as ranges of an index on its columns.
func (r *Read) AddCandidates(rows *predicate.Rows) {
	var listed, ranged []uint32
	for _, c := range rows.Columns() {
		switch id, k := r.Table.Schema().Columns[c.Place].ID, c.Type.Kind; {
		case !row.CanBeKey(k) || k == datum.Real || k == datum.Double:
		case c.Listed:
			listed = append(listed, id)
		case c.Ranged:
			ranged = []uint32{id}
		}
	}
	if len(listed)+len(ranged) == 0 {
		r.AddAll()
		return
	}
	r.AddPath(access.Through(&catalog.Index{ID: math.MaxUint32, Columns: append(listed, ranged...)}, rows, nil), nil)
}

// Compact removes repeated spans, and returns the number of the others.
func (r *Read) Compact() (spans int) {
	for i := range r.Spaces {
		sp := &r.Spaces[i]
		slices.SortFunc(sp.Spans, func(a, b Span) int {
			return cmp.Or(cmp.Compare(a.Low, b.Low), cmp.Compare(a.High, b.High), cmp.Compare(a.Part, b.Part))
		})
		sp.Spans = slices.Compact(sp.Spans)
		spans += len(sp.Spans)
	}
	return spans
}

// Admits reports whether the result may depend on a row within the spans.
func (r *Read) Admits(x *row.Row) bool {
	if r.User != "" && r.Table.Kind == catalog.User && x.Column(r.Table.Schema().Key[0]).Str() != r.User {
		return false
	}
	ok, err := r.Filter.Match(x)
	return err != nil || ok && (r.Where == nil || r.Where(x))
}

// Distinguishes reports whether two versions of a row differ in Columns.
func (r *Read) Distinguishes(a, b *row.Row) bool {
	return r.Columns == nil || slices.ContainsFunc(r.Columns, func(place int) bool {
		var one, other [32]byte
		x, y := a.Column(place), b.Column(place)
		return x != y && !bytes.Equal(datum.AppendValue(one[:0], x), datum.AppendValue(other[:0], y))
	})
}
