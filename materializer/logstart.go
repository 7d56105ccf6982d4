package materializer

import (
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// LogStart is where system.log_starts says that the log of a partition begins. Writing the row
// removes the changes before: retention writes it, and apply passes it on to the log of every node.
type LogStart struct {
	log.Start
	// changes before it are in no data file either: rows of a stream that its TTL has removed, of a
	// table that is not KeepsLog; at most Offset
	Expired log.Offset
}

// The columns of system.log_starts.
const (
	startTable = iota
	startPartition
	startOffset
	startIndex
	startExpired
)

// LogStartRow returns a row of system.log_starts. now is in microseconds.
func LogStartRow(p log.Partition, s LogStart, now int64) []expr.Value {
	return []expr.Value{
		expr.IntOf(expr.BigInt, int64(p.Table)), expr.IntOf(expr.Integer, int64(p.ID)), expr.IntOf(expr.BigInt, int64(s.Offset)),
		expr.IntOf(expr.BigInt, int64(s.Index)), expr.IntOf(expr.BigInt, int64(s.Expired)), expr.IntOf(expr.TimestampTZ, now),
	}
}

// DecodeLogStart reads a row of system.log_starts.
func DecodeLogStart(r row.Row) (log.Partition, LogStart) {
	return log.Partition{Table: log.TableID(r.Column(startTable).Int()), ID: log.PartitionID(r.Column(startPartition).Int())}, LogStart{
		Start:   log.Start{Offset: log.Offset(r.Column(startOffset).Int()), Index: log.Index(r.Column(startIndex).Int())},
		Expired: log.Offset(r.Column(startExpired).Int()),
	}
}

// partitionKey is the key of the row that a system table has for a partition.
func partitionKey(p log.Partition) ([]byte, error) {
	return row.EncodeKey(nil, []expr.Value{expr.IntOf(expr.BigInt, int64(p.Table)), expr.IntOf(expr.Integer, int64(p.ID))})
}

// readStart returns the zero LogStart for a partition that retention has not touched. It reads what
// home, the group's partition of system.log_starts, has.
func readStart(r storage.Reader, c *catalog.Catalog, home, p log.Partition) (LogStart, error) {
	if catalog.IsCatalogTable(p.Table) {
		return LogStart{}, nil
	}
	key, err := partitionKey(p)
	if err != nil {
		return LogStart{}, err
	}
	raw, err := r.Value(statekey.Rows(home.Table, home.ID), key)
	if errors.Is(err, storage.ErrNotFound) {
		return LogStart{}, nil
	}
	if err != nil {
		return LogStart{}, fmt.Errorf("read start of table %d, partition %d: %w", p.Table, p.ID, err)
	}
	state, _, err := row.DecodeStored(raw)
	if err != nil {
		return LogStart{}, err
	}
	row, err := c.TableByID(catalog.SystemLogStarts).DecodeRow(state.Raw)
	if err != nil {
		return LogStart{}, err
	}
	_, s := DecodeLogStart(row)
	return s, nil
}

// Start implements log.Fold.
func (m *groupState) Start(p log.Partition) (log.Start, error) {
	s, err := readStart(m.backend, m.Catalog(), m.home(catalog.SystemLogStarts), p)
	return s.Start, err
}

// Start returns where p begins at the view's position.
func (v *View) Start(p log.Partition) (LogStart, error) {
	g := v.groupOf(p)
	return readStart(g.snapshot, v.catalog, g.state.home(catalog.SystemLogStarts), p)
}

// checkStart decides on a change of system.log_starts. Changes that are in no data file cannot be
// removed, and removed ones cannot come back, so no writer can lose changes.
func (s *step) checkStart(c *row.Change) (*problem.Error, error) {
	table := s.catalog.TableByID(catalog.SystemLogStarts)
	row, err := table.DecodeRow(c.New)
	if err != nil {
		return nil, err
	}
	p, next := DecodeLogStart(row)
	t := s.candidate.TableByID(p.Table)
	if t != nil && t.Topic != nil && p.ID >= log.FirstBatches {
		return s.checkBatchStart(t, p, c, next)
	}
	if t == nil || catalog.IsCatalogTable(p.Table) || int(p.ID) >= t.Partitions {
		return problem.New(problem.UnknownTable, "partition %d of the table with id %d does not exist", p.ID, p.Table), nil
	}
	var last LogStart
	if c.Old != nil {
		old, err := table.DecodeRow(c.Old)
		if err != nil {
			return nil, err
		}
		_, last = DecodeLogStart(old)
	}
	flushed, err := s.keptElsewhere(t, p)
	if err != nil {
		return nil, err
	}
	switch {
	case next.Offset < last.Offset || next.Index < last.Index || next.Expired < last.Expired:
		return problem.New(problem.InvalidValue, "the start of partition %d of %s cannot go back from %d to %d", p.ID, t.QualifiedName(), last.Offset, next.Offset), nil
	case next.Offset > flushed:
		return problem.New(problem.InvalidValue, "the changes of partition %d of %s from offset %d on are in no data file yet", p.ID, t.QualifiedName(), flushed), nil
	case next.Expired > next.Offset:
		return problem.New(problem.InvalidValue, "partition %d of %s starts at %d and cannot have expired up to %d", p.ID, t.QualifiedName(), next.Offset, next.Expired), nil
	case !catalog.KeepsLog(t.ID) && next.Expired != next.Offset:
		return problem.New(problem.InvalidValue, "%s is not flushed: what leaves its log has expired", t.QualifiedName()), nil
	case next.Expired > 0 && t.Kind != catalog.Stream && catalog.KeepsLog(t.ID):
		return problem.New(problem.InvalidValue, "%s is no stream: its rows do not expire", t.QualifiedName()), nil
	}
	return nil, nil
}

// checkBatchStart decides where a partition with batches begins. Which of them rows refer to that are
// kept is not known here: retention asks Materializer.Needed.
func (s *step) checkBatchStart(t *catalog.Table, p log.Partition, c *row.Change, next LogStart) (*problem.Error, error) {
	var last LogStart
	if c.Old != nil {
		old, err := s.catalog.TableByID(catalog.SystemLogStarts).DecodeRow(c.Old)
		if err != nil {
			return nil, err
		}
		_, last = DecodeLogStart(old)
	}
	at, err := s.topicPart(t, p)
	if err != nil {
		return nil, err
	}
	if next.Offset < last.Offset || next.Offset > at.next || next.Expired != 0 {
		return problem.New(problem.InvalidValue, "the batches of partition %d of topic %s cannot begin at %d", p.ID-log.FirstBatches, t.Name, next.Offset), nil
	}
	return nil, nil
}

// keptElsewhere returns up to where p's changes are not needed in the log.
func (s *step) keptElsewhere(t *catalog.Table, p log.Partition) (log.Offset, error) {
	if catalog.KeepsLog(t.ID) {
		return s.flushedEnd(p)
	}
	at, err := s.partOf(t, p)
	if err != nil {
		return 0, err
	}
	return at.next, nil
}

// flushedEnd returns up to where p's changes are in data files, with the step's own writes.
func (s *step) flushedEnd(p log.Partition) (log.Offset, error) {
	key, err := partitionKey(p)
	if err != nil {
		return 0, err
	}
	flushed := s.catalog.TableByID(catalog.SystemFlushed)
	at, err := s.partOf(flushed, s.m.home(catalog.SystemFlushed))
	if err != nil {
		return 0, err
	}
	raw, err := s.read(at, key)
	if raw == nil || err != nil {
		return 0, err
	}
	state, _, err := row.DecodeStored(raw)
	if err != nil {
		return 0, err
	}
	row, err := flushed.DecodeRow(state.Raw)
	if err != nil {
		return 0, err
	}
	return log.Offset(row.Column(2).Int()), nil
}

// deletePrefix passes an accepted change of system.log_starts on to the log.
func (s *step) deletePrefix(c *row.Change, out log.Appender) error {
	row, err := s.catalog.TableByID(catalog.SystemLogStarts).DecodeRow(c.New)
	if err != nil {
		return err
	}
	p, start := DecodeLogStart(row)
	out.DeletePrefix(p, start.Start)
	return nil
}
