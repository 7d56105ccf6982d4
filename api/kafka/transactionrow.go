package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
)

// transactionState is what the transaction of a transactional id is doing. The names are Kafka's.
type transactionState string

const (
	emptyTransaction     transactionState = "Empty"
	ongoingTransaction   transactionState = "Ongoing"
	committing           transactionState = "PrepareCommit" // it will commit, whatever happens
	aborting             transactionState = "PrepareAbort"
	committedTransaction transactionState = "CompleteCommit"
	abortedTransaction   transactionState = "CompleteAbort"
)

// transactionStates lists them.
var transactionStates = []transactionState{emptyTransaction, ongoingTransaction, committing, aborting, committedTransaction, abortedTransaction}

// transaction is a row of system.transactions: what the coordinator knows of a transactional id.
type transaction struct {
	id       string
	user     string // who has begun it, and alone may go on
	producer int64
	epoch    int16
	state    transactionState
	timeout  int64 // milliseconds from its begin until it is aborted
	begun    int64 // microseconds
	writes   transactionWrites
	history  transactionHistory
	updated  int64
	version  int64 // of the row, problem.NoVersion for a new one
}

// producerEpoch identifies one incarnation of a producer.
type producerEpoch struct {
	Producer int64 `json:"producer"`
	Epoch    int16 `json:"epoch"`
}

func (t *transaction) current() producerEpoch { return producerEpoch{t.producer, t.epoch} }

// transactionHistory is what the coordinator needs to recognize late and repeated requests.
type transactionHistory struct {
	// Number counts the transactions of the id; see materializer.Origin. It is 0 for a transaction
	// that an older release began.
	Number uint64 `json:"number,omitempty"`

	// Previous is the epoch that the current producer had before it was raised, until its next
	// transaction begins. It is nil after another producer has taken over.
	Previous *producerEpoch `json:"previous,omitempty"`

	TimedOut bool   `json:"timed_out,omitempty"` // the last transaction exceeded its timeout
	Failure  string `json:"failure,omitempty"`   // why the last transaction could not commit
}

// wasPrevious reports whether p is the current producer, which has not learned its new epoch.
func (t *transaction) wasPrevious(p producerEpoch) bool {
	return t.history.Previous != nil && *t.history.Previous == p
}

// writtenColumn is the JSON in the column "written".
type writtenColumn struct {
	*transactionWrites
	*transactionHistory
}

// transactionWrites is what a transaction has written to.
type transactionWrites struct {
	Partitions []writtenPartition `json:"partitions,omitempty"`
	Groups     []string           `json:"groups,omitempty"`
}

// writtenPartition is named by the table, since a topic made anew under the same name is another.
type writtenPartition struct {
	Table     log.TableID `json:"table"`
	Topic     string      `json:"topic"`
	Partition int32       `json:"partition"`
}

func (t *transaction) has(table log.TableID, partition int32) bool {
	return slices.ContainsFunc(t.writes.Partitions, func(p writtenPartition) bool { return p.Table == table && p.Partition == partition })
}

// ending reports whether how the transaction ends is decided, and not done everywhere.
func (t *transaction) ending() bool { return t.state == committing || t.state == aborting }

// Places of system.transactions' columns; the first is its key.
const (
	transactionID = iota
	transactionProducer
	transactionEpoch
	transactionStateName
	transactionUser
	transactionTimeout
	transactionBegun
	transactionWritten
	transactionUpdated
	transactionColumns
)

func (s *Server) transactionsTable() *materializer.Table {
	return s.o.Materializer.Catalog().TableByID(materializer.SystemTransactions)
}

// transaction reads what is known of a transactional id; a new one has no version.
func (s *Server) transaction(id string) (*transaction, error) {
	table := s.transactionsTable()
	key, err := materializer.EncodeKey(nil, []expr.Value{expr.TextOf(id)})
	if err != nil {
		return nil, err
	}
	row, _, err := s.o.Materializer.Row(table, 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return &transaction{id: id, state: emptyTransaction, producer: -1, epoch: -1, version: problem.NoVersion}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read a transaction: %w", err)
	}
	return readTransaction(row)
}

func readTransaction(row materializer.KeyedRow) (*transaction, error) {
	c := row.Row.Column
	t := &transaction{
		id: c(transactionID).Str(), producer: c(transactionProducer).Int(), epoch: int16(c(transactionEpoch).Int()),
		state: transactionState(c(transactionStateName).Str()), user: c(transactionUser).Str(), timeout: c(transactionTimeout).Int(),
		begun: c(transactionBegun).Int(), updated: c(transactionUpdated).Int(), version: int64(row.Version),
	}
	if err := json.Unmarshal([]byte(c(transactionWritten).Str()), &writtenColumn{&t.writes, &t.history}); err != nil {
		return nil, fmt.Errorf("read what transaction %q has written: %w", t.id, err)
	}
	return t, nil
}

// transactions reads all of them.
func (s *Server) transactions() (all []*transaction, err error) {
	view, err := s.o.Materializer.View()
	if err != nil {
		return nil, fmt.Errorf("open view of transactions: %w", err)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	for row, err := range view.Scan(view.Catalog().TableByID(materializer.SystemTransactions), 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		t, err := readTransaction(row)
		if err != nil {
			return nil, err
		}
		all = append(all, t)
	}
	return all, nil
}

// store writes the transaction, unless somebody else has changed it since it was read.
func (s *Server) store(ctx context.Context, t *transaction) error {
	t.updated = clock.Micros(s.o.Clock)
	written, err := json.Marshal(writtenColumn{&t.writes, &t.history})
	if err != nil {
		return err
	}
	values := make([]expr.Value, transactionColumns)
	values[transactionID], values[transactionProducer] = expr.TextOf(t.id), expr.IntOf(expr.BigInt, t.producer)
	values[transactionEpoch], values[transactionStateName] = expr.IntOf(expr.Integer, int64(t.epoch)), expr.TextOf(string(t.state))
	values[transactionUser], values[transactionTimeout] = expr.TextOf(t.user), expr.IntOf(expr.BigInt, t.timeout)
	values[transactionBegun], values[transactionWritten] = expr.IntOf(expr.TimestampTZ, t.begun), expr.JSONOf(string(written))
	values[transactionUpdated] = expr.IntOf(expr.TimestampTZ, t.updated)
	op := materializer.Upsert
	if t.version == problem.NoVersion {
		op = materializer.Insert
	}
	m, err := s.transactionsTable().RowMutation(op, values)
	if err != nil {
		return err
	}
	if t.version != problem.NoVersion {
		m.Version = t.version
	}
	receipt, err := s.publish(ctx, m)
	if err == nil {
		t.version = int64(receipt.Applied[0].Offset)
	}
	return err
}

// unchanged returns the condition that the stored transaction is still t.
func (s *Server) unchanged(t *transaction) (materializer.Mutation, error) {
	m, err := s.transactionsTable().KeyMutation(materializer.Check, []expr.Value{expr.TextOf(t.id)})
	m.Version = t.version
	return m, err
}
