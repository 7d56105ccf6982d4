package tablespan

import (
	"maps"
	"slices"
	"sort"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/matview"
)

// kept is the number of spans that a table keeps.
const kept = 4096

// Set has the spans of the tables of one Raft group. It is immutable. The zero Set has none.
type Set struct {
	spans map[log.TableID][]matview.Span
	open  map[log.TableID]*Open
}

// Open describes a span that has not ended.
type Open struct {
	From log.Index
	Ends []log.Offset // of the table's partitions before the span

	// Redefines tells that the transaction has changed the catalog. That is visible at once, so no
	// reader may get the earlier rows.
	Redefines bool
}

// Has reports whether a table has any span.
func (s *Set) Has(id log.TableID) bool { return len(s.spans[id]) > 0 }

// OpenOf returns the open span of a table, or nil.
func (s *Set) OpenOf(id log.TableID) *Open { return s.open[id] }

// Redefines reports whether a table has an open span with Open.Redefines.
func (s *Set) Redefines(id log.TableID) bool { return s.open[id] != nil && s.open[id].Redefines }

// First is like matview.Spans.First.
func (s *Set) First(id log.TableID, matches func(matview.Span) bool) matview.Span {
	all := s.spans[id]
	if i := sort.Search(len(all), func(i int) bool { return matches(all[i]) }); i < len(all) {
		return all[i]
	}
	return matview.NoSpan()
}

// Last returns the newest span of a table, which may not exist.
func (s *Set) Last(id log.TableID) matview.Span {
	if all := s.spans[id]; len(all) > 0 {
		return all[len(all)-1]
	}
	return matview.NoSpan()
}

// Begin returns the set in which a table has a new span, which began at a time.
func (s *Set) Begin(id log.TableID, o *Open, began int64) *Set {
	span, all := matview.NoSpan(), s.spans[id]
	span.From, span.Began = o.From, began
	next := s.Without(id)
	next.spans[id], next.open[id] = append(slices.Clip(all[len(all)/kept:]), span), o
	return next
}

// End returns the set in which the open span of a table ends with an entry.
func (s *Set) End(id log.TableID, entry log.EntryMeta) *Set {
	all := slices.Clone(s.spans[id])
	all[len(all)-1].To, all[len(all)-1].Ended = entry.Index, entry.Timestamp
	next := s.Without(id)
	next.spans[id] = all
	return next
}

// Without returns a copy in which a table has no spans.
func (s *Set) Without(id log.TableID) *Set {
	next := newSet()
	maps.Copy(next.spans, s.spans)
	maps.Copy(next.open, s.open)
	delete(next.spans, id)
	delete(next.open, id)
	return next
}

func newSet() *Set {
	return &Set{spans: map[log.TableID][]matview.Span{}, open: map[log.TableID]*Open{}}
}
