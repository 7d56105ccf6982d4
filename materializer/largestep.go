package materializer

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/rowop"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// largeStep implements large.Step.
type largeStep struct{ *step }

func (s largeStep) Prefetch(r *mutation.BatchReader, sweep *storage.Sweep) error {
	s.reserve(r.Remaining)
	return s.prefetch.load(s.step, r, sweep)
}

func (s largeStep) Store(t *catalog.Table, place int, m *mutation.Raw) (*row.Change, error) {
	if int(m.Partition.ID) >= t.Partitions {
		return nil, fmt.Errorf("partition %d of %s: %w", m.Partition.ID, t.QualifiedName(), row.ErrDamaged)
	}
	if t.Kind == catalog.Events && m.Op != mutation.Remove {
		if err := eventstream.Reserve(s, t, m); err != nil {
			return nil, err
		}
	}
	at, cur, err := s.row(t, place, m)
	e := rowop.Effect{Op: row.Inserted, Row: m.Row}
	switch {
	case err != nil, !cur.Exists && (m.Op == mutation.Remove || t.IsQueue()): // a queue's query can withdraw a job
		return nil, err
	case m.Op == mutation.Remove:
		e.Op = row.Deleted
	case cur.Exists:
		e.Op = row.Updated
	}
	s.drafts = append(s.drafts, s.draft(s.entry, t, at, cur, m, e))
	return &s.drafts[len(s.drafts)-1].change, nil
}

func (s largeStep) Evaluate(t *catalog.Table, encoded []byte, r *row.Row) (datum.Value, error) {
	s.applier.Begin(meter.Allowance{}, nil)
	return s.applier.KeyPart(t, encoded, r)
}

func (s largeStep) ReportRows(rows int64) {
	s.outcomes = outcome.AppendRows(s.outcomes, rows)
}

func (s largeStep) HasChanges() bool {
	return slices.ContainsFunc(s.applied, func(a mutation.Applied) bool {
		return a.Done && a.Partition.Table != catalog.SystemAuditLog && a.Partition.Table != catalog.SystemNotifications
	})
}

func (s largeStep) IdempotencyKey() []byte { return slices.Clone(s.reader.IdempotencyKey) }

func (s largeStep) ForgetKey(key []byte) { idempotency.Revoke(&idempotencyFeature{step: s.step}, key) }

func (s largeStep) Board() *large.Board { return s.m.all.board }

// publishLargeLocked makes the records of a commit visible to writers.
func (m *groupState) publishLargeLocked(records large.Records) {
	if !slices.Equal(m.unfinished, records) {
		m.unfinished = records
		m.all.board.Publish(m.id, records)
	}
}
