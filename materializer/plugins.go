package materializer

import (
	"bytes"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/indexing"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/queue"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/reencode"
	"kalamlog.dev/kalam/materializer/storage"
)

// pluginsOf returns the features of a step, in the order in which they are called. New features go
// before catalogFeature, whose Accept replaces the catalog of the step.
func pluginsOf(s *step) []apply.Plugin {
	return []apply.Plugin{
		logstart.New(s),
		indexing.New(s),
		s.constraints.Plugin(),
		eventstream.New(s, func(p log.Partition, key []byte) { s.keys.Add(s.parts[p].keys, key) }),
		queue.New(s),
		s.large.Plugin(),
		matview.New(s, s.wakeView),
		kafkastate.New(s, func(b kafkastate.Bound) { s.bounds = append(s.bounds, b) }),
		{Feature: &captureFeature{step: s}, Op: mutation.Check},
		{Feature: &versionFeature{state: s.m.all.features}, Watches: isClusterTable},
		{Feature: &fenceFeature{state: s.m.all}, Watches: isClusterTable},
		{Feature: &assignmentFeature{state: s.m}, Watches: isClusterTable},
		{Feature: &redefineFeature{step: s}, Op: mutation.Redefine},
		reencode.New(s),
		{Feature: &freezeFeature{step: s}, Watches: isFreezable},
		{Feature: &catalogFeature{step: s}, Watches: changesCatalog},
		{Feature: &idempotencyFeature{step: s}},
	}
}

// watchersOf returns the features that watch t. The result is valid until the next call.
func (s *step) watchersOf(t *catalog.Table) []apply.Feature {
	if t != s.watched {
		s.watched, s.watchers = t, s.watchers[:0]
		for _, p := range s.plugins {
			if p.Watches != nil && p.Watches(t) {
				s.watchers = append(s.watchers, p.Feature)
			}
		}
	}
	return s.watchers
}

// Entry implements apply.Step.
func (s *step) Entry() log.EntryMeta { return s.entry }

// Produced implements apply.Step.
func (s *step) Produced() bool { return s.reader.Fingerprint == mutation.Produced }

// Catalog implements apply.Step.
func (s *step) Catalog() *catalog.Catalog { return s.catalog }

// Candidate implements apply.Step.
func (s *step) Candidate() *catalog.Catalog { return s.candidate }

// Redefinitions implements apply.Step.
func (s *step) Redefinitions() []apply.Redefinition { return s.redefined }

// Holds implements apply.Step.
func (s *step) Holds(p log.Partition) bool { return s.holder(p).holds(p) }

// GroupPartition implements apply.Step.
func (s *step) GroupPartition(t log.TableID) log.Partition { return s.m.home(t) }

// Partition implements apply.Step.
func (s *step) Partition(t *catalog.Table, id log.Partition) (*apply.Partition, error) {
	p, err := s.partOf(t, id)
	if err != nil {
		return nil, err
	}
	return &p.Partition, nil
}

// OptionalPartition implements apply.Step.
func (s *step) OptionalPartition(id log.Partition, name storage.PartitionName) (*apply.Partition, error) {
	if p := s.parts[id]; p != nil {
		return &p.Partition, nil
	}
	exists, err := s.holder(id).backend.PartitionExists(name)
	if err != nil {
		return nil, err
	}
	p := &part{Partition: apply.Partition{ID: id, Name: name, New: !exists}}
	s.parts[id] = p
	return &p.Partition, nil
}

// DropOptionalPartition implements apply.Step.
func (s *step) DropOptionalPartition(id log.Partition, name storage.PartitionName) {
	if exists, err := s.m.backend.PartitionExists(name); s.parts[id] != nil || exists || err != nil {
		s.batch.DropPartition(name)
	}
}

// Read implements apply.Step.
func (s *step) Read(p *apply.Partition, key []byte) ([]byte, error) {
	return s.read(s.parts[p.ID], key)
}

// Scan implements apply.Step. It takes a key from the overlay if this step has written it, and
// otherwise from the store. Replicas group entries into steps differently, but the union is the same.
func (s *step) Scan(p *apply.Partition, r storage.Range, f func(key, value []byte) error) error {
	for key, value := range s.overlay.In(p.ID) {
		if value == nil || bytes.Compare(key, r.Start) < 0 || r.End != nil && bytes.Compare(key, r.End) >= 0 {
			continue
		}
		if err := f(key, value); err != nil {
			return err
		}
	}
	if p.New {
		return nil
	}
	for e, err := range s.holder(p.ID).backend.Scan(p.Name, r) {
		if err != nil {
			return err
		}
		if _, written := s.overlay.Lookup(p.ID, e.Key); written {
			continue
		}
		if err := f(e.Key, e.Value); err != nil {
			return err
		}
	}
	return nil
}

// Stage implements apply.Step.
func (s *step) Stage(p *apply.Partition, key, value []byte) { s.overlay.Set(p.ID, key, value) }

// Batch implements apply.Step.
func (s *step) Batch() storage.Batch { return s.batch }

// Report implements apply.Step.
func (s *step) Report(a mutation.Applied) { s.applied = append(s.applied, a) }

// Applied implements apply.Step.
func (s *step) Applied() []mutation.Applied { return s.applied }

// wakeView notes a new status that may concern the leader or a reader.
func (s *step) wakeView(t *catalog.Table, g *catalog.Generation, status *matview.Status) {
	s.woken, s.stopped = append(s.woken, t.ID), s.stopped || status.Stopped
	if t.IsMaterialized() && g.Refresh == 0 {
		e := s.Entry()
		s.samples = append(s.samples, readable.NewSample(t, g, status.Sample(matview.Before(e.Index, uint32(e.Batch)))))
	}
}
