package kafkastate

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// feature applies Publish mutations.
type feature struct {
	apply.Base
	step  apply.Step
	moved func(Bound)

	planned     []publication // of the current batch
	sent        []tableWrite  // of the current batch
	duplicateAt log.Offset    // original offset of the last record batch that was rejected as a duplicate
}

// New returns the plugin that applies Publish mutations in step. It calls moved for each Bound that
// an accepted batch may have changed.
func New(step apply.Step, moved func(Bound)) apply.Plugin {
	return apply.Plugin{Feature: &feature{step: step, moved: moved}, Op: mutation.Publish}
}

// Plan implements apply.Feature.
func (f *feature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	return f.publish(f.step.Entry(), t, m)
}

var _ apply.Versioner = (*feature)(nil)

// RefusalVersion implements apply.Versioner.
func (f *feature) RefusalVersion() int64 { return int64(f.duplicateAt) }

// Accept implements apply.Feature.
func (f *feature) Accept(out log.Appender) error {
	if err := f.writeTopics(f.step.Entry(), out); err != nil {
		return err
	}
	f.writeProducers()
	f.Redefine()
	return nil
}

// Redefine implements apply.Redefiner.
func (f *feature) Redefine() {
	for _, r := range f.step.Redefinitions() {
		if r.Before != nil && r.After == nil {
			f.dropProducers(r.Before)
		}
	}
}

// Rollback implements apply.Feature. It releases the offsets that the batch has taken.
func (f *feature) Rollback() {
	for i := len(f.planned) - 1; i >= 0; i-- {
		p := &f.planned[i]
		for j, at := range p.parts {
			if at != nil {
				at.Next = p.before[j]
			}
		}
	}
	f.planned, f.sent = f.planned[:0], nil
}
