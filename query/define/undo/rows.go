package undo

import (
	"cmp"
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// Rows runs UNDROP ROWS. All tables are written as one statement, so their order does not matter to
// foreign keys.
func (s *Undoer) Rows(ctx context.Context, st parse.UndropRows) (none result.Summary, _ error) {
	in, err := s.periodOf(st)
	if err != nil {
		return none, err
	}
	var tables []*catalog.Table
	for _, name := range st.Tables {
		t, err := s.lock(ctx, name)
		if err != nil {
			return none, err
		}
		if !slices.Contains(tables, t) {
			tables = append(tables, t)
		}
	}
	v, err := s.Materializer.View()
	if err != nil {
		return none, err
	}
	defer v.Close()
	rows, err := s.insertAll(ctx, tables, st.SkipConflicts, func(t *catalog.Table, emit emitter) error { return s.reinsert(ctx, v, t, in, emit) })
	if rows == 0 {
		s.warnf("no rows were restored")
	}
	err = rejection.WithDetail(s.Transaction().Catalog(), s.Caller, err)
	if problem.Is(err, problem.DuplicateKey) && !st.SkipConflicts {
		err = problem.As(err).WithHint("change the row that has this value, or add ON CONFLICT DO NOTHING to restore the other rows")
	}
	return result.Summary{RowCount: rows, Warnings: s.warnings}, err
}

// emitter takes an insert. With mayConflict, it is skipped if another row has one of its unique values.
type emitter = func(m mutation.Mutation, mayConflict bool) error

// insertAll writes the inserts of all tables, and returns the number of new rows.
func (s *Undoer) insertAll(ctx context.Context, tables []*catalog.Table, skipConflicts bool, produce func(*catalog.Table, emitter) error) (rows int64, _ error) {
	x, found := s.Transaction(), make([]int, len(tables))
	_, err := x.Stream(ctx, func(emit func(mutation.Mutation) error) (err error) {
		for i := 0; err == nil && i < len(tables); i++ {
			arbiter := arbiterOf(tables[i])
			err = produce(tables[i], func(m mutation.Mutation, mayConflict bool) error {
				found[i]++
				if !skipConflicts && !mayConflict || arbiter.Keys == nil {
					return emit(m)
				}
				return cmp.Or(emit(arbiter.Mutation(&m)), emit(m))
			})
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	for i, t := range tables {
		inserted := x.Changes().Effects(t) // lock has refused a table with earlier changes
		if inserted < found[i] {
			s.warnf("%d of the rows of %s were not restored, because other rows have their unique values", found[i]-inserted, t.QualifiedName())
		}
		rows += int64(inserted)
	}
	return rows, nil
}

// arbiterOf returns the unique keys of t to which ON CONFLICT applies.
func arbiterOf(t *catalog.Table) (a constraint.Arbiter) {
	for _, k := range t.DeclaredKeys() {
		if k.ID != 0 && k.IsUnique() && !k.Deferrable {
			a.Keys = append(a.Keys, k.ID)
		}
	}
	return a
}

// warnOfClearedReferences warns if deletions from t may have updated other rows.
func (s *Undoer) warnOfClearedReferences(c *catalog.Catalog, t *catalog.Table) {
	for _, by := range c.Referrers(t.ID) {
		if action := by.Key.References.OnDelete; action == catalog.SetNull || action == catalog.SetDefault {
			s.warnf("references to %s that ON DELETE %s has changed are not restored", t.QualifiedName(), action)
		}
	}
}

// reinsert emits an insert for each row of t that was deleted in a period and whose key is free.
func (s *Undoer) reinsert(ctx context.Context, v *materializer.View, t *catalog.Table, in period, emit emitter) error {
	s.warnOfClearedReferences(v.Catalog(), t)
	if err := checkNoPurge(v, t); err != nil {
		return err
	}
	for _, from := range v.Catalog().WithEarlier(t) {
		last := from.Predecessor()
		if err := s.reinsertFrom(ctx, v, t, from, in, emit); err != nil {
			return err
		}
		if last.Copied == nil || last.Loaded {
			break
		}
		if v.Catalog().DroppedTable(last.Table) == nil && in.since < last.Until {
			s.warnf("the history of %s from before the change of its primary key is gone; rows that were deleted then need a backup", t.QualifiedName())
		}
	}
	return nil
}

// reinsertFrom is reinsert for the deletions of from, which is t or one of its predecessors.
func (s *Undoer) reinsertFrom(ctx context.Context, v *materializer.View, t, from *catalog.Table, in period, emit emitter) error {
	defaults, stored := s.defaulterOf(v, t, from), cmp.Or(v.Catalog().DroppedTable(from.ID), t)
	converted := hasConvertedKey(stored, from)
	former, err := lineages(v, from)
	if err = cmp.Or(err, s.checkHistory(v, from, in.since)); err != nil {
		return err
	}
	replacements, err := s.replacementTimes(ctx, v, t, from, in)
	taken, ownerless := 0, 0
	for p := log.PartitionID(0); err == nil && int(p) < t.Partitions; p++ {
		err = s.lastDeletions(ctx, log.Partition{Table: from.ID, ID: p}, in, func(c *row.Change) error {
			if free, err := isFree(v, stored, p, c.Key); !free {
				taken++
				return err
			}
			m, err := s.insertOf(ctx, t, from, former, defaults, c)
			if err != nil || m.Key == nil {
				return err
			}
			if err := s.Materializer.CheckOwners(ctx, v.Catalog(), []mutation.Mutation{m}); problem.Is(err, problem.ForeignKey) {
				ownerless++
				return nil
			} else if err != nil {
				return err
			}
			if converted {
				converted = false
				s.warnf("the primary key of %s was converted after the deletion; its former values were cast, without any USING", t.QualifiedName())
			}
			return emit(m, replacements.Contains(uint64(v.CommitTime(from.ID, c.Timestamp))))
		})
	}
	if ownerless > 0 {
		s.warnf("%d of the rows of %s were not restored, because their users were dropped", ownerless, t.QualifiedName())
	}
	if taken > 0 {
		s.warnf("%d of the rows of %s were not restored, because other rows have their keys", taken, t.QualifiedName())
	}
	return err
}

// replacementTimes returns the times of the commits in which from has both lost and gained rows, as it
// does when an UPDATE changes a key. The new row then has the unique values of the old one. The result
// is empty if t has no unique values.
func (s *Undoer) replacementTimes(ctx context.Context, v *materializer.View, t, from *catalog.Table, in period) (_ *roaring64.Bitmap, err error) {
	deleted, inserted := roaring64.New(), roaring64.New()
	for p := log.PartitionID(0); err == nil && int(p) < t.Partitions && arbiterOf(t).Keys != nil; p++ {
		err = s.eachInPeriod(ctx, log.Partition{Table: from.ID, ID: p}, in, func(c *row.Change) error {
			switch c.Op {
			case row.Deleted:
				deleted.Add(uint64(v.CommitTime(from.ID, c.Timestamp)))
			case row.Inserted:
				inserted.Add(uint64(v.CommitTime(from.ID, c.Timestamp)))
			case row.Updated:
			}
			return nil
		})
	}
	deleted.And(inserted)
	return deleted, err
}

// insertOf returns the insertion into t that undoes a deletion of from. Its Key is nil if there is none.
func (s *Undoer) insertOf(ctx context.Context, t, from *catalog.Table, former [][]predecessor, defaults defaulter, deletion *row.Change) (m mutation.Mutation, err error) {
	r, err := from.DecodeRow(deletion.Old)
	if err != nil {
		return m, err
	}
	values, keeps := r.Values(), from == t && s.Period > 0 && s.Writer.Has(feature.Recovery) && hasDroppedColumn(t, deletion.Old)
	for i, column := range t.Schema().Columns {
		stored, lineage := values[i], lineageAt(former[i], deletion)
		switch {
		case len(lineage) > 0 && !lineage[len(lineage)-1].hasConverted(i, r, deletion):
			err = s.inherit(ctx, from, column, lineage, deletion, &values[i])
		case len(lineage) == 0 && stored.IsNull() && column.Default != nil && !column.Hidden:
			values[i], err = defaults(column, deletion)
		case column.Type.Width > 0 && !stored.IsNull(): // it may have become shorter since
			values[i], err = drafting.AssignColumn(column, values[i])
		}
		if err != nil {
			return m, err
		}
		keeps = keeps && len(lineage) == 0 && !r.Unknown(i) && column.Trim(values[i]) == stored
	}
	if from != t && !completeKey(t, values, deletion) {
		s.warnf("some rows of %s were not restored, because they have no value for its new primary key", t.QualifiedName())
		return m, nil
	}
	if m, err = t.RowMutation(mutation.Insert, values); from != t { // the new key need not be free, or unique among these rows
		m.Miss = mutation.Skip
	}
	if keeps { // for a later UNDROP COLUMN
		m.Row, m.Version = deletion.Old, mutation.KeepEncoding
	}
	return m, err
}

// hasDroppedColumn reports whether the row raw has a column that t has lost.
func hasDroppedColumn(t *catalog.Table, raw []byte) bool {
	version, err := row.SchemaVersion(raw)
	return err == nil && version != t.Schema().Version &&
		slices.ContainsFunc(t.SchemaAt(version).Columns, func(c row.Column) bool { return t.Schema().ColumnByID(c.ID) < 0 })
}

// checkHistory fails if rows that were deleted since a time may have left the history.
func (s *Undoer) checkHistory(v *materializer.View, t *catalog.Table, since int64) error {
	starts, err := manifest.HistoryStarts(v, t.ID)
	for _, start := range starts {
		if start.Time != 0 && s.Log.Corrected(start.Time) >= since {
			return problem.New(problem.Trimmed, "the history of %s does not reach back to that time", t.QualifiedName()).
				WithHint("system.history_starts shows where it begins; earlier rows need a backup")
		}
	}
	return err
}
