package write

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/policy"
)

// isHidden reports whether the row that a query has found in a version is one that the caller may not
// change. at has its address. A row that has another version by now is not: the write will find out.
func (s *statement) isHidden(t *catalog.Table, at *mutation.Mutation, version int64, may *policy.Bound) (bool, error) {
	if !may.Limited {
		return false, nil
	}
	row, err := s.currentRow(t, at)
	if problem.Is(err, problem.KeyNotFound) {
		return false, nil
	}
	if err != nil || row.Version != log.Offset(version) {
		return false, err
	}
	shown, err := may.Shows(&row.Row)
	return !shown, err
}

// currentRow returns the row of a mutation, including the changes of the transaction.
func (s *statement) currentRow(t *catalog.Table, at *mutation.Mutation) (materializer.KeyedRow, error) {
	if s.Changes().Has(t) {
		preview, err := s.Changes().Preview()
		if err != nil {
			return materializer.KeyedRow{}, err
		}
		if row, changed, err := preview.Row(t, at.Partition.ID, at.Key); changed || err != nil {
			return row, err
		}
	}
	if s.Isolation != nil {
		return s.Isolation.Row(t, at.Address())
	}
	row, _, err := s.Materializer.Row(t, at.Partition.ID, at.Key)
	return row, err
}
