package txn

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Commit describes the write of the rows that a transaction has staged for SQL tables.
type Commit struct {
	Transaction *Transaction
	Tables      []*catalog.Table // at least one, all in one Raft group

	// Header must be written atomically with the rows. It has the outcome for each table, and the markers
	// of the topics in the same Raft group. A table accepts only its first outcome, so the rows are
	// written once even if coordinators retry or overlap.
	Header *mutation.Batch

	// CheckUndecided returns an error if the tables already have an outcome.
	CheckUndecided func() error
}

// CommitRows writes the rows of a transaction whose producer has requested a commit. After an error, it
// must be called again. It aborts the transaction only if an older release has begun to do so.
func (c *Coordinator) CommitRows(ctx context.Context, t *Transaction) error {
	cat := c.o.Materializer.Catalog()
	if !slices.ContainsFunc(t.Writes.Partitions, func(p WrittenPartition) bool {
		table := cat.TableByID(p.Table)
		return table == nil || table.Topic == nil
	}) {
		return nil
	}
	if c.o.Node.CatchUp(ctx, t.rowTables(cat)...) != errcode.None { // its batches may have arrived through other nodes
		return errBehind
	}
	cat = c.o.Materializer.Catalog()
	if slices.ContainsFunc(t.Writes.Partitions, func(p WrittenPartition) bool { return cat.TableOrSuccessor(p.Table) == nil }) {
		c.o.Logger.Warn("kafka: a commit discards its records for dropped tables and topics", "transactional_id", t.ID)
	}
	tables := t.tables(cat)
	// The tables were dropped. The write fails if another node has aborted t because of them.
	if len(tables) == 0 {
		return c.Store(ctx, t)
	}
	group := groupOfTable(cat, tables[0])
	_, err := c.writeRows.Call(ctx, group, t)
	switch {
	case problem.Is(err, kafkastate.AbortedBefore):
		return c.failCommit(ctx, t, err)
	case err == nil && c.o.Node.Placed().Has(group):
		return c.reach(ctx, t, log.GroupSet(0).With(group))
	}
	return err
}

// rowTables returns the IDs of the SQL tables of t and of their staging topics.
func (t *Transaction) rowTables(c *catalog.Catalog) (ids []log.TableID) {
	for _, table := range t.storedTables(c) {
		ids = append(ids, table.ID)
		if staging := c.Topics().StagingOf(table); staging != nil {
			ids = append(ids, staging.ID)
		}
	}
	return ids
}

// writeRowsHere is the part of CommitRows that runs on a node with the tables.
func (c *Coordinator) writeRowsHere(ctx context.Context, group log.GroupID, t *Transaction) (none struct{}, _ error) {
	cat := c.o.Materializer.Catalog()
	apart := slices.DeleteFunc(t.rowTables(cat), func(id log.TableID) bool { return c.o.Node.GroupOf(id) == group })
	if c.o.Node.Placed().Has(group) && len(apart) > 0 && c.o.Node.CatchUp(ctx, apart...) != errcode.None {
		return none, problem.New(problem.Timeout, "the node of the tables could not catch up with their staging topics")
	}
	tables := t.tables(c.o.Materializer.Catalog())
	if len(tables) == 0 {
		return none, problem.New(problem.Serialization, "the tables of the transaction were dropped during its commit")
	}
	ctx = identity.NewContext(ctx, identity.Caller{Name: t.User, Admin: true, AllRows: true})
	if t.History.Number == 0 {
		return none, c.o.Rows.WriteEach(ctx, t)
	}
	err := c.commitTables(ctx, t, tables)
	switch _, hasCode := errors.AsType[*errcode.Error](err); {
	case problem.Is(err, kafkastate.CommittedBefore): // its rows may not be visible yet
		return none, c.awaitRows(ctx, tables)
	case hasCode: // a code for producers would make the client give up
		return none, errors.New("write its rows: " + err.Error())
	}
	return none, err
}

func (c *Coordinator) commitTables(ctx context.Context, t *Transaction, tables []*catalog.Table) error {
	outcomes := make([]mutation.Mutation, len(tables))
	for i, table := range tables {
		outcomes[i] = kafkarecord.PublishOutcome(table, c.marker(t.Producer(), true), t.History.Number)
	}
	checkUndecided := func() error {
		_, err := c.o.Materializer.Preview(&mutation.Batch{Mutations: outcomes}, clock.Micros(c.o.Clock))
		return err
	}
	if err := checkUndecided(); err != nil {
		return err
	}
	markers := c.markers(t)[groupOfTable(c.o.Materializer.Catalog(), tables[0])]
	header := &mutation.Batch{Caller: t.User, Mutations: slices.Concat(outcomes, markers), Commits: true}
	return c.o.Rows.Commit(ctx, &Commit{Transaction: t, Tables: tables, Header: header, CheckUndecided: checkUndecided})
}

// awaitRows waits for a commit of several entries that another coordinator has decided.
func (c *Coordinator) awaitRows(ctx context.Context, tables []*catalog.Table) error {
	ids := make([]log.TableID, len(tables))
	for i, t := range tables {
		ids[i] = t.ID
	}
	return c.o.Materializer.AwaitLarge(ctx, ids...)
}
