package purge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// changeScan reads the history of a table as of one view. Unlike history.History, it keeps no old rows in
// memory, and can start at any offset.
type changeScan struct {
	*history.Table
	purger *Purger
	files  *fileset.Reader
	ends   []log.Offset
	at     log.Position
}

func (pg *Purger) newChangeScan(ctx context.Context, v *materializer.View, t *catalog.Table) (s *changeScan, err error) {
	s = &changeScan{purger: pg, files: fileset.NewReader(pg.node.Files(ctx), nil), at: v.Position()}
	if s.Table, err = history.Read(v, t); err == nil {
		s.ends, err = v.Ends(t)
	}
	return s, err
}

// each visits the changes of a partition from an offset on. They may lack their old rows.
func (s *changeScan) each(ctx context.Context, p log.PartitionID, from log.Offset, visit func(*row.Change) error) error {
	runs := slices.DeleteFunc(s.Runs(), func(r manifest.Run) bool { return r.Offsets[p].Last < from })
	if err := s.purger.node.Ensure(ctx, s.Files); err != nil {
		return err
	}
	for r, err := range s.files.Rows(s.Definition, runs, p) {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		if r.Offset < from || s.Removed.Contains(p, r.Offset) {
			continue
		}
		c := row.Change{Op: r.Op, Offset: r.Offset, Timestamp: r.Timestamp, Previous: r.Previous, HasPrevious: r.HasPrevious}
		c.Partition = log.Partition{Table: s.Definition.ID, ID: p}
		if c.Key, err = row.AppendKey(nil, r.Schema, r.Values); err == nil && c.Op != row.Deleted {
			c.New, err = row.Encode(nil, r.Schema, r.Values)
		}
		if err == nil {
			err = visit(&c)
		}
		if err != nil {
			return err
		}
	}
	return s.purger.eachInLog(ctx, log.Partition{Table: s.Definition.ID, ID: p}, max(from, s.Flushed[p]), s.ends[p], visit)
}

func (pg *Purger) eachInLog(ctx context.Context, p log.Partition, from, end log.Offset, visit func(*row.Change) error) error {
	for from < end {
		records, err := pg.node.Log.Read(p, from, host.ChunkBytes)
		if err == nil && len(records) == 0 { // the state is committed before the log is readable
			_, err = pg.options.Cluster.Barrier(ctx)
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return fmt.Errorf("read partition %d from offset %d: %w", p.ID, from, err)
		}
		for _, r := range records[:min(len(records), int(end-from))] {
			c, err := row.DecodeChange(r)
			if err == nil {
				err = visit(&c)
			}
			from++
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// scanPartitions calls read for each partition of t, and again if the log is trimmed or another job
// deletes a file meanwhile.
func (pg *Purger) scanPartitions(ctx context.Context, t *catalog.Table, read func(*changeScan, log.PartitionID) error) error {
	open := func(v *materializer.View, now *catalog.Table) (*changeScan, error) {
		if now.Schema().Version != t.Schema().Version {
			return nil, problem.New(problem.VersionConflict, "%s was altered meanwhile", t.QualifiedName()).WithHint("run the statement again")
		}
		return pg.newChangeScan(ctx, v, now)
	}
	for p, attempts := log.PartitionID(0), 0; int(p) < t.Partitions; {
		scan, err := host.ReadTable(pg.node, t.ID, open)
		if err == nil {
			err = read(scan, p)
		}
		attempts++
		missing := errors.Is(err, fs.ErrNotExist)
		switch {
		case err == nil:
			p, attempts = p+1, 0
		case (missing || problem.Is(err, problem.Trimmed)) && attempts <= 5:
		case missing && problem.As(err) == nil:
			return problem.New(problem.Internal, "a data file of %s is missing", t.QualifiedName()).WithHint(manifest.RepairHint).Because(err)
		default:
			return err
		}
	}
	return nil
}

// selectRows returns a record with the offsets of the versions to erase.
func (pg *Purger) selectRows(ctx context.Context, q manifest.PurgeRequest, earlier earlierMatches) (r *record, warnings []string, err error) {
	t := q.Table
	upgraded, err := host.ReadTable(pg.node, t.ID, func(v *materializer.View, _ *catalog.Table) (bool, error) {
		return v.FeatureVersion() >= feature.Safeguards, nil
	})
	if err == nil {
		err = pg.checkPurgeable(ctx, t)
	}
	if err != nil {
		return nil, nil, err
	}
	r = &record{table: t.ID, Changes: purgedOffsets{}, PastOnly: q.PastOnly}
	unsearched := earlier.unsearched
	needed := map[log.PartitionID]int64{}
	counterparts, gaps, deletions, current := map[keyChange]bool{}, false, false, uint64(0)
	err = pg.scanPartitions(ctx, t, func(scan *changeScan, p log.PartitionID) error {
		s := newSelection(q, earlier.copies)
		if err := s.search(ctx, scan, p); err != nil {
			return err
		}
		for _, c := range s.counterparts {
			counterparts[c] = true
		}
		r.Changes[p], r.Ends, r.Position = s.offsets, append(r.Ends, scan.ends[p]), scan.at.String()
		r.status.Rows, current = r.status.Rows+s.rows, current+s.matching.GetCardinality()
		unsearched += s.unsearched()
		if last := s.lastDeletion(); last >= 0 {
			needed[p] = last
		}
		gaps, deletions = gaps || t.FirstOffset+s.seen < scan.ends[p], deletions || s.deletions
		return nil
	})
	if err == nil {
		err = pg.setScope(ctx, r, t, earlier, gaps)
	}
	if err == nil {
		err = pg.checkLineage(ctx, r)
	}
	if err == nil && deletions {
		warnings, err = pg.warnOfOtherKeys(ctx, t, r.Changes, counterparts)
	}
	if err != nil {
		return nil, nil, err
	}
	if !r.Traceable && len(pg.options.Cluster.Catalog().DerivedFrom(t)) > 0 {
		warnings = append(warnings, "the views of "+t.QualifiedName()+" lose all of their history, because that of the table is incomplete")
	}
	r.Traceable = r.Traceable && upgraded
	warnings = slices.Concat(warnings, earlier.copies.warnings(t), warnOfCurrentRows(t, current, upgraded), warnOfUnsearched(t, unsearched))
	lagging, err := host.ReadTable(pg.node, t.ID, func(v *materializer.View, t *catalog.Table) ([]string, error) { return warnOfConsumers(v, t, needed) })
	return r, append(warnings, lagging...), cmp.Or(err, pg.checkLinks(r))
}

// setScope decides how much of the histories of t and its views can stay. gaps tells whether changes
// have been removed from the history of t.
func (pg *Purger) setScope(ctx context.Context, r *record, t *catalog.Table, earlier earlierMatches, gaps bool) (err error) {
	earlierViews := hasEarlierViews(pg.options.Cluster.Catalog(), t)
	// A loaded predecessor had only the versions with which t begins.
	r.Traceable = !earlierViews || t.Predecessor().Loaded || earlier.clean && r.status.Rows == 0
	if gaps && r.Traceable {
		r.Traceable, err = host.ReadTable(pg.node, t.ID, gapsAreErased)
	}
	if err != nil || !r.Traceable || r.status.Rows > 0 {
		return err
	}
	hasAllColumns := len(outdatedSchemas(t)) == 0
	if hasAllColumns && !earlierViews {
		r.KeepHistory, r.KeepViews = true, true
		return nil
	}
	// A column cannot be dropped while a view reads it, so only an earlier query can have done so.
	l, err := pg.readLineage(ctx, pg.options.Cluster.Catalog(), t.ID)
	if err == nil {
		r.KeepViews = !slices.ContainsFunc(l.tables(), func(d *catalog.Table) bool { return l.replaced[d.ID] })
		r.KeepHistory = r.KeepViews && hasAllColumns
	}
	return err
}

// hasEarlierViews reports whether a view or queue has read a predecessor of t, which is erased as a whole.
func hasEarlierViews(c *catalog.Catalog, t *catalog.Table) bool {
	last := t.Predecessor()
	return last.Copied != nil && slices.ContainsFunc(c.DerivedFrom(t), func(d *catalog.Table) bool { return d.Created <= last.Until })
}

// gapsAreErased reports whether only completed purges can have removed changes from the history of t.
// Otherwise files and views may hold matching rows that the search cannot see.
func gapsAreErased(v *materializer.View, t *catalog.Table) (bool, error) {
	if starts, err := manifest.HistoryStarts(v, t.ID); err != nil || len(starts) > 0 {
		return false, err
	}
	for _, p := range t.LogPartitions() {
		if start, err := v.Start(p); err != nil || start.Expired > 0 {
			return false, err
		}
	}
	// A completed purge has also done the remaining work of those that ended before it was created.
	var completed, abandoned int64
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) {
		if err != nil {
			return false, err
		}
		s := job.Decode(r.Row)
		if s.Kind != job.Purge {
			continue
		}
		switch of := manifest.ReadJob(v.Catalog(), r.Row.Column).Table(v.Catalog()); {
		case of == nil || of.ID != t.ID:
		case s.State == job.Completed:
			completed = max(completed, s.Created)
		case s.State.Ended():
			abandoned = max(abandoned, s.Finished)
		default:
			return false, nil
		}
	}
	return completed > abandoned, nil
}

// checkLinks returns an error if changes after the selection have left the history. They may have been
// the link between a selected version and the current one.
func (pg *Purger) checkLinks(r *record) error {
	files, err := host.ReadTable(pg.node, r.table, history.Read)
	for p, end := range r.Ends {
		if err == nil && files.HistoryStarts[log.PartitionID(p)].Offset > end {
			err = problem.New(problem.Trimmed, "the history of %s is shorter than the time needed to search it", files.Definition.QualifiedName()).
				WithHint("increase the table option history, and run the statement again")
		}
	}
	return err
}

// selection collects the changes of the matching rows in one partition. A row lasts from its insertion
// to its deletion, so another row that has the same key at another time must match by itself.
type selection struct {
	table   *catalog.Table
	match   func(datum.Row) (bool, error)
	copies  *copies // match too
	offsets *roaring64.Bitmap
	rows    int64

	pastOnly bool
	matching *roaring64.Bitmap // if pastOnly, the matching versions that have not been replaced
	counted  *roaring64.Bitmap // if pastOnly, the last versions of the rows that have selected ones

	incomplete map[uint64]bool         // hashes of the keys of rows whose first version did not match
	chains     map[log.Offset][]uint64 // unselected versions of those keys, by the last of them

	unknown unknownValues

	seen         log.Offset               // number of changes in the history
	deletions    bool                     // whether any of them is a deletion
	counterparts map[log.Offset]keyChange // of the selected insertions and deletions
}

func newSelection(q manifest.PurgeRequest, copied *copies) *selection {
	return &selection{
		table: q.Table, match: q.Match, pastOnly: q.PastOnly, offsets: roaring64.New(), matching: roaring64.New(), counted: roaring64.New(),
		incomplete: map[uint64]bool{}, chains: map[log.Offset][]uint64{}, counterparts: map[log.Offset]keyChange{}, copies: copied,
		unknown: unknownValues{columns: q.Converted, offsets: roaring64.New()},
	}
}

func (s *selection) search(ctx context.Context, scan *changeScan, p log.PartitionID) error {
	if err := s.unknown.prepare(ctx, scan, s.table, p); err != nil {
		return err
	}
	add := s.addMatching
	if s.pastOnly {
		add = s.addPast
	}
	err := scan.each(ctx, p, 0, func(c *row.Change) error {
		s.seen, s.deletions = s.seen+1, s.deletions || c.Op == row.Deleted
		err := add(c)
		if s.table.Kind != catalog.Stream && c.Op != row.Updated && (s.offsets.Contains(uint64(c.Offset)) || s.matching.Contains(uint64(c.Offset))) {
			s.counterparts[c.Offset] = counterpart(c)
		}
		return err
	})
	if err == nil && len(s.incomplete) > 0 {
		err = scan.each(ctx, p, 0, s.addEarlier)
	}
	maps.DeleteFunc(s.counterparts, func(at log.Offset, _ keyChange) bool { return !s.offsets.Contains(uint64(at)) })
	return err
}

// addSuccessor adds c if it replaces one of the offsets, and reports whether it does.
func addSuccessor(offsets *roaring64.Bitmap, c *row.Change) bool {
	follows := c.HasPrevious && offsets.Contains(uint64(c.Previous))
	if follows {
		offsets.Add(uint64(c.Offset))
	}
	return follows
}

// addMatching is the first pass. It adds the matching versions and all later ones.
func (s *selection) addMatching(c *row.Change) error {
	if addSuccessor(s.offsets, c) || c.Op == row.Deleted {
		return nil
	}
	if ok, err := s.matches(c); !ok || err != nil {
		return err
	}
	s.offsets.Add(uint64(c.Offset))
	s.rows++
	if c.HasPrevious {
		s.incomplete[xxhash.Sum64(c.Key)] = true
	}
	return nil
}

// addPast is the first pass if pastOnly is set. It adds a matching version when c replaces it, and also
// c if that is a deletion.
func (s *selection) addPast(c *row.Change) error {
	at, previous := uint64(c.Offset), uint64(c.Previous)
	counted := c.HasPrevious && s.counted.CheckedRemove(previous)
	follows := c.HasPrevious && s.matching.CheckedRemove(previous)
	if follows {
		s.offsets.Add(previous)
		if !counted {
			s.rows++
		}
	}
	if c.Op == row.Deleted {
		if follows {
			s.offsets.Add(at)
		}
		return nil
	}
	if counted || follows {
		s.counted.Add(at)
	}
	if ok, err := s.matches(c); !ok || err != nil {
		return err
	}
	s.matching.Add(at)
	if c.HasPrevious && !follows {
		s.incomplete[xxhash.Sum64(c.Key)] = true
	}
	return nil
}

func (s *selection) matches(c *row.Change) (bool, error) {
	if ok, err := s.satisfies(c); ok || err != nil {
		return ok, err
	}
	return s.copies.include(c), nil
}

func (s *selection) satisfies(c *row.Change) (bool, error) {
	r, err := s.table.DecodeRow(c.New)
	if err != nil || s.unknown.add(c, r) {
		return false, err
	}
	return s.match(&r)
}

// addEarlier is the second pass. It adds the versions before a selected one, which would otherwise
// appear never to have been replaced.
func (s *selection) addEarlier(c *row.Change) error {
	if !s.incomplete[xxhash.Sum64(c.Key)] {
		return nil
	}
	if c.Op == row.Inserted {
		s.counterparts[c.Offset] = counterpart(c)
	}
	var chain []uint64
	if c.HasPrevious {
		chain = s.chains[c.Previous]
		delete(s.chains, c.Previous)
	}
	if s.offsets.Contains(uint64(c.Offset)) {
		s.offsets.AddMany(chain)
	} else if c.Op != row.Deleted {
		s.chains[c.Offset] = append(chain, uint64(c.Offset))
	}
	return nil
}
