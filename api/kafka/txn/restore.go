package txn

import (
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// RetireProducers returns the mutations that fence all transactional producers of a restored node.
// Their undecided transactions are aborted at startup, and their successors get new producer IDs.
// Otherwise a producer could commit a transaction whose records were lost, or share an epoch with
// its successor.
func RetireProducers(v *materializer.View) (all []mutation.Mutation, _ error) {
	table := v.Catalog().TableByID(catalog.SystemTransactions)
	for row, err := range v.Scan(table, 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		t, err := decode(row)
		if err != nil {
			return nil, err
		}
		t.Retired = t.ProducerID
		m, err := t.mutation(table)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

// fencedByRestore reports whether a producer of t started before the last restore. If its
// transactional ID is newer than the backup, only the age of the producer ID shows this.
func (c *Coordinator) fencedByRestore(t *Transaction, producer int64) (bool, error) {
	if producer < 0 || t.Version != problem.NoVersion {
		return t.isRetired(producer), nil
	}
	v, err := c.o.Materializer.View()
	if err != nil {
		return false, fmt.Errorf("open view of restores: %w", err)
	}
	at, err := v.RestoredAt()
	return drafting.SnowflakeTime(producer) < at, errors.Join(err, v.Close())
}
