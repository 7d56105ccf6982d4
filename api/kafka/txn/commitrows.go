package txn

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// A transaction that has written to tables commits with one log entry. The entry contains the
// outcome for each table, all rows, and the markers of the topics in the same Raft group. If a
// table rejects a row, the coordinator writes the outcome "aborted" instead. Tables accept only the
// first outcome, so coordinators that retry or overlap agree, and the rows are written at most
// once.

// CommitRows writes the rows of a transaction whose producer has requested a commit. If a table
// rejects them, it aborts the transaction.
func (c *Coordinator) CommitRows(ctx context.Context, t *Transaction) error {
	cat := c.o.Materializer.Catalog()
	if !slices.ContainsFunc(t.Writes.Partitions, func(p WrittenPartition) bool {
		table := cat.TableByID(p.Table)
		return table == nil || table.Topic == nil
	}) {
		return nil
	}
	if c.o.Node.CatchUpFully(ctx) != errcode.None { // its batches may have arrived through other nodes
		return errBehind
	}
	tables := t.tables(c.o.Materializer.Catalog())
	// The tables were dropped. The write fails if another node has aborted t because of them.
	if len(tables) == 0 {
		return c.Store(ctx, t)
	}
	ctx = identity.NewContext(ctx, identity.Caller{Name: t.User, Admin: true, AllRows: true})
	if t.History.Number == 0 {
		return c.o.Rows.WriteEach(ctx, t)
	}
	reason := c.writeRows(ctx, t, tables)
	if reason == nil || problem.Is(reason, kafkastate.CommittedBefore) {
		return nil
	}
	if !c.o.Rows.Rejected(reason) {
		return reason
	}
	_, err := c.write(ctx, c.outcomes(t, tables, false)...)
	switch {
	case problem.Is(err, kafkastate.CommittedBefore):
		return nil
	case err != nil && !problem.Is(err, kafkastate.AbortedBefore):
		return err
	}
	return c.failCommit(ctx, t, reason)
}

// outcomes returns the mutations that record the outcome of t in its tables.
func (c *Coordinator) outcomes(t *Transaction, tables []*catalog.Table, commit bool) []mutation.Mutation {
	all := make([]mutation.Mutation, len(tables))
	for i, table := range tables {
		all[i] = kafkarecord.PublishOutcome(table, c.marker(t.Producer(), commit), t.History.Number)
	}
	return all
}

// writeRows proposes the entry that commits t.
func (c *Coordinator) writeRows(ctx context.Context, t *Transaction, tables []*catalog.Table) error {
	b := &mutation.Batch{Caller: t.User, Mutations: c.outcomes(t, tables, true), Commits: true}
	if _, err := c.o.Materializer.Preview(b, clock.Micros(c.o.Clock)); err != nil {
		return err // an earlier attempt has recorded an outcome
	}
	rows, err := c.o.Rows.Mutations(ctx, t)
	if err != nil {
		return err
	}
	b.Mutations = append(b.Mutations, rows...)
	group := groupOfTable(c.o.Materializer.Catalog(), tables[0])
	b.Mutations = append(b.Mutations, c.markers(t)[group]...)
	_, err = c.o.Node.Write(ctx, b)
	return err
}
