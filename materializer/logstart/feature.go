package logstart

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// feature applies changes to system.log_starts.
type feature struct {
	apply.Base
	step apply.Step
}

// New returns the plugin that applies changes to system.log_starts in step.
func New(step apply.Step) apply.Plugin {
	return apply.Plugin{Feature: &feature{step: step}, Watches: isLogStarts}
}

func isLogStarts(t *catalog.Table) bool { return t.ID == catalog.SystemLogStarts }

// Check implements apply.Feature.
func (f *feature) Check(_ *catalog.Table, c *row.Change) (*problem.Error, error) {
	if c.Op == row.Deleted {
		return nil, nil
	}
	return f.checkStart(c)
}

// checkStart validates a change of system.log_starts. Changes that are not in a data file cannot be
// removed, and removed changes cannot be restored, so no writer can lose changes.
func (f *feature) checkStart(c *row.Change) (*problem.Error, error) {
	table := f.step.Catalog().TableByID(catalog.SystemLogStarts)
	row, err := table.DecodeRow(c.New)
	if err != nil {
		return nil, err
	}
	p, next := Decode(row)
	t := f.step.Candidate().TableByID(p.Table)
	if t != nil && t.Topic != nil && p.ID >= log.FirstBatches {
		return f.checkBatchStart(t, p, c, next)
	}
	if t == nil || catalog.IsCatalogTable(p.Table) || int(p.ID) >= t.Partitions {
		return problem.New(problem.UnknownTable, "partition %d of the table with id %d does not exist", p.ID, p.Table), nil
	}
	var last Record
	if c.Old != nil {
		old, err := table.DecodeRow(c.Old)
		if err != nil {
			return nil, err
		}
		_, last = Decode(old)
	}
	flushed, err := f.removableEnd(t, p)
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

// checkBatchStart validates the start offset of a batch partition. It cannot tell which batches are
// referenced by retained rows; retention must ask Materializer.Needed.
func (f *feature) checkBatchStart(t *catalog.Table, p log.Partition, c *row.Change, next Record) (*problem.Error, error) {
	var last Record
	if c.Old != nil {
		old, err := f.step.Catalog().TableByID(catalog.SystemLogStarts).DecodeRow(c.Old)
		if err != nil {
			return nil, err
		}
		_, last = Decode(old)
	}
	at, err := f.step.Partition(t, p)
	if err != nil {
		return nil, err
	}
	if next.Offset < last.Offset || next.Offset > at.Next || next.Expired != 0 {
		return problem.New(problem.InvalidValue, "the batches of partition %d of topic %s cannot begin at %d", p.ID-log.FirstBatches, t.Name, next.Offset), nil
	}
	return nil, nil
}

// removableEnd returns the offset before which p's changes may be removed from the log.
func (f *feature) removableEnd(t *catalog.Table, p log.Partition) (log.Offset, error) {
	if catalog.KeepsLog(t.ID) {
		return FlushedEnd(f.step, p)
	}
	at, err := f.step.Partition(t, p)
	if err != nil {
		return 0, err
	}
	return at.Next, nil
}

// FlushedEnd returns the offset before which p's changes are in data files. It includes the step's
// own writes.
func FlushedEnd(step apply.Step, p log.Partition) (log.Offset, error) {
	key, err := partitionKey(p)
	if err != nil {
		return 0, err
	}
	flushed := step.Catalog().TableByID(catalog.SystemFlushed)
	at, err := step.Partition(flushed, step.GroupPartition(catalog.SystemFlushed))
	if err != nil {
		return 0, err
	}
	raw, err := step.Read(at, key)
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

// Write implements apply.Feature. It passes the new start offset on to the log.
func (f *feature) Write(t *catalog.Table, c *row.Change, out log.Appender) error {
	if c.Op == row.Deleted {
		return nil
	}
	r, err := t.DecodeRow(c.New)
	if err != nil {
		return err
	}
	p, start := Decode(r)
	out.DeletePrefix(p, start.Start)
	return nil
}
