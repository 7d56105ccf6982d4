package undo

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// period is a closed range of times in microseconds.
type period struct{ since, until int64 }

// Rows runs UNDROP ROWS. All tables are written as one statement, so their order does not matter to
// foreign keys.
func (s *Undoer) Rows(ctx context.Context, st parse.UndropRows) (none result.Summary, _ error) {
	since, err := s.timeOf(st.Since)
	until, failed := s.timeOf(st.Until)
	if err = cmp.Or(err, failed); err != nil {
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
	rows, err := s.Transaction().Stream(ctx, func(emit func(mutation.Mutation) error) (err error) {
		for i := 0; err == nil && i < len(tables); i++ {
			err = s.reinsert(ctx, v, tables[i], period{since, until}, emit)
		}
		return err
	})
	return result.Summary{RowCount: rows, Warnings: s.warnings}, rejection.WithDetail(s.Transaction().Catalog(), s.Caller, err)
}

// timeOf evaluates a bound. A missing one is later than any time.
func (s *Undoer) timeOf(n expr.Node) (int64, error) {
	if n == nil {
		return math.MaxInt64, nil
	}
	v, err := s.Constant(expr.Cast{X: n, Type: datum.Type{Kind: datum.TimestampTZ}})
	if err != nil || v.IsNull() {
		return 0, cmp.Or[error](err, problem.New(problem.InvalidValue, "the moment is NULL"))
	}
	return v.Int(), nil
}

// reinsert emits an insert for each row of t that was deleted in a period and whose key is free.
func (s *Undoer) reinsert(ctx context.Context, v *materializer.View, t *catalog.Table, in period, emit func(mutation.Mutation) error) error {
	err, taken := cmp.Or(checkNoPurge(v, t), s.checkHistory(v, t, in.since)), 0
	for p := log.PartitionID(0); err == nil && int(p) < t.Partitions; p++ {
		err = s.lastDeletions(ctx, log.Partition{Table: t.ID, ID: p}, in, func(c *row.Change) error {
			if _, err := v.Row(t, p, c.Key); !problem.Is(err, problem.KeyNotFound) {
				taken++
				return err
			}
			m, err := insertOf(t, c.Old)
			if err != nil {
				return err
			}
			return emit(m)
		})
	}
	if taken > 0 {
		s.warnf("%d of the rows of %s were not restored, because other rows have their keys", taken, t.QualifiedName())
	}
	return err
}

func insertOf(t *catalog.Table, raw []byte) (m mutation.Mutation, err error) {
	r, err := t.DecodeRow(raw)
	if err != nil {
		return m, err
	}
	values := r.Values()
	for i, column := range t.Schema().Columns { // it may have become shorter since
		if column.Type.Width > 0 && !values[i].IsNull() {
			if values[i], err = drafting.AssignColumn(column, values[i]); err != nil {
				return m, err
			}
		}
	}
	return t.RowMutation(mutation.Insert, values)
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
	dropped, failed := v.DroppedColumns(t, since)
	for _, c := range dropped {
		if _, replaced := t.Schema().Column(c.Name); replaced {
			s.warnf("column %q of %s was converted or replaced; rows that were deleted before that lack its values", c.Name, t.QualifiedName())
		}
	}
	return cmp.Or(err, failed)
}

// lastDeletions visits the last deletion of each key in a period. It holds 16 bytes for each deletion.
func (s *Undoer) lastDeletions(ctx context.Context, p log.Partition, in period, visit func(*row.Change) error) error {
	type deletion struct {
		digest [12]byte // of the key
		number uint32
	}
	var all []deletion
	if err := s.eachDeletion(ctx, p, in, func(c *row.Change) error {
		sum := sha256.Sum256(c.Key)
		all = append(all, deletion{[12]byte(sum[:]), uint32(len(all))})
		return nil
	}); err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b deletion) int {
		return cmp.Or(bytes.Compare(a.digest[:], b.digest[:]), cmp.Compare(a.number, b.number))
	})
	last, seen := make([]bool, len(all)), 0
	for i, d := range all {
		last[d.number] = i == len(all)-1 || all[i+1].digest != d.digest
	}
	err := s.eachDeletion(ctx, p, in, func(c *row.Change) error {
		if seen++; seen > len(last) || !last[seen-1] {
			return nil
		}
		return visit(c)
	})
	if err == nil && seen != len(last) {
		return problem.New(problem.Trimmed, "the history changed while it was read").WithHint("repeat the statement")
	}
	return err
}

// eachDeletion visits the deletions of a partition in a period, with their old rows.
func (s *Undoer) eachDeletion(ctx context.Context, p log.Partition, in period, visit func(*row.Change) error) error {
	within := func(c *row.Change) error {
		if s.Log.Corrected(c.Timestamp) > in.until {
			return errPeriodEnded
		}
		if c.Op != row.Deleted || len(c.Old) == 0 { // a purge may have erased the row
			return nil
		}
		return visit(c)
	}
	from, _, err := s.Log.OffsetAtTime(p, in.since)
	if err == nil && from > 0 && from <= s.Log.Start(p) {
		err = s.eachInFiles(ctx, p, in.since, from, within)
	}
	if err == nil {
		err = s.eachChange(ctx, p, from, s.Log.End(p), within)
	}
	if errors.Is(err, errPeriodEnded) {
		return nil
	}
	return err
}

var errPeriodEnded = errors.New("undo: the period has ended")

// eachInFiles visits the changes from a time on that precede the offset end.
func (s *Undoer) eachInFiles(ctx context.Context, p log.Partition, since int64, end log.Offset, visit func(*row.Change) error) error {
	if s.Archive == nil {
		return problem.New(problem.Trimmed, "the log does not reach back to that time")
	}
	files, err := s.Archive.Table(p.Table)
	if err != nil {
		return err
	}
	first, _, err := files.AtTime(ctx, p.ID, end, since)
	if err != nil || first == nil {
		return err
	}
	for from := first.Offset; ; {
		changes, err := files.Read(ctx, p.ID, from, end, archive.BothRows, 16*readBytes)
		for i := 0; err == nil && i < len(changes); i++ {
			from, err = changes[i].Offset+1, visit(&changes[i])
		}
		if err = cmp.Or(err, ctx.Err()); err != nil || len(changes) == 0 {
			return err
		}
	}
}
