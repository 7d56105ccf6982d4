package apply

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Step gives a Feature access to the state of one Raft group while a batch is applied. Reads include
// the uncommitted writes of earlier batches and of earlier mutations in the current batch.
type Step interface {
	// Entry describes the Raft entry of the current batch. Its Timestamp is the only clock that a
	// feature may use. In a preview, only the Timestamp is set.
	Entry() log.EntryMeta

	// Produced reports whether the current batch is marked with mutation.Produced.
	Produced() bool

	// Catalog returns the catalog from before the current batch.
	Catalog() *catalog.Catalog

	// Candidate returns the catalog with the changes that the current batch has made so far.
	Candidate() *catalog.Catalog

	// Redefinitions returns the tables that the current batch creates, alters or drops, in the order
	// of their IDs. It is valid during Feature.Accept.
	Redefinitions() []Redefinition

	// Holds reports whether p belongs to this Raft group.
	Holds(p log.Partition) bool

	// GroupPartition returns this group's partition of a system table that has one for each group.
	GroupPartition(t log.TableID) log.Partition

	// Partition returns a partition of t. From log.FirstBatches on, all partitions of a table share
	// the storage partition of its Kafka producers.
	Partition(t *catalog.Table, id log.Partition) (*Partition, error)

	// OptionalPartition returns a storage partition that is created on first use and has no offsets.
	// id identifies it within the step, and must not be a partition of the log. If the result is New,
	// the caller must create the partition in Batch before writing to it.
	OptionalPartition(id log.Partition, name storage.PartitionName) (*Partition, error)

	// DropOptionalPartition drops such a partition if it exists.
	DropOptionalPartition(id log.Partition, name storage.PartitionName)

	// Read returns the value of key, or nil if there is none.
	Read(p *Partition, key []byte) ([]byte, error)

	// Scan calls f for each key from r.Start up to but excluding r.End, until f fails. The order
	// differs between replicas, so no result may depend on it.
	Scan(p *Partition, r storage.Range, f func(key, value []byte) error) error

	// Stage makes a value visible to later reads in this step, unless the batch is rejected. A nil
	// value marks the key as deleted. Stage retains value. To store the value, the feature must also
	// write it to Batch.
	Stage(p *Partition, key, value []byte)

	// Batch returns the backend batch of the step. Only Feature.Write and Feature.Accept may use it,
	// because its writes cannot be rolled back.
	Batch() storage.Batch

	// Ordered returns a storage partition that a feature owns. Only Feature.Write and Feature.Accept
	// may write to it, except with Ordered.Stage. The step commits these writes.
	Ordered(name storage.PartitionName) *Ordered

	// Rows returns a read-only copy of a partition of t. Its cost grows with the step's writes.
	Rows(t *catalog.Table, p log.PartitionID) *Ordered

	// Entries returns a partition of an index of t, or of its rows if ix is nil, for reading until the
	// next write. Only Feature.Accept may call it. Unlike Rows, it handles each write of the step once.
	Entries(t *catalog.Table, ix *catalog.Index, p log.PartitionID) *Ordered

	// WriteIndex writes an entry of an index to Batch, or deletes it if value is nil.
	WriteIndex(name storage.PartitionName, key, value []byte)

	// Mutate evaluates a row operation as part of the current mutation, and reports its outcome.
	// Only Feature.Plan may call it.
	Mutate(t *catalog.Table, m *mutation.Raw) (*problem.Error, error)

	// Derive writes a row of t, or deletes it if raw is nil, and appends the change to the log. It
	// does nothing if the row is unchanged. It retains key. Only Feature.Accept may call it.
	Derive(t *catalog.Table, p log.PartitionID, key, raw []byte, out log.Appender) error

	// Retract deletes a row like Derive, and sets row.Change.Retracted.
	Retract(t *catalog.Table, p log.PartitionID, key []byte, out log.Appender) error

	// OpenSpan hides the following changes of some tables from all readers, until CloseSpan. The current
	// batch must not change their rows. Only Feature.Accept may call it.
	OpenSpan(tables []log.TableID) error

	// CloseSpan makes these changes visible after the current entry. Only Feature.Accept may call it.
	CloseSpan(tables []log.TableID) error

	// Spans may be used only by Feature.Accept.
	Spans

	// Claiming reports whether the step is a preview that collects the locks that its mutations need.
	Claiming() bool

	// Claim adds such a lock. A feature claims what it reads, also if it then rejects the batch.
	Claim(c lock.Claim)

	// Report records the outcome of the current mutation.
	Report(a mutation.Applied)

	// Applied returns the outcomes of the mutations of the current batch so far.
	Applied() []mutation.Applied
}

// Spans tells which tables large transactions are writing.
type Spans interface {
	// IsCommitting reports whether a table has an open span.
	IsCommitting(id log.TableID) bool

	// IsRedefining reports whether it has one of a transaction that has also changed the catalog.
	IsRedefining(id log.TableID) bool
}

// Partition is a partition that a step has accessed. It is valid until the step is committed.
type Partition struct {
	ID   log.Partition
	Name storage.PartitionName
	Next log.Offset // offset of the next change
	New  bool       // the backend does not have the partition yet
}

// Redefinition is a change of a table's definition. Before is nil if the table is created, and After
// is nil if it is dropped. Both are nil if one batch does both.
type Redefinition struct {
	Before, After *catalog.Table
}
