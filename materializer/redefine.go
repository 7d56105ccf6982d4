package materializer

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rangecheck"
)

// This file applies batches that mix definitions and rows. The first pass switches to the candidate
// catalog at each catalog.UseDefinitions. The second pass installs the final definitions first, and
// then writes all changes with them.

// redefineFeature applies mutation.Redefine.
type redefineFeature struct {
	apply.Base
	step *step
}

// Plan implements apply.Feature.
func (f *redefineFeature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	s := f.step
	s.Report(mutation.Applied{})
	if m.Version == mutation.AnyVersion {
		s.replaced = append(s.replaced, s.catalog)
		s.catalog, s.watched = s.candidate, nil
		return nil, nil
	}
	at, err := s.partOf(t, m.Partition)
	if err != nil || at.Next == log.Offset(m.Version) {
		return nil, err
	}
	if len(m.Key) > 0 && len(s.drafts) == 0 {
		if holds, err := rangecheck.Holds(s, t, m); holds || err != nil {
			return nil, err
		}
	}
	return problem.New(problem.VersionConflict, "%s was written to after its rows were checked", t.QualifiedName()), nil
}

// Rollback implements apply.Feature.
func (f *redefineFeature) Rollback() {
	if s := f.step; len(s.replaced) > 0 {
		s.catalog, s.watched, s.replaced = s.replaced[0], nil, nil
		s.applier.ForgetPrograms() // the table IDs and schema versions in its keys will be reused
		s.forgetUndefinedParts()
	}
}

// forgetUndefinedParts forgets the offsets of the tables that a rejected batch has created. The next table
// with such an ID can have another FirstOffset.
func (s *step) forgetUndefinedParts() {
	maps.DeleteFunc(s.parts, func(id log.Partition, _ *part) bool {
		return slices.Contains(s.touched, id.Table) && s.catalog.StoredTable(id.Table) == nil
	})
	s.recent = recent{}
}

// installDefinitions begins the second pass of a batch that has used its own definitions.
func (s *step) installDefinitions() {
	s.catalog = s.replaced[0]
	s.listRedefinitions()
	for _, id := range s.touched {
		s.discardInterimPartitions(id)
	}
	for _, p := range s.plugins {
		if r, ok := p.Feature.(apply.Redefiner); ok {
			r.Redefine()
		}
	}
	s.touched, s.replaced = s.touched[:0], nil
	dropped := func(d draft) bool { return s.catalog.StoredTable(d.part.ID.Table) == nil }
	for _, d := range slices.Backward(s.drafts) {
		if dropped(d) {
			d.part.Next = d.change.Offset
		}
	}
	s.drafts = slices.DeleteFunc(s.drafts, dropped)
}

// discardInterimPartitions discards the writes to feature partitions that the final definition of a
// table does not have.
func (s *step) discardInterimPartitions(id log.TableID) {
	var previous *catalog.Table
	final := s.candidate.StoredTable(id)
	for _, c := range s.replaced {
		t := c.StoredTable(id)
		if t == nil || t == previous {
			continue
		}
		previous = t
		for _, name := range featurePartitions(t) {
			if final == nil || !slices.Contains(featurePartitions(final), name) {
				delete(s.ordered, name)
			}
		}
	}
}
