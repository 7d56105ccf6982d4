package stored

import (
	"context"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Other writes wait while a batch of rows is applied, so batches grow only if there would be too many.
const (
	leastBatch, mostBatch = 25, 500
	usualBatches          = 40
)

// run writes dirty rows every Interval. After ResumeWithin, it removes the rows that a
// previous run of this node left and that have not been resumed.
func (s *Store) run(ctx context.Context) {
	orphans := s.Orphans()
	expiry := time.NewTimer(s.options.ResumeWithin)
	defer expiry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-expiry.C:
			s.RemoveOrphans(orphans)
			continue
		case <-s.wake:
		}
		pause, cancel := context.WithTimeout(ctx, s.options.Interval)
		<-pause.Done()
		cancel()
		if ctx.Err() == nil {
			s.writeDirty(ctx)
		}
	}
}

// RemoveOrphans removes the rows that have no open subscription.
func (s *Store) RemoveOrphans(ids []string) {
	for _, id := range ids {
		s.mu.Lock()
		s.mu.removed[id] = true
		s.mu.Unlock()
		s.markDirty(id)
	}
}

// Orphans returns the IDs of the unnamed live queries that a previous run of this node left.
func (s *Store) Orphans() (ids []string) {
	err := s.scan(storage.Range{}, func(row materializer.KeyedRow) error {
		o, err := decodeOptions(row.Row.Column(columnOptions).Str())
		if err != nil {
			s.options.Logger.Error("read options of a stored live query", "error", err)
		} else if !o.Named && (o.Node == 0 || o.Node == s.options.Node) {
			id := row.Row.Column(columnID).Str()
			ids = append(ids, id)
			s.setVersion(id, int64(row.Version))
		}
		return nil
	})
	if err != nil {
		s.options.Logger.Error("read stored live queries", "error", err)
		return nil
	}
	return ids
}

// writeDirty writes the dirty rows. Rows whose write fails stay dirty.
func (s *Store) writeDirty(ctx context.Context) {
	dirty := s.takeDirty()
	for ids := range slices.Chunk(dirty, min(max(len(dirty)/usualBatches, leastBatch), mostBatch)) {
		if err := s.writeRows(ctx, ids); err != nil {
			s.options.Logger.Warn("store live queries", "error", err)
			for _, id := range ids {
				s.markDirty(id)
			}
		}
	}
}

func (s *Store) writeRows(ctx context.Context, ids []string) error {
	b := new(mutation.Batch)
	var rows []rowWrite
	for _, id := range ids {
		row, err := s.rowWriteOf(id)
		if err != nil {
			return err
		}
		if row.mutation != nil {
			rows = append(rows, row)
			b.Mutations = append(b.Mutations, *row.mutation)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	r, err := s.options.Writer.Write(ctx, b)
	if err != nil {
		return fmt.Errorf("write rows of live queries: %w", err)
	}
	// A request that resumes a query reads its row on this node once the entry is forgotten.
	if err := s.options.Log.Wait(ctx, r.Position); err != nil {
		return err
	}
	for i, a := range r.Applied {
		if err := s.recordWrite(rows[i], a); err != nil {
			return err
		}
	}
	return nil
}

// rowWrite is the pending write of one row.
type rowWrite struct {
	id       string
	entry    *Entry             // subscription of the row; nil: the row is removed
	mutation *mutation.Mutation // nil: nothing to write
	final    bool               // entry had ended, so mutation has its last position
}

// rowWriteOf returns the pending write for the row of id. A row that a user has deleted is not
// written again.
func (s *Store) rowWriteOf(id string) (rowWrite, error) {
	row := rowWrite{id: id, entry: s.Latest(id)}
	s.mu.Lock()
	removed := s.mu.removed[id]
	row.final = s.mu.ended[id] == row.entry
	s.mu.Unlock()
	var m mutation.Mutation
	var err error
	switch {
	case row.entry != nil:
		m, err = s.updatedRow(row.entry)
	case removed:
		m, err = s.table.KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(id)})
		if version, ok := s.version(id); ok {
			m.Version = version // another node may have taken the live query over
		}
	default:
		return row, nil
	}
	m.Miss = mutation.Skip
	row.mutation = &m
	return row, err
}

// updatedRow returns the mutation that brings the row of entry up to date.
func (s *Store) updatedRow(entry *Entry) (mutation.Mutation, error) {
	entry.dirty.Store(false)
	if !entry.stored.Load() {
		return s.newRow(mutation.Upsert, entry)
	}
	cursor, delivered := entry.Confirmed()
	m, err := s.table.KeyMutation(mutation.Patch, []datum.Value{datum.TextOf(entry.Key)})
	m.Set = []mutation.Assignment{{Column: columnDelivered, Expr: expr.Literal{Value: datum.IntOf(datum.BigInt, delivered)}}}
	if !cursor.IsZero() && entry.Options.Ack != AckClient {
		m.Set = append(m.Set, assignPosition(cursor))
	}
	if version, ok := s.version(entry.Key); ok && entry.Options.Named {
		m.Version = version // another node may have taken it over
	}
	return m, err
}

// newRow returns the mutation that writes the whole row of entry.
func (s *Store) newRow(op mutation.Op, entry *Entry) (mutation.Mutation, error) {
	cursor, delivered := entry.Confirmed()
	position := datum.Value{}
	if cursor.Tag() != 0 {
		position = datum.TextOf(cursor.String())
	}
	return s.table.RowMutation(op, []datum.Value{
		datum.TextOf(entry.Key), datum.TextOf(entry.SQL), datum.JSONOf(string(entry.options().encode())), datum.TextOf(entry.Owner), position,
		datum.IntOf(datum.TimestampTZ, clock.Micros(s.options.Clock)), datum.IntOf(datum.BigInt, delivered),
	})
}

func assignOptions(o QueryOptions) mutation.Assignment {
	return mutation.Assignment{Column: columnOptions, Expr: expr.Literal{Value: datum.JSONOf(string(o.encode()))}}
}

func assignPosition(p log.Position) mutation.Assignment {
	return mutation.Assignment{Column: columnPosition, Expr: expr.Literal{Value: datum.TextOf(p.String())}}
}

// recordWrite updates the store after a row was written, or was skipped because its version had
// changed.
func (s *Store) recordWrite(row rowWrite, a mutation.Applied) error {
	if row.entry != nil && a.Done {
		row.entry.stored.Store(true)
		s.setVersion(row.id, int64(a.Offset))
	} else if row.entry != nil {
		if again, err := s.recheck(row.id); again || err != nil {
			return err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if row.entry == nil {
		delete(s.mu.removed, row.id)
		delete(s.mu.versions, row.id)
	}
	if row.final && s.mu.ended[row.id] == row.entry {
		delete(s.mu.ended, row.id)
	}
	return nil
}

// recheck handles a row that could not be written because its version had changed. If the row was
// deleted, its subscription ends. If this node was the last to serve the query, the row is written
// again, which recheck reports.
func (s *Store) recheck(id string) (again bool, err error) {
	row, err := s.Read(id)
	switch {
	case err != nil:
		return false, err
	case row == nil:
		s.mu.Lock()
		delete(s.mu.versions, id)
		s.mu.Unlock()
		if entry := s.options.Find(id); entry != nil {
			entry.Kill()
		}
	case row.Options.Node == s.options.Node && s.Latest(id) != nil:
		s.setVersion(id, row.version)
		s.markDirty(id)
		return true, nil
	}
	return false, nil
}
