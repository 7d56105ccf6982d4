package txn

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Partition is a partition of a topic or a SQL table to which a transaction writes.
type Partition struct {
	Table  *catalog.Table
	Topic  string
	Number int32
}

// AddPartitions serves an AddPartitionsToTxn request: it adds all partitions or none. The caller
// resolves the partitions of q and checks that the client may write to them.
func (c *Coordinator) AddPartitions(ctx context.Context, q *kmsg.AddPartitionsToTxnRequest, all []Partition) errcode.Code {
	var reason error // the response has no field for it
	producer, fenced := Producer{q.ProducerID, q.ProducerEpoch}, fencedCode(q.Version, fencedSince)
	code := c.changeTransaction(ctx, q.TransactionalID, producer, fenced, func(t *Transaction) error {
		return c.addWrites(ctx, t, func() error {
			for _, p := range all {
				if reason = t.AddPartition(c.o.Materializer.Catalog(), p); reason != nil {
					return reason
				}
			}
			return nil
		})
	})
	if reason != nil {
		c.o.Logger.Warn("kafka: a table cannot be added to a transaction", "transactional_id", q.TransactionalID, "reason", reason)
	}
	return code
}

// AddOffsets serves an AddOffsetsToTxn request.
func (c *Coordinator) AddOffsets(ctx context.Context, q *kmsg.AddOffsetsToTxnRequest) *kmsg.AddOffsetsToTxnResponse {
	r := kmsg.NewPtrAddOffsetsToTxnResponse()
	producer, fenced := Producer{q.ProducerID, q.ProducerEpoch}, fencedCode(q.Version, fencedSince)
	r.ErrorCode = c.changeTransaction(ctx, q.TransactionalID, producer, fenced, func(t *Transaction) error {
		return c.addGroup(ctx, t, q.Group)
	})
	return r
}

// begin starts the next transaction.
func (c *Coordinator) begin(t *Transaction) {
	t.State, t.Started, t.Writes = Ongoing, clock.Micros(c.o.Clock), Writes{}
	t.History = History{Number: t.History.Number + 1}
}

// addWrites calls add to record what a transaction is about to write to, and stores the result. It
// begins a transaction if none is ongoing.
func (c *Coordinator) addWrites(ctx context.Context, t *Transaction, add func() error) error {
	if t.ending() {
		return errcode.New(errcode.ConcurrentTransactions, "")
	}
	if t.State != Ongoing {
		c.begin(t)
	}
	before := len(t.Writes.Partitions) + len(t.Writes.Groups)
	if err := add(); err != nil {
		return err
	}
	if before > 0 && before == len(t.Writes.Partitions)+len(t.Writes.Groups) {
		return nil
	}
	return c.Store(ctx, t)
}

// addGroup adds a consumer group to a transaction.
func (c *Coordinator) addGroup(ctx context.Context, t *Transaction, group string) error {
	if !coordinator.ValidGroupID(group) {
		return errcode.New(errcode.InvalidGroupID, "")
	}
	return c.addWrites(ctx, t, func() error {
		if !slices.Contains(t.Writes.Groups, group) {
			t.Writes.Groups = append(t.Writes.Groups, group)
		}
		return nil
	})
}

// AddPartition adds a partition to t without storing t. The rows of a transaction are written
// atomically, so all its SQL tables must be in one Raft group.
func (t *Transaction) AddPartition(c *catalog.Catalog, p Partition) error {
	if t.has(p) {
		return nil
	}
	if p.Table.Topic == nil {
		if err := checkOneGroup(c, append(t.storedTables(c), p.Table)); err != nil {
			return err
		}
	}
	t.Writes.Partitions = append(t.Writes.Partitions, WrittenPartition{p.Table.ID, p.Topic, p.Number})
	return nil
}

// tables returns the SQL tables that t writes to and that still exist.
func (t *Transaction) tables(c *catalog.Catalog) []*catalog.Table {
	return slices.DeleteFunc(t.storedTables(c), func(table *catalog.Table) bool { return table.Dropped != nil })
}

// storedTables is like tables, but includes those that UNDROP can restore before the commit.
func (t *Transaction) storedTables(c *catalog.Catalog) (all []*catalog.Table) {
	for _, p := range t.Writes.Partitions {
		if table := storedTable(c, p.Table); table != nil && table.Topic == nil && !slices.Contains(all, table) {
			all = append(all, table)
		}
	}
	return all
}

// storedTable is like Catalog.TableOrSuccessor, but also finds a table that UNDROP can restore.
func storedTable(c *catalog.Catalog, id log.TableID) *catalog.Table {
	if t := c.TableOrSuccessor(id); t != nil {
		return t
	}
	for _, t := range c.DroppedTables() {
		if !t.IsReplaced() && t.HasHadID(id) {
			return t
		}
	}
	return nil
}

func groupOfTable(c *catalog.Catalog, t *catalog.Table) log.GroupID {
	return c.GroupOf(log.Partition{Table: t.ID})
}

func checkOneGroup(c *catalog.Catalog, tables []*catalog.Table) error {
	for _, t := range tables {
		if groupOfTable(c, t) != groupOfTable(c, tables[0]) {
			return errcode.New(errcode.PolicyViolation, fmt.Sprintf(
				"%s and %s are in different Raft groups, so one transaction cannot write to both",
				tables[0].QualifiedName(), t.QualifiedName()))
		}
	}
	return nil
}
