package undo

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
)

// predecessor is a column that was converted into another, or dropped and then restored or added again.
type predecessor struct {
	table     *catalog.Table // has only the schema versions up to the last one with the column
	decoder   row.Decoder
	place     int
	converted bool
	cast      bool  // it or one of its successors was converted
	computed  bool  // it and all of its successors were converted
	until     int64 // when its successor was added, in microseconds

	gaps []materializer.ConversionGap // of the current column
}

// lineages returns the predecessors of each column of t, the latest first.
func lineages(v *materializer.View, t *catalog.Table) ([][]predecessor, error) {
	all := make([][]predecessor, len(t.Schema().Columns))
	for i, c := range t.Schema().Columns {
		for !t.Schema().IsKey(i) && !c.Hidden && c.Generated == nil {
			first := slices.IndexFunc(t.Versions, func(s *row.Schema) bool { return s.ColumnByID(c.ID) >= 0 })
			p := predecessorOf(t.Versions[:first], t.Versions[first], c.ID, c.Restores)
			if p.table == nil || p.converted && len(row.Gaps(t.Versions[:first+1], c.ID)) == 0 && len(all[i]) == 0 { // the row has the value
				break
			}
			var err error
			if p.until, err = v.SchemaTime(t, t.Versions[first].Version); err != nil {
				return nil, err
			}
			if p.gaps, err = v.ConversionGaps(t, []int{i}); err != nil {
				return nil, err
			}
			p.cast = p.converted || len(all[i]) > 0 && all[i][len(all[i])-1].cast
			p.computed = p.converted && (len(all[i]) == 0 || all[i][len(all[i])-1].computed)
			all[i], c = append(all[i], p), p.table.Schema().Columns[p.place]
		}
	}
	return all, nil
}

// predecessorOf returns the predecessor of a column that is new in next, or the zero value.
func predecessorOf(earlier []*row.Schema, next *row.Schema, id, restores uint32) predecessor {
	c := next.Columns[next.ColumnByID(id)]
	for i, s := range slices.Backward(earlier) {
		for place, old := range s.Columns {
			converted := old.Number() == c.Number()
			namesake := old.Name == c.Name && old.Type.Kind == c.Type.Kind && next.ColumnByID(old.ID) < 0 && isLast(earlier[i+1:], old.ID)
			if converted || old.ID == restores && restores != 0 || namesake && restores == 0 {
				versions := earlier[:i+1]
				return predecessor{table: &catalog.Table{Versions: versions}, decoder: row.NewDecoder(versions), place: place, converted: converted}
			}
		}
	}
	return predecessor{}
}

// isLast reports whether a column is missing from the later schema versions.
func isLast(later []*row.Schema, id uint32) bool {
	return len(later) == 0 || later[0].ColumnByID(id) < 0
}

// lineageAt returns a lineage up to the predecessor that held the column's value at a deletion.
func lineageAt(lineage []predecessor, deletion *row.Change) []predecessor {
	for i, p := range lineage {
		// A conversion rewrites all rows, so an older one was deleted before it, even at the same time.
		if deletion.Timestamp >= p.until && (!p.converted || !writtenUpTo(deletion.Old, p.table.Schema().Version)) {
			return lineage[:i]
		}
	}
	return lineage
}

// hasConverted reports whether r, the old row of a deletion, has the result of the conversions from p to
// the column at place.
func (p *predecessor) hasConverted(place int, r row.Row, deletion *row.Change) bool {
	if !p.computed || r.Unknown(place) {
		return false
	}
	if writtenUpTo(deletion.Old, p.table.Schema().Version) { // Unknown is exact
		return true
	}
	return !slices.ContainsFunc(p.gaps, func(g materializer.ConversionGap) bool {
		return g.Covers(r) && (!deletion.HasPrevious || !g.Excludes(deletion.Partition.ID, deletion.Previous))
	})
}

// versionUpTo returns the last version of a deleted row that was written with a schema up to last. It
// returns nil if the row is newer, or if the log no longer has that version.
func (s *Undoer) versionUpTo(ctx context.Context, t *catalog.Table, c row.Change, last uint32) ([]byte, error) {
	for p := (log.Partition{Table: t.ID, ID: c.Partition.ID}); !writtenUpTo(c.Old, last); {
		if !c.HasPrevious || c.Previous < s.Log.Start(p) {
			return nil, nil
		}
		if err := s.eachChange(ctx, p, c.Previous, c.Previous+1, func(previous *row.Change) error {
			c = *previous
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return c.Old, nil
}

// latestKnown follows the conversions of raw, a row with the last column of a lineage, as far as their
// results are known. It returns the predecessor that it reaches, and its value.
func latestKnown(lineage []predecessor, raw []byte) (found *predecessor, value datum.Value, _ error) {
	for i, p := range slices.Backward(lineage) {
		r, err := p.decoder.Decode(p.table, raw)
		if err != nil {
			return nil, value, err
		}
		if found != nil && (!found.converted || r.Unknown(p.place)) {
			break
		}
		found, value = &lineage[i], r.Column(p.place)
	}
	return found, value, nil
}

// inherit sets the value of a column of t from a deleted row, given a result of lineageAt.
func (s *Undoer) inherit(ctx context.Context, t *catalog.Table, column row.Column, lineage []predecessor, deletion *row.Change, value *datum.Value) error {
	raw, err := s.versionUpTo(ctx, t, *deletion, lineage[len(lineage)-1].table.Schema().Version)
	if err != nil {
		return err
	}
	if raw == nil {
		s.warnf("column %q of %s was converted or replaced, and some restored rows lack its values", column.Name, t.QualifiedName())
		return nil
	}
	p, former, err := latestKnown(lineage, raw)
	if err != nil {
		return err
	}
	if p.cast {
		s.warnf("column %q of %s was converted after the deletion; its former values were cast, without any USING", column.Name, t.QualifiedName())
	} else {
		s.warnf("column %q of %s was added again after the deletion, and got its former values", column.Name, t.QualifiedName())
	}
	v, err := inZone(former, column.Type.Kind, s.zone())
	if err == nil && (!v.IsNull() || !column.NotNull) {
		*value, err = drafting.AssignColumn(column, v)
	}
	if failed := problem.As(err); failed != nil {
		return failed.WithHint("change column %q back to type %s, restore the rows, and convert it again", column.Name, p.table.Schema().Columns[p.place].Type)
	}
	return err
}
