package materializer

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// catalogFeature applies changes of the system tables that hold definitions, users and privileges to
// the catalog. It also creates and drops the storage partitions of tables.
type catalogFeature struct {
	apply.Base
	step *step
}

func changesCatalog(t *catalog.Table) bool {
	return catalog.IsCatalogTable(t.ID) || t.ID == catalog.SystemDefinitions || t.ID == catalog.SystemCredentials
}

// Check implements apply.Feature. It applies the change to the candidate catalog.
func (f *catalogFeature) Check(_ *catalog.Table, c *row.Change) (*problem.Error, error) {
	s := f.step
	next, changed, err := catalogstore.Apply(s.candidate, c)
	if err != nil {
		return rowop.RefusalOf(err)
	}
	s.candidate, s.watched = next, nil
	if changed != 0 {
		s.touched = append(s.touched, changed)
		return s.large.AdmitDefinition(changed), nil
	}
	return nil, nil
}

// Accept implements apply.Feature.
func (f *catalogFeature) Accept(log.Appender) error {
	f.Redefine()
	return nil
}

// Redefine implements apply.Redefiner. It makes the candidate the catalog of the step.
func (f *catalogFeature) Redefine() {
	s := f.step
	if s.candidate == s.catalog {
		return
	}
	for _, r := range s.redefined {
		switch {
		case r.Before == nil && r.After != nil:
			s.createPartitions(r.After)
		case r.Before != nil && r.After == nil:
			s.dropPartitions(r.Before)
		}
		s.changeFeaturePartitions(r)
	}
	s.catalog, s.watched = s.candidate, nil
	s.changed = append(s.changed, s.touched...)
	slices.Sort(s.changed)
	s.changed = slices.Compact(s.changed)
}

// listRedefinitions sets s.redefined for an accepted batch.
func (s *step) listRedefinitions() {
	slices.Sort(s.touched)
	s.touched, s.redefined = slices.Compact(s.touched), nil
	for _, id := range s.touched {
		s.redefined = append(s.redefined, apply.Redefinition{Before: s.catalog.StoredTable(id), After: s.candidate.StoredTable(id)})
	}
}

func (s *step) createPartitions(t *catalog.Table) {
	for _, name := range s.m.namesOf(t) {
		s.batch.CreatePartition(name)
	}
	for i := range t.Partitions {
		id := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		s.keys.Begin(id)
		if p := s.parts[id]; p != nil { // a batch has used the table before its creation was accepted
			p.keys = s.keys.Of(id)
		}
	}
}

func (s *step) dropPartitions(t *catalog.Table) {
	for _, name := range s.m.namesOf(t) {
		s.batch.DropPartition(name)
	}
	s.extents = s.extents.Without(t.ID)
	if s.spans.Has(t.ID) {
		s.setSpans(t.ID, s.spans.Without(t.ID))
	}
	for _, id := range t.LogPartitions() {
		s.keys.End(id)
		s.batch.Delete(statekey.Meta, statekey.End(id))
	}
}

func (s *step) changeFeaturePartitions(r apply.Redefinition) {
	of := func(t *catalog.Table) []storage.PartitionName {
		if t == nil || !s.m.holds(log.Partition{Table: t.ID}) {
			return nil
		}
		return featurePartitions(t)
	}
	before, after := of(r.Before), of(r.After)
	for _, name := range before {
		if !slices.Contains(after, name) {
			delete(s.ordered, name)
			s.views.Drop(name)
			s.batch.DropPartition(name)
		}
	}
	for _, name := range after {
		if !slices.Contains(before, name) {
			s.views.Create(name)
			s.batch.CreatePartition(name)
		}
	}
}

// featurePartitions returns the storage partitions for Keys, the counters and locators of events, the
// schedule of a queue, the spans of a view, and the operator state of each generation.
func featurePartitions(t *catalog.Table) (names []storage.PartitionName) {
	for _, k := range t.Keys {
		names = append(names, statekey.Key(t.ID, k.ID))
	}
	if t.Kind == catalog.Events || t.IsQueue() || t.HasSpans() {
		names = append(names, statekey.Feature(t.ID, 0))
	}
	if t.Evicts {
		names = append(names, statekey.Evicted(t.ID))
	}
	for _, g := range t.Derived.Generations() {
		names = append(names, statekey.Feature(t.ID, g.Number))
	}
	if t.Derived != nil && t.Derived.Frozen != nil {
		names = append(names, statekey.Feature(t.ID, t.Derived.Frozen.Number))
	}
	return names
}
