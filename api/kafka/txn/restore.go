package txn

import (
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// RetireProducers returns the mutations that make every transactional ID get a new producer ID when
// it is next initialized. After a restore of several Raft groups, a partition may already know the
// next epochs of the old one, and would reject new batches or mistake them for retries.
func RetireProducers(v *materializer.View) (all []catalog.Mutation, _ error) {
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
