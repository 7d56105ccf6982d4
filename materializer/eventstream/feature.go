// Package eventstream enforces the rules of event tables during apply: the versions of each stream
// count from 1 without gaps, and events are never updated. A counter for each stream outlives the
// deletion of its events, so a version is never assigned twice unless the stream is purged.
//
// A table with local_retention replaces old events by their locators. See DESIGN.md.
package eventstream

import (
	"bytes"
	"encoding/binary"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// versionBytes is the size of the version at the end of an event's key.
const versionBytes = 8

// Counter returns the partition, the key and the value of a stream's counter after the event with
// the given key was appended.
func Counter(table log.TableID, event []byte) (p log.Partition, stream, version []byte) {
	const counters log.PartitionID = 1<<16 - 2
	cut := max(0, len(event)-versionBytes)
	return log.Partition{Table: table, ID: counters}, event[:cut], event[cut:]
}

func decodeVersion(raw []byte) int64 {
	if len(raw) != versionBytes {
		return 0
	}
	return int64(binary.BigEndian.Uint64(raw) ^ 1<<63)
}

// ExpectsVersion reports whether m inserts an event with a given version.
func ExpectsVersion(m *mutation.Mutation) bool {
	_, _, version := Counter(m.Partition.Table, m.Key)
	return m.Op == mutation.Insert && decodeVersion(version) != catalog.NextVersion
}

// Version returns the last version of the stream to which an event's key belongs, or 0 if nothing
// was ever appended to it.
func Version(step apply.Step, t *catalog.Table, event []byte) (int64, error) {
	counters, err := countersOf(step, t)
	if err != nil {
		return 0, err
	}
	_, stream, _ := Counter(t.ID, event)
	raw, err := step.Read(counters, stream)
	return decodeVersion(raw), err
}

func countersOf(step apply.Step, t *catalog.Table) (*apply.Partition, error) {
	id, _, _ := Counter(t.ID, nil)
	return step.OptionalPartition(id, statekey.Feature(t.ID, 0))
}

type feature struct {
	apply.Base
	step     apply.Step
	recalled func(p log.Partition, event []byte)
	writes   []write // of the current batch
}

// New returns the plugin for the event tables in step. It calls recalled for a key that returns to the
// state without a change.
func New(step apply.Step, recalled func(p log.Partition, event []byte)) apply.Plugin {
	isEvents := func(t *catalog.Table) bool { return t.Kind == catalog.Events }
	return apply.Plugin{Feature: &feature{step: step, recalled: recalled}, Guards: isEvents, Watches: isEvents}
}

// Plan implements apply.Feature. It checks or assigns the version of a new event.
func (f *feature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	if m.Op == mutation.Upsert || m.Op == mutation.Patch {
		return t.CheckWritable(identity.Update), nil
	}
	if m.Op == mutation.Reencode {
		return f.move(t, m)
	}
	if m.Op == mutation.Check && m.Version == forgetVersion && m.Miss == mutation.Skip && int(m.Partition.ID) < t.Partitions {
		return nil, f.forget(t, m)
	}
	if m.Op != mutation.Insert || len(m.Key) <= versionBytes || int(m.Partition.ID) >= t.Partitions {
		return nil, nil
	}
	last, err := Version(f.step, t, m.Key)
	if err != nil {
		return nil, err
	}
	switch version := decodeVersion(m.Key[len(m.Key)-versionBytes:]); {
	case version == catalog.NextVersion:
		if err := setVersion(t, m, last+1); err != nil {
			return problem.New(problem.BadRequest, "a row that does not decode").Because(err), nil
		}
	case version <= last && m.Miss == mutation.Skip:
		m.Op = mutation.Check
		return nil, nil
	case version != last+1:
		return problem.New(problem.VersionConflict, "key %s cannot be appended to %s: the stream is at version %d",
			row.FormatKey(t.Schema(), m.Key), t.QualifiedName(), last).
			WithHint("read the stream again and append version %d, or omit the version to append at the end", last+1), nil
	}
	return nil, Reserve(f.step, t, m)
}

// Reserve advances the counter to the version of m.
func Reserve(step apply.Step, t *catalog.Table, m *mutation.Raw) error {
	counters, err := countersOf(step, t)
	if err != nil {
		return err
	}
	rows, err := step.Partition(t, m.Partition)
	if err != nil {
		return err
	}
	_, stream, version := Counter(t.ID, m.Key)
	step.Stage(counters, stream, bytes.Clone(version))
	step.Stage(rows, m.Key, nil) // the counter proves that the key is free
	return nil
}

// WithVersion returns a new event as it would be appended now.
func WithVersion(step apply.Step, t *catalog.Table, r row.Row) (row.Row, error) {
	if r.Column(t.VersionColumn()).Int() != catalog.NextVersion {
		return r, nil
	}
	values := r.Values()
	key, err := row.AppendKey(nil, t.Schema(), values)
	if err != nil {
		return r, err
	}
	last, err := Version(step, t, key)
	if err != nil {
		return r, err
	}
	values[t.VersionColumn()] = datum.IntOf(datum.BigInt, last+1)
	raw, err := row.Encode(nil, t.Schema(), values)
	if err != nil {
		return r, err
	}
	return t.DecodeRow(raw)
}

func setVersion(t *catalog.Table, m *mutation.Raw, version int64) error {
	r, err := t.DecodeRow(m.Row)
	if err != nil {
		return err
	}
	values := r.Values()
	values[t.VersionColumn()] = datum.IntOf(datum.BigInt, version)
	if m.Row, err = row.Encode(nil, t.Schema(), values); err == nil {
		m.Key, err = row.AppendKey(nil, t.Schema(), values)
	}
	return err
}

// Write implements apply.Feature.
func (f *feature) Write(t *catalog.Table, c *row.Change, _ log.Appender) error {
	if c.Op == row.Inserted {
		_, stream, version := Counter(t.ID, c.Key)
		f.step.Batch().Put(statekey.Feature(t.ID, 0), stream, version)
	}
	return nil
}
