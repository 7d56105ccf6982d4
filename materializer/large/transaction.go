// Package large commits transactions that do not fit in one log entry. A Committer fences their
// tables, stages their changes in the replicated state, decides them with one entry, and applies them
// in steps. Feature is the part that runs during apply. See DESIGN.md.
package large

import (
	"context"
	"iter"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Transaction is a transaction whose changes have been evaluated, and satisfy all constraints.
type Transaction struct {
	// Header has the idempotency key, the fingerprint, the caller and Authorize. Its Mutations are
	// evaluated by the decision, after the checks of Decide.
	Header mutation.Batch

	// Decide is called when the tables are fenced and the changes are staged. It must confirm the locks
	// of the transaction, and then call try with the preconditions of the decision. It may repeat a
	// refused try. If it is nil, there are no preconditions.
	Decide func(ctx context.Context, try func(ctx context.Context, checks []mutation.Mutation) error) error

	// Rows is stored with the idempotency key, and is returned in each receipt.
	Rows int64

	// Group decides the transaction. The default is the group of the Tables.
	Group log.GroupID

	// Tables has each table that the Journal writes, and each table whose rows must stay the same: the
	// children of removed parent keys, and both sides of a foreign key that was added or validated.
	// Other parents need not be listed. All must be in one Raft group, except for temporary tables if Group is set.
	Tables []Table

	// Journal yields the changes in their order, in slices of any size that are not retained. The
	// Insert, Upsert and Remove mutations of user tables are stored without evaluation. Mutations of
	// constraints are ignored, because the commit builds all new keys. The decision evaluates the rest,
	// such as definitions. It is read when the tables are fenced, so it can validate the transaction.
	Journal iter.Seq2[[]mutation.Mutation, error]

	// Volume is the size of the keys, old rows and new rows of all changes, in bytes.
	Volume int64

	// Progress receives the number of changes that are staged and that are applied. It may be nil.
	Progress func(staged, applied int64)

	// ChunkRows is the maximum number of rows in one step. The default is 1024.
	ChunkRows int
}

// Outline returns a batch with one mutation for each table of tx. It must not be proposed.
func (tx *Transaction) Outline() *mutation.Batch {
	b := tx.Header
	b.Mutations = slices.Clip(b.Mutations)
	for _, t := range tx.Tables {
		m := mutation.Mutation{Op: mutation.Check, Partition: log.Partition{Table: t.ID}}
		if t.Written {
			m.Op = mutation.Upsert
		}
		b.Mutations = append(b.Mutations, m)
	}
	return &b
}

// Table is what a Transaction assumes of a table.
type Table struct {
	ID      log.TableID
	Written bool

	// KeepsKeys says that no change removes a value that foreign keys reference, even for a while.
	KeepsKeys bool

	// Catalog, unless it is nil, has the foreign keys that the evaluation has obeyed from its start.
	Catalog *catalog.Catalog

	// Definition is the committed one that the evaluation used, or nil if the transaction creates it.
	Definition *catalog.Table

	// Ends has the committed end of each partition since the transaction has locked the whole table. If it
	// is nil, others may write the table until it is fenced.
	Ends []log.Offset
}
