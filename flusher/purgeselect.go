package flusher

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

// changeScan reads the history of a table as of one view. Unlike History, it keeps no old rows in
// memory, and can start at any offset.
type changeScan struct {
	*tableFiles
	flusher *Flusher
	files   *History
	ends    []log.Offset
	at      log.Position
}

func (f *Flusher) newChangeScan(ctx context.Context, v *materializer.View, t *catalog.Table) (s *changeScan, err error) {
	s = &changeScan{flusher: f, files: NewHistory(nil, nil, f.store(ctx)), at: v.Position()}
	if s.tableFiles, err = readTableFiles(v, t); err == nil {
		s.ends, err = v.Ends(t)
	}
	return s, err
}

// each visits the changes of a partition from an offset on. They may lack their old rows.
func (s *changeScan) each(ctx context.Context, p log.PartitionID, from log.Offset, visit func(*row.Change) error) error {
	runs := slices.DeleteFunc(s.Runs(), func(r manifest.Run) bool { return r.Offsets[p].Last < from })
	if err := s.flusher.options.Ensure(ctx, s.Files); err != nil {
		return err
	}
	for r, err := range s.files.rows(s.table, runs, p) {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		if r.Offset < from || s.Removed.Contains(p, r.Offset) {
			continue
		}
		c := row.Change{Op: r.Op, Offset: r.Offset, Timestamp: r.Timestamp, Previous: r.Previous, HasPrevious: r.HasPrevious}
		if c.Key, err = row.AppendKey(nil, r.schema, r.Values); err == nil && c.Op != row.Deleted {
			c.New, err = row.Encode(nil, r.schema, r.Values)
		}
		if err == nil {
			err = visit(&c)
		}
		if err != nil {
			return err
		}
	}
	return s.flusher.eachInLog(ctx, log.Partition{Table: s.table.ID, ID: p}, max(from, s.Flushed[p]), s.ends[p], visit)
}

func (f *Flusher) eachInLog(ctx context.Context, p log.Partition, from, end log.Offset, visit func(*row.Change) error) error {
	for from < end {
		records, err := f.options.Log.Read(p, from, chunkBytes)
		if err == nil && len(records) == 0 { // the state is committed before the log is readable
			_, err = f.options.Purges.Barrier(ctx)
		}
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return fmt.Errorf("read partition %d from offset %d: %w", p.ID, from, err)
		}
		for _, r := range records[:min(len(records), int(end-from))] {
			c, err := row.DecodeChange(r)
			if err == nil {
				err = visit(&c)
			}
			if from++; err != nil {
				return err
			}
		}
	}
	return nil
}

// scanPartitions calls read for each partition of t, and again if the log is trimmed meanwhile.
func (f *Flusher) scanPartitions(ctx context.Context, t *catalog.Table, read func(*changeScan, log.PartitionID) error) error {
	open := func(v *materializer.View, now *catalog.Table) (*changeScan, error) {
		if now.Schema().Version != t.Schema().Version {
			return nil, problem.New(problem.VersionConflict, "%s was altered meanwhile", t.QualifiedName()).WithHint("run the statement again")
		}
		return f.newChangeScan(ctx, v, now)
	}
	for p, attempts := log.PartitionID(0), 0; int(p) < t.Partitions; {
		scan, err := viewTable(f, t.ID, open)
		if err == nil {
			err = read(scan, p)
		}
		if attempts++; err == nil {
			p++
		} else if errors.Is(err, fs.ErrNotExist) && problem.As(err) == nil {
			return problem.New(problem.Internal, "a data file of %s is missing", t.QualifiedName()).WithHint(manifest.RepairHint).Because(err)
		} else if !problem.Is(err, problem.Trimmed) || attempts >= t.Partitions+5 {
			return err
		}
	}
	return nil
}

// selectRows returns a record with the offsets of the versions to erase.
func (f *Flusher) selectRows(ctx context.Context, q manifest.PurgeRequest) (r *purgeRecord, warnings []string, err error) {
	t := q.Table
	upgraded, err := viewTable(f, t.ID, func(v *materializer.View, t *catalog.Table) (bool, error) {
		return v.FeatureVersion() >= feature.Safeguards, checkPurgeable(v, t)
	})
	if err != nil {
		return nil, nil, err
	}
	r = &purgeRecord{table: t.ID, Changes: purgedOffsets{}, PastOnly: q.PastOnly}
	needed := map[log.PartitionID]int64{}
	counterparts, gaps, deletions, current := map[keyChange]bool{}, false, false, uint64(0)
	err = f.scanPartitions(ctx, t, func(scan *changeScan, p log.PartitionID) error {
		s := newSelection(q)
		if err := s.search(ctx, scan, p); err != nil {
			return err
		}
		for _, c := range s.counterparts {
			counterparts[c] = true
		}
		r.Changes[p], r.Ends, r.Position = s.offsets, append(r.Ends, scan.ends[p]), scan.at.String()
		r.status.Rows, current = r.status.Rows+s.rows, current+s.matching.GetCardinality()
		if last := s.lastDeletion(); last >= 0 {
			needed[p] = last
		}
		gaps, deletions = gaps || s.seen < scan.ends[p], deletions || s.deletions
		return nil
	})
	if err == nil {
		err = f.setScope(ctx, r, t, gaps)
	}
	if err == nil && deletions {
		warnings, err = f.warnOfOtherKeys(ctx, t, r.Changes, counterparts)
	}
	if err != nil {
		return nil, nil, err
	}
	if !r.Traceable && len(f.options.Purges.Catalog().DerivedFrom(t)) > 0 {
		warnings = append(warnings, "the views of "+t.QualifiedName()+" lose all of their history, because that of the table is incomplete")
	}
	r.Traceable = r.Traceable && upgraded
	warnings = append(warnings, warnOfCurrentRows(t, current, upgraded)...)
	lagging, err := viewTable(f, t.ID, func(v *materializer.View, t *catalog.Table) ([]string, error) { return warnOfConsumers(v, t, needed) })
	return r, append(warnings, lagging...), cmp.Or(err, f.checkLinks(r))
}

// setScope decides how much of the histories of t and its views can stay. gaps tells whether changes
// have been removed from the history of t.
func (f *Flusher) setScope(ctx context.Context, r *purgeRecord, t *catalog.Table, gaps bool) (err error) {
	r.Traceable = true
	if gaps {
		r.Traceable, err = viewTable(f, t.ID, f.gapsAreErased)
	}
	if err != nil || !r.Traceable || r.status.Rows > 0 {
		return err
	}
	if len(outdatedSchemas(t)) == 0 {
		r.KeepHistory, r.KeepViews = true, true
		return nil
	}
	// A column cannot be dropped while a view reads it, so only an earlier query can have done so.
	l, err := f.readLineage(ctx, f.options.Purges.Catalog(), t.ID)
	if err == nil {
		r.KeepViews = !slices.ContainsFunc(l.tables(), func(d *catalog.Table) bool { return l.replaced[d.ID] })
	}
	return err
}

// gapsAreErased reports whether only completed purges can have removed changes from the history of t.
// Otherwise files and views may hold matching rows that the search cannot see.
func (f *Flusher) gapsAreErased(v *materializer.View, t *catalog.Table) (bool, error) {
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
		s := decodeStatus(r.Row)
		if s.Kind != kindPurge {
			continue
		}
		switch of := manifest.ReadJob(v.Catalog(), r.Row.Column).Table(v.Catalog()); {
		case of == nil || of.ID != t.ID:
		case s.State == Completed:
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
func (f *Flusher) checkLinks(r *purgeRecord) error {
	files, err := viewTable(f, r.table, readTableFiles)
	for p, end := range r.Ends {
		if err == nil && files.history[log.PartitionID(p)].Offset > end {
			err = problem.New(problem.Trimmed, "the history of %s is shorter than the time needed to search it", files.table.QualifiedName()).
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
	offsets *roaring64.Bitmap
	rows    int64

	pastOnly bool
	matching *roaring64.Bitmap // if pastOnly, the matching versions that have not been replaced
	counted  *roaring64.Bitmap // if pastOnly, the last versions of the rows that have selected ones

	incomplete map[uint64]bool         // hashes of the keys of rows whose first version did not match
	chains     map[log.Offset][]uint64 // unselected versions of those keys, by the last of them

	seen         log.Offset               // number of changes in the history
	deletions    bool                     // whether any of them is a deletion
	counterparts map[log.Offset]keyChange // of the selected insertions and deletions
}

func newSelection(q manifest.PurgeRequest) *selection {
	return &selection{
		table: q.Table, match: q.Match, pastOnly: q.PastOnly, offsets: roaring64.New(), matching: roaring64.New(), counted: roaring64.New(),
		incomplete: map[uint64]bool{}, chains: map[log.Offset][]uint64{}, counterparts: map[log.Offset]keyChange{},
	}
}

func (s *selection) search(ctx context.Context, scan *changeScan, p log.PartitionID) error {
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
	if s.rows++; c.HasPrevious {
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
	r, err := s.table.DecodeRow(c.New)
	if err != nil {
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
