package txn

import (
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// RetireProducers returns the mutations that fence all transactional producers of a restored node.
// Their undecided transactions are aborted at startup, and their successors get new producer IDs.
// Otherwise a producer could commit a transaction whose records were lost, or share an epoch with
// its successor.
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
