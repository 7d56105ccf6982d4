// Package reencode applies mutation.Reencode, which stores a row again in the current schema version
// of its table, without a change in the log.
package reencode

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// feature applies mutation.Reencode.
type feature struct {
	apply.Base
	step apply.Step
	rows []reencodedRow // of the current batch
}

type reencodedRow struct {
	partition  storage.PartitionName
	key, value []byte
}

// New returns the plugin that applies Reencode mutations in step.
func New(step apply.Step) apply.Plugin {
	return apply.Plugin{Feature: &feature{step: step}, Op: mutation.Reencode}
}

// Plan implements apply.Feature.
func (f *feature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	f.step.Report(mutation.Applied{})
	if m.Version != mutation.AnyVersion { // see eventstream.Evict
		return nil, nil
	}
	at, err := f.step.Partition(t, m.Partition)
	if err != nil {
		return nil, err
	}
	value, err := f.step.Read(at, m.Key)
	if err != nil || value == nil {
		return nil, err
	}
	stored, timestamp, err := row.DecodeStored(value)
	if err != nil {
		return nil, err
	}
	r, err := t.DecodeRow(stored.Raw)
	if err != nil {
		return nil, err
	}
	raw, err := row.Encode(nil, t.Schema(), r.Values())
	if err != nil {
		return rowop.RefusalOf(err)
	}
	value = row.AppendStored(nil, stored.Version, timestamp, raw)
	f.step.Stage(at, m.Key, value)
	f.rows = append(f.rows, reencodedRow{at.Name, m.Key, value})
	return nil, nil
}

// Rollback implements apply.Feature.
func (f *feature) Rollback() { f.rows = nil }

// Accept implements apply.Feature.
func (f *feature) Accept(log.Appender) error {
	for _, r := range f.rows {
		f.step.Batch().Put(r.partition, r.key, r.value)
	}
	f.rows = nil
	return nil
}
