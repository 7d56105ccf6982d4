// Package extent tracks which columns have decimals with their own digits, and how many digits these need.
//
// DuckDB and Parquet have one scale for a column. A data file therefore gets a second column for the own
// digits, and a query in DuckDB reads the column with a scale that suits its values. An extent tells when
// either is needed. It only grows, so it also covers the history of its table. It is no part of a
// definition: apply derives it from the rows that it has accepted.
package extent

import (
	"maps"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Extent bounds the values of a column that have their own digits. Its numbers are rounded up to a few
// steps, so that it rarely changes.
type Extent struct {
	Whole  uint8  // digits before the point; 0 for at most datum.RoomyDigits
	Places uint16 // decimal places; 0 unless a value is long
}

// placesStep is the distance between the steps of Places above datum.FineScale.
const placesStep = 28

// Of returns the extent of a value of type t.
func Of(v datum.Value, t datum.Type) (e Extent) {
	whole, places := v.Digits()
	switch {
	case whole > numeric.MaxPrecision-datum.WideScale:
		e.Whole = numeric.MaxPrecision
	case whole > datum.RoomyDigits:
		e.Whole = numeric.MaxPrecision - datum.WideScale
	}
	switch {
	case places <= int(t.Base().Scale):
	case places <= datum.FineScale:
		e.Places = uint16(datum.GrownTo(places).Scale)
	default:
		e.Places = uint16((places + placesStep - 1) / placesStep * placesStep)
	}
	return e
}

// Union returns the extent that covers both.
func (e Extent) Union(o Extent) Extent { return Extent{max(e.Whole, o.Whole), max(e.Places, o.Places)} }

// IsLong reports whether a value has more decimal places than its column.
func (e Extent) IsLong() bool { return e.Places > 0 }

// Holding returns the type of a column with the scale that suits its values best, and reports whether that
// holds all their digits.
func (e Extent) Holding(t datum.Type) (_ datum.Type, exact bool) {
	room := numeric.MaxPrecision - max(int(e.Whole), datum.RoomyDigits)
	scale := max(int(t.Base().Scale), min(int(e.Places), room))
	return t.WithScale(uint8(scale)), scale >= int(e.Places)
}

// Table has the extents of the columns that have values with their own digits, by column ID.
type Table map[uint32]Extent

// IsLong reports whether any column has a long value.
func (t Table) IsLong() bool {
	for _, e := range t {
		if e.IsLong() {
			return true
		}
	}
	return false
}

// with returns t, or a copy of it that covers e too.
func (t Table) with(column uint32, e Extent) (_ Table, changed bool) {
	old, known := t[column]
	if known && old.Union(e) == old {
		return t, false
	}
	next := make(Table, len(t)+1)
	maps.Copy(next, t)
	next[column] = old.Union(e)
	return next, true
}

// Set has the extents of all tables. It is immutable, and nil is empty.
type Set struct {
	tables map[log.TableID]Table
	long   *Set
}

// Long returns the part of s that has long values. It stays the same object while that part is unchanged.
func (s *Set) Long() *Set {
	if s == nil {
		return nil
	}
	return s.long
}

func (s *Set) table(id log.TableID) Table {
	if s == nil {
		return nil
	}
	return s.tables[id]
}

// Of returns the extents of the columns of t. The caller must not modify them.
func (s *Set) Of(t *catalog.Table) (all Table) {
	recorded := s.table(t.ID)
	for _, c := range t.Schema().Columns {
		if !c.Type.MayHaveDigits() {
			continue
		}
		if e, ok := recorded[c.ID]; ok {
			all, _ = all.with(c.ID, e)
		}
		if e, ok := implied(t, &c); ok {
			all, _ = all.with(c.ID, e)
		}
	}
	return all
}

// OfView returns an extent that covers all long values of the tables that a view reads.
func (s *Set) OfView(c *catalog.Catalog, v *catalog.StoredView) (all Extent) {
	for _, use := range v.Uses {
		if t := c.TableNamed(use.Namespace, use.Name); t != nil {
			for _, e := range s.Of(t) {
				if e.IsLong() {
					all = all.Union(e)
				}
			}
		} else if inner := c.StoredView(use.Namespace, use.Name); inner != nil {
			all = all.Union(s.OfView(c, inner))
		}
	}
	return all
}

// implied returns the extent of the values that c has in rows which were written before it existed.
func implied(t *catalog.Table, c *row.Column) (_ Extent, ok bool) {
	if !c.Type.KeepsDigits() || t.Versions[0].ColumnByID(c.ID) >= 0 {
		return Extent{}, false
	}
	at := row.ConvertedAt(t.Versions, c.ID)
	if at == 0 || t.Versions[at].Conversion == nil {
		v := row.AddedDefault(t.Versions, *c)
		return Of(v, c.Type), v.HasOwnDigits()
	}
	if t.Kind == catalog.Shared || t.Kind == catalog.User { // their current rows were written again
		return Extent{}, true
	}
	return Extent{Places: placesStep}, true
}

// With returns s, or a copy of it that covers an encoded row of t too.
func (s *Set) With(t *catalog.Table, raw []byte) *Set {
	// A large value records its scale when it is written, but not when a view computes it.
	computed := t.Derived != nil && len(raw) > 0 && s.Long().table(t.ID) != nil
	if !computed && !row.HasOwnDigits(raw) {
		return s
	}
	r, err := t.DecodeRow(raw)
	if err != nil {
		return s // apply refuses it
	}
	all, grown := s.table(t.ID), false
	for i := range t.Schema().Columns {
		if c := &t.Schema().Columns[i]; c.Type.MayHaveDigits() {
			if v := r.Column(i); v.HasOwnDigits() || computed && all[c.ID].IsLong() {
				e := Of(v, c.Type)
				if t.Derived != nil && e.IsLong() && !all[c.ID].IsLong() { // for the rows that it has already
					e.Whole = max(e.Whole, s.wholeOfSources(t.Derived))
				}
				next, changed := all.with(c.ID, e)
				all, grown = next, grown || changed
			}
		}
	}
	if !grown {
		return s
	}
	return s.replaced(map[log.TableID]Table{t.ID: all})
}

func (s *Set) wholeOfSources(d *catalog.Derivation) (whole uint8) {
	for _, g := range d.Generations() {
		for _, source := range g.Sources {
			for _, e := range s.table(source.Table) {
				whole = max(whole, e.Whole)
			}
		}
	}
	return whole
}

// Union returns s, or a copy of it that covers o too.
func (s *Set) Union(o *Set) *Set {
	if o == nil {
		return s
	}
	grown := map[log.TableID]Table{}
	for id, other := range o.tables {
		all := s.table(id)
		for column, e := range other {
			if next, changed := all.with(column, e); changed {
				all, grown[id] = next, next
			}
		}
	}
	return s.replaced(grown)
}

// Without returns s without a table.
func (s *Set) Without(id log.TableID) *Set {
	if s.table(id) == nil {
		return s
	}
	return s.replaced(map[log.TableID]Table{id: nil})
}

// replaced returns s with new extents for some tables. nil removes a table.
func (s *Set) replaced(tables map[log.TableID]Table) *Set {
	if len(tables) == 0 {
		return s
	}
	next := s.copyWith(tables)
	long := map[log.TableID]Table{}
	for id, all := range tables {
		all = maps.Clone(all)
		if maps.DeleteFunc(all, func(_ uint32, e Extent) bool { return !e.IsLong() }); !maps.Equal(all, s.Long().table(id)) {
			long[id] = all
		}
	}
	if next.long = s.Long(); len(long) > 0 {
		next.long = s.Long().copyWith(long)
		next.long.long = next.long
	}
	return next
}

func (s *Set) copyWith(tables map[log.TableID]Table) *Set {
	next := &Set{tables: map[log.TableID]Table{}}
	if s != nil {
		maps.Copy(next.tables, s.tables)
	}
	maps.Copy(next.tables, tables)
	maps.DeleteFunc(next.tables, func(_ log.TableID, t Table) bool { return len(t) == 0 })
	return next
}
