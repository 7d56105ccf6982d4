// Package mutation defines the requested changes of rows, the batches in which they are proposed, and
// the encoding of batches in the Raft log (see materializer/FORMAT.md). It does not depend on the
// catalog: a mutation refers to its table and schema version by number.
package mutation

import (
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
)

// Op is the operation that a Mutation performs.
type Op uint8

// The operations. The numbers are stored in the Raft log, so new values must be appended.
const (
	// Insert writes a row whose key must not exist. On a stream, it appends the row.
	Insert Op = iota + 1
	// Upsert writes the whole row, whether or not the key exists. Where and Version apply to an
	// existing row.
	Upsert
	// Patch sets some columns of an existing row.
	Patch
	// Remove deletes an existing row.
	Remove
	// Check changes nothing. Its Where and Version, evaluated against an existing row, are a
	// precondition of the whole batch.
	Check
	// FillIndex backfills an index; see indexing.Range.
	FillIndex
	// Publish appends a record batch to a topic or ends a transaction in it; see
	// kafkarecord.PublishBatch.
	Publish
	// Advance continues the maintenance of a derived table; see matview.Task.
	Advance
	// Take leases jobs of a queue; see queue.Take.
	Take
	// EndStatement runs referential actions and checks foreign keys; see constraint.End.
	EndStatement
	// Arbitrate resolves ON CONFLICT for a unique key; see constraint.Arbiter.
	Arbitrate
	// BuildKey adds existing rows to a key; see constraint.Build.
	BuildKey
	// Redefine is used by transactions that change definitions; see UseDefinitions and ExpectEnd.
	Redefine
	// Reencode stores a row, if it exists, in the newest schema version, which discards the values of
	// dropped columns. It causes no change, and the row keeps its version. It requires feature.Safeguards,
	// and a batch without other operations.
	Reencode
	// Large is a command of a transaction that takes several entries; see package large. It requires
	// feature.Recovery.
	Large
)

// IsRowOp reports whether a mutation with this operation addresses a single row.
func (op Op) IsRowOp() bool { return op >= Insert && op <= Check }

// IsKeyOp reports whether package constraint evaluates the operation.
func (op Op) IsKeyOp() bool { return op >= EndStatement && op <= BuildKey }

// OnMiss selects what happens when a precondition of a mutation fails: the key of an Insert exists,
// the key of a Patch or Remove does not, Where is not true, or Version differs.
type OnMiss uint8

// Refuse rejects the whole batch with a conflict. Skip leaves the row unchanged and reports the
// mutation as not applied.
const (
	Refuse OnMiss = iota
	Skip
)

// AnyVersion is the Version of a Mutation that has no expected version.
const AnyVersion = -1

// KeepEncoding is the Version of an Insert whose Row is stored in its earlier schema version, with the
// values of dropped columns. It requires feature version 8.
const KeepEncoding = 1<<63 - 4

// Mutation is a requested change of one row. It is complete and deterministic: defaults are filled
// in, and now() is replaced by a literal. Its columns are those of the schema version in Schema.
type Mutation struct {
	Op        Op
	Partition log.Partition
	Schema    uint32       // schema version of Row and Set
	Key       []byte       // from row.EncodeKey; empty for streams without a key
	Row       []byte       // from row.Encode; for Insert and Upsert
	Set       []Assignment // for Patch
	Where     expr.Node    // evaluated against the current row during apply; nil is true
	Version   int64        // expected offset of the key's last change, or AnyVersion
	Miss      OnMiss
	Moved     bool // it is part of an update that sets the key; only for row policies, and not encoded

	Records []byte // for Publish: the record batch, which is encoded after Row
}

// Assignment sets a column of a Patch to the value of an expression over the old row.
type Assignment struct {
	Column int // position in the schema's columns
	Expr   expr.Node
}

// Applied is the outcome of one mutation.
type Applied struct {
	Done bool // false if it was skipped

	// Partition is that of the change, if Done. For a replayed batch it comes from the original
	// execution, whose generated keys may differ from those of the retry.
	Partition log.Partition

	Offset log.Offset // of its change, if Done
}

// Address identifies a row: its partition and its encoded key.
type Address struct {
	Partition log.Partition
	Key       string
}

// Address returns the address of the row that m refers to.
func (m *Mutation) Address() Address { return Address{m.Partition, string(m.Key)} }

// ExpressionSize returns the approximate size of m's encoded expressions in bytes.
func (m *Mutation) ExpressionSize() int {
	size := expr.Size(m.Where)
	for _, a := range m.Set {
		size += expr.Size(a.Expr)
	}
	return size
}

// Size returns the approximate size of m's encoding in bytes.
func (m *Mutation) Size() int { return len(m.Key) + len(m.Row) + len(m.Records) + m.ExpressionSize() }
