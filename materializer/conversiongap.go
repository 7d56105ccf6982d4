package materializer

import (
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// ConversionGap is a row.Gap with the times, in microseconds, between which its conversion was committed. These
// identify the earlier versions of rows in data files, which do not record the original schema version.
//
// A version precedes the conversion if it was written before Began. One that was written up to Ended may
// precede it too, unless it has outlived Ended, because the conversion has updated every row.
type ConversionGap struct {
	row.Gap
	Place        int // of the column in the newest schema
	Began, Ended int64
}

// Endless is the time of a ConversionGap if all rows of a table may precede the conversion.
const Endless = math.MaxInt64

// Covers reports whether the value of r is unknown if r precedes the conversion.
func (g *ConversionGap) Covers(r datum.Row) bool { return g.Derived || r.Column(g.Place).IsNull() }

// ConversionGaps returns the gaps of some columns of t, which can be a result of catalog.Catalog.Earlier.
func (v *View) ConversionGaps(t *catalog.Table, places []int) (all []ConversionGap, _ error) {
	for _, place := range places {
		for _, g := range row.Gaps(t.Versions, t.Schema().Columns[place].ID) {
			began, ended, err := v.commitTimes(t, g.Version)
			if err != nil {
				return nil, err
			}
			if began == Endless { // the offsets may be those of a successor
				g.Known = nil
			}
			all = append(all, ConversionGap{Gap: g, Place: place, Began: began, Ended: ended})
		}
	}
	return all, nil
}

// commitTimes returns the times of the first and the last log entry of the transaction that has added a
// schema version to t.
func (v *View) commitTimes(t *catalog.Table, version uint32) (began, ended int64, _ error) {
	if kept := v.catalog.DroppedTable(t.ID); kept != nil && version > kept.Schema().Version {
		return Endless, Endless, nil // the version is that of a successor
	}
	began, err := v.SchemaTime(t, version)
	if problem.Is(err, problem.KeyNotFound) { // t is newer than v
		return Endless, Endless, nil
	}
	if s := v.spansOf(t.ID).First(t.ID, func(s matview.Span) bool { return s.Ended >= began }); s.Began <= began {
		return began, s.Ended, err
	}
	return began, began, err
}
