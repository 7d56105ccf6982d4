package txn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Column positions in system.transactions. The first column is the key.
const (
	columnID = iota
	columnProducer
	columnProducerEpoch
	columnState
	columnUser
	columnTimeout
	columnBegun
	columnWritten
	columnModified
	columnCount
)

func (c *Coordinator) table() *catalog.Table {
	return c.o.Materializer.Catalog().TableByID(catalog.SystemTransactions)
}

// Read returns the state of a transactional ID as this node knows it. If the ID is unknown, the
// result has the version problem.NoVersion.
func (c *Coordinator) Read(id string) (*Transaction, error) {
	table := c.table()
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(id)})
	if err != nil {
		return nil, err
	}
	row, _, err := c.o.Materializer.Row(table, 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return &Transaction{ID: id, State: Empty, ProducerID: -1, Epoch: -1, Version: problem.NoVersion}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read a transaction: %w", err)
	}
	return decode(row)
}

func decode(row materializer.KeyedRow) (*Transaction, error) {
	column := row.Row.Column
	t := &Transaction{
		ID: column(columnID).Str(), ProducerID: column(columnProducer).Int(), Epoch: int16(column(columnProducerEpoch).Int()),
		State: State(column(columnState).Str()), User: column(columnUser).Str(), Timeout: column(columnTimeout).Int(),
		Started: column(columnBegun).Int(), updated: column(columnModified).Int(), Version: int64(row.Version),
	}
	if err := json.Unmarshal([]byte(column(columnWritten).Str()), &writtenColumn{&t.Writes, &t.History, &t.retirement}); err != nil {
		return nil, fmt.Errorf("read what transaction %q has written: %w", t.ID, err)
	}
	return t, nil
}

// isOpen reports whether a row has a transaction that is ongoing or ending. It is much cheaper than decode.
func isOpen(row *materializer.KeyedRow) bool {
	state := State(row.Row.Column(columnState).Str())
	return state == Ongoing || state == PrepareCommit || state == PrepareAbort
}

// List returns the state of all transactional IDs as this node knows it.
func (c *Coordinator) List() (all []*Transaction, err error) {
	view, err := c.o.Materializer.View()
	if err != nil {
		return nil, fmt.Errorf("open view of transactions: %w", err)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	for row, err := range view.Scan(view.Catalog().TableByID(catalog.SystemTransactions), 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		t, err := decode(row)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// Store writes t and updates its version. It fails if the row has changed since t was read.
func (c *Coordinator) Store(ctx context.Context, t *Transaction) error {
	t.updated = clock.Micros(c.o.Clock)
	m, err := t.mutation(c.table())
	if err != nil {
		return err
	}
	receipt, err := c.writeFor(ctx, t, 1, m)
	if err == nil {
		t.Version = int64(receipt.Applied[0].Offset)
	}
	return err
}

// mutation returns the write of t to table, which is system.transactions.
func (t *Transaction) mutation(table *catalog.Table) (mutation.Mutation, error) {
	written, err := json.Marshal(writtenColumn{&t.Writes, &t.History, &t.retirement})
	if err != nil {
		return mutation.Mutation{}, err
	}
	values := make([]datum.Value, columnCount)
	values[columnID], values[columnProducer] = datum.TextOf(t.ID), datum.IntOf(datum.BigInt, t.ProducerID)
	values[columnProducerEpoch], values[columnState] = datum.IntOf(datum.Integer, int64(t.Epoch)), datum.TextOf(string(t.State))
	values[columnUser], values[columnTimeout] = datum.TextOf(t.User), datum.IntOf(datum.BigInt, t.Timeout)
	values[columnBegun], values[columnWritten] = datum.IntOf(datum.TimestampTZ, t.Started), datum.JSONOf(string(written))
	values[columnModified] = datum.IntOf(datum.TimestampTZ, t.updated)
	op := mutation.Upsert
	if t.Version == problem.NoVersion {
		op = mutation.Insert
	}
	m, err := table.RowMutation(op, values)
	if err != nil {
		return mutation.Mutation{}, err
	}
	if t.Version != problem.NoVersion {
		m.Version = t.Version
	}
	return m, nil
}

// unchanged returns the condition that the stored transaction is still t.
func (c *Coordinator) unchanged(t *Transaction) (mutation.Mutation, error) {
	m, err := c.table().KeyMutation(mutation.Check, []datum.Value{datum.TextOf(t.ID)})
	m.Version = t.Version
	return m, err
}

// write writes mutations atomically.
func (c *Coordinator) write(ctx context.Context, mutations ...mutation.Mutation) (materializer.WriteReceipt, error) {
	return c.o.Node.WriteAnywhere(ctx, &mutation.Batch{Mutations: mutations})
}
