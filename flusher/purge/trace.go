package purge

import (
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
)

// viewTrace is what a purge removes from the history of a view.
type viewTrace struct {
	Changes purgedOffsets `json:"changes,omitempty"`
	// Shared is set if other rows of the table may have contributed to these changes.
	Shared bool `json:"shared,omitempty"`
	// Deletions has the last deletion among them in each partition that another row may have caused.
	Deletions map[log.PartitionID]int64 `json:"deletions,omitempty"`
}

// traceViews selects the versions of the rows of views that stem from the purged versions. It needs the
// values of the latter, which must not be stored, so it runs before they leave the history.
func (p *purge) traceViews(ctx context.Context) error {
	c := p.options.Cluster.Catalog()
	t := c.TableByID(p.table)
	if t == nil || !p.Traceable || p.KeepViews {
		return nil
	}
	l, err := p.readLineage(ctx, c, t.ID)
	if err != nil {
		return err
	}
	paths := l.traces()
	views := slices.DeleteFunc(l.tables(), func(d *catalog.Table) bool { return paths[d.ID] == nil })
	if len(views) == 0 {
		return nil
	}
	delete(paths, t.ID)
	times := map[int64]bool{}
	if complete, err := p.hashPurged(ctx, t, paths, times); err != nil || !complete {
		return err
	}
	p.Views = map[log.TableID]*viewTrace{}
	room := manifest.DefaultBatchBytes / 4 // in the plan
	for _, d := range views {
		trace, err := p.traceView(ctx, d, t, paths[d.ID], times)
		if err != nil {
			return p.about(d.ID, err)
		}
		encoded, err := trace.Changes.MarshalJSON()
		if err != nil {
			return err
		}
		if len(encoded) <= room {
			p.Views[d.ID], room = trace, room-len(encoded)
		}
	}
	return nil
}

// hashPurged fills copyPath.Purged, and adds the timestamps of the selected changes to times. It returns
// false if another purge has removed selected versions.
func (p *purge) hashPurged(ctx context.Context, t *catalog.Table, paths map[log.TableID][]copyPath, times map[int64]bool) (complete bool, err error) {
	var all []copyPath
	for _, some := range paths {
		for i := range some {
			some[i].Purged = map[uint64]bool{}
		}
		all = append(all, some...)
	}
	complete = true
	err = p.scanPartitions(ctx, t, func(scan *changeScan, part log.PartitionID) error {
		selected, removed := p.Changes[part], scan.Removed[part]
		if selected.IsEmpty() {
			return nil
		}
		complete = complete && (removed == nil || !removed.Intersects(selected))
		return scan.each(ctx, part, log.Offset(selected.Minimum()), func(c *row.Change) error {
			if !selected.Contains(uint64(c.Offset)) {
				return nil
			}
			times[c.Timestamp] = true
			if c.Op == row.Deleted {
				return nil
			}
			r, err := t.DecodeRow(c.New)
			if err != nil {
				return err
			}
			for _, path := range all {
				path.Purged[hashColumns(&r, path.from)] = true
			}
			return nil
		})
	})
	return complete, err
}

func (p *purge) traceView(ctx context.Context, d, t *catalog.Table, paths []copyPath, times map[int64]bool) (*viewTrace, error) {
	q := traceRequest{
		View: d.ID, Schema: d.Schema().Version, Paths: paths, Times: times, PastOnly: p.PastOnly, Created: p.status.Created,
		Shared: slices.ContainsFunc(paths, func(c copyPath) bool { return !hasKey(c.from, t) }),
	}
	if g, elsewhere := p.elsewhere(d.ID); elsewhere {
		return callTrace.Call(ctx, p.placement(), g, q)
	}
	if err := p.awaitHere(ctx, d); err != nil {
		return nil, err
	}
	return p.traceHere(ctx, d, q)
}

func (pg *Purger) traceHere(ctx context.Context, d *catalog.Table, q traceRequest) (*viewTrace, error) {
	trace := &viewTrace{Changes: purgedOffsets{}, Deletions: map[log.PartitionID]int64{}}
	paths, shared := q.Paths, q.Shared
	keyIsCopied := !slices.ContainsFunc(paths, func(c copyPath) bool { return !hasKey(c.To, d) })
	match := func(r datum.Row) (bool, error) {
		return slices.ContainsFunc(paths, func(c copyPath) bool { return c.Purged[hashColumns(r, c.To)] }), nil
	}
	return trace, pg.scanPartitions(ctx, d, func(scan *changeScan, part log.PartitionID) error {
		s := newSelection(manifest.PurgeRequest{Table: d, Match: match, PastOnly: true}, nil)
		err := s.search(ctx, scan, part)
		trace.Changes[part] = s.offsets
		// The earlier versions of a key may stem from other rows, which a consumer may still hold.
		inherited := len(s.incomplete) > 0
		trace.Shared = trace.Shared || shared || inherited
		for at, c := range s.counterparts {
			byJob := !q.PastOnly && c.timestamp >= q.Created
			own := !inherited && (!shared && (byJob || q.Times[c.timestamp]) || keyIsCopied && byJob)
			if c.op == row.Inserted && !own { // the counterpart of a deletion
				trace.Deletions[part] = max(trace.Deletions[part], int64(at))
			}
		}
		return err
	})
}

// copyPath is one way in which the rows of the purged table reach a view. A row of the view that has
// received anything from a row of the table in this way has the same values in the columns To as that
// row has in the columns from.
type copyPath struct {
	from, To []int
	Purged   map[uint64]bool // hashes of the values in the purged versions
}

// traces returns all paths to the table and to each view whose rows can be attributed to those of the
// table. The views of a stream are excluded, because they keep purged rows until they are rebuilt.
func (l *lineage) traces() map[log.TableID][]copyPath {
	t := l.catalog.TableByID(l.of)
	if leavesRowsInViews(t) {
		return nil
	}
	var columns []int
	for i, c := range t.Schema().Columns {
		if row.CanBeKey(c.Type.Kind) && c.Type.Enum == nil { // equal values have equal key encodings
			columns = append(columns, i)
		}
	}
	paths := map[log.TableID][]copyPath{t.ID: {{from: columns, To: columns}}}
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
	if err != nil || g.Lateness > 0 { // a view with refresh has no plan; both are rebuilt
		return nil
	}
	for port, s := range g.Sources {
		if l.reached[s.Table] && known[s.Table] == nil {
			return nil
		}
		for _, path := range known[s.Table] {
			var next copyPath
			for i, place := range path.To {
				column := l.catalog.TableByID(s.Table).Schema().Columns[place]
				for _, to := range copiesIn(d, program, port, column) {
					next.from, next.To = append(next.from, path.from[i]), append(next.To, to)
				}
			}
			if next.To == nil || len(paths) == maxPaths {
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
