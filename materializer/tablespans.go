package materializer

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// This file maintains the spans of large transactions. committing.go has their effect on readers.

// OpenSpan implements apply.Step.
func (s *step) OpenSpan(tables []log.TableID) error {
	redefines := slices.ContainsFunc(s.drafts, func(d draft) bool {
		return changesCatalog(s.table(d.part.ID.Table)) || d.part.ID.Table == catalog.SystemMigrations
	})
	for _, id := range tables {
		t := s.candidate.StoredTable(id)
		if t == nil || s.IsCommitting(id) {
			continue
		}
		ends, err := t.Ends(s.end)
		if err != nil {
			return err
		}
		s.setSpans(id, s.spans.Begin(id, &tablespan.Open{From: s.entry.Index, Ends: ends, Redefines: redefines}, s.entry.Timestamp))
	}
	return nil
}

// CloseSpan implements apply.Step.
func (s *step) CloseSpan(tables []log.TableID) error {
	for _, id := range tables {
		if s.IsCommitting(id) {
			s.setSpans(id, s.spans.End(id, s.entry))
		}
	}
	return nil
}

// IsCommitting implements apply.Step.
func (s *step) IsCommitting(id log.TableID) bool { return s.spans.OpenOf(id) != nil }

// IsRedefining implements apply.Step.
func (s *step) IsRedefining(id log.TableID) bool { return s.spans.Redefines(id) }

// end returns the end offset of p with the changes of the step.
func (s *step) end(p log.Partition) (log.Offset, error) {
	if at := s.parts[p]; at != nil {
		return at.Next, nil
	}
	return s.holder(p).End(p)
}

// setSpans stores the new spans of a table, and wakes those who wait for it or maintain its views.
func (s *step) setSpans(id log.TableID, next *tablespan.Set) {
	s.spans = next
	next.Store(s.batch, id)
	s.woken = append(append(s.woken, id), idsOf(s.m.all.Catalog().Readers(id))...)
}

// keepEarlierLocked updates m.earlier before the batch of s is written.
func (m *groupState) keepEarlierLocked(s *step) error {
	before, c := m.spans.Load(), m.Catalog()
	if before == s.spans && c == s.catalog {
		return nil
	}
	old := m.earlier
	m.earlier = old.Next(tablespan.Step{
		Backend: m.backend, Before: before, After: s.spans,
		Alters: func(id log.TableID) bool {
			t, next := c.TableByID(id), s.catalog.TableByID(id)
			return t == nil || next == nil || t.Revision != next.Revision
		},
		Precedes: func(id log.TableID, o *tablespan.Open) bool {
			ends, err := c.TableByID(id).Ends(func(p log.Partition) (log.Offset, error) { return readEnd(m.backend, p) })
			return err == nil && slices.Equal(ends, o.Ends)
		},
	})
	return old.Release()
}

// releaseEarlier gives up the rows from before the open spans. Their readers then wait.
func (m *groupState) releaseEarlier() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	old := m.earlier
	m.earlier = nil
	return old.Release()
}
