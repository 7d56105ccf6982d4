package flusher

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/row"
)

// copyPath is one way in which the rows of the purged table reach a view. A row of the view that has
// received anything from a row of the table in this way has the same values in the columns to as that
// row has in the columns from.
type copyPath struct {
	from, to []int
	purged   map[uint64]bool // hashes of the values in the purged versions
}

// traces returns all paths to the table and to each view whose rows can be attributed to those of the
// table. The views of a stream are excluded, because they keep purged rows until they are rebuilt.
func (l *lineage) traces() map[log.TableID][]copyPath {
	t := l.catalog.TableByID(l.of)
	if t.Kind == catalog.Stream {
		return nil
	}
	var columns []int
	for i, c := range t.Schema().Columns {
		if row.CanBeKey(c.Type.Kind) && c.Type.Enum == nil { // equal values have equal key encodings
			columns = append(columns, i)
		}
	}
	paths := map[log.TableID][]copyPath{t.ID: {{from: columns, to: columns}}}
	for _, d := range l.tables() {
		if d.IsMaterialized() && !l.replaced[d.ID] {
			paths[d.ID] = l.pathsTo(d, paths)
		}
	}
	return paths
}

// pathsTo extends the paths to the sources of d. It returns nil if one of them copies no column.
func (l *lineage) pathsTo(d *catalog.Table, known map[log.TableID][]copyPath) (paths []copyPath) {
	const maxPaths = 64 // each level of self-joins doubles their number
	g := d.Derived.Generations()[0]
	program, err := dataflow.Compile(g.Plan)
	if err != nil { // a view with refresh has no plan
		return nil
	}
	for port, s := range g.Sources {
		if l.reached[s.Table] && known[s.Table] == nil {
			return nil
		}
		for _, path := range known[s.Table] {
			var next copyPath
			for i, place := range path.to {
				column := l.catalog.TableByID(s.Table).Schema().Columns[place]
				for _, to := range copiesIn(d, program, port, column) {
					next.from, next.to = append(next.from, path.from[i]), append(next.to, to)
				}
			}
			if next.to == nil || len(paths) == maxPaths {
				return nil
			}
			paths = append(paths, next)
		}
	}
	return paths
}

// copiesIn returns the columns of d that copy a column of one of its sources.
func copiesIn(d *catalog.Table, program *dataflow.Program, port int, c row.Column) (places []int) {
	input := slices.Index(d.Derived.Generations()[0].Sources[port].Columns, int64(c.ID))
	if input < 0 {
		return nil
	}
	key, hidden := d.Schema().Column(catalog.KeyColumn)
	for _, place := range program.CopiesOf(port, input) {
		if hidden && place >= key {
			place++
		}
		if t := d.Schema().Columns[place].Type; t.Kind == c.Type.Kind && t.Scale == c.Type.Scale {
			places = append(places, place)
		}
	}
	return places
}

func hashColumns(r datum.Row, places []int) uint64 {
	key := make([]byte, 0, 128)
	for _, place := range places {
		key = append(key, 0)
		if longer, err := row.AppendKeyColumn(key, r.Column(place)); err == nil { // NULL has no encoding
			key = longer
		}
	}
	return xxhash.Sum64(key)
}

// hasKey reports whether places include the primary key of t.
func hasKey(places []int, t *catalog.Table) bool {
	return !slices.ContainsFunc(t.Schema().Key, func(place int) bool { return !slices.Contains(places, place) })
}
