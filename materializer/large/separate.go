package large

import (
	"iter"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Separate removes the selected tables and their rows from tx, and returns them as a transaction of their
// own, or nil if there are none. All that the decision evaluates stays in tx.
func (tx *Transaction) Separate(selects func(log.TableID) bool) *Transaction {
	var kept, moved []Table
	for _, t := range tx.Tables {
		if selects(t.ID) {
			moved = append(moved, t)
		} else {
			kept = append(kept, t)
		}
	}
	if moved == nil {
		return nil
	}
	moves := func(m mutation.Mutation) bool { return isStaged(&m) && selects(m.Partition.Table) }
	other := &Transaction{Tables: moved, ChunkRows: tx.ChunkRows, Journal: without(tx.Journal, func(m mutation.Mutation) bool { return !moves(m) })}
	tx.Tables, tx.Journal = kept, without(tx.Journal, moves)
	return other
}

func without(journal iter.Seq2[[]mutation.Mutation, error], omits func(mutation.Mutation) bool) iter.Seq2[[]mutation.Mutation, error] {
	return func(yield func([]mutation.Mutation, error) bool) {
		for ms, err := range journal {
			if !yield(slices.DeleteFunc(slices.Clone(ms), omits), err) {
				return
			}
		}
	}
}
