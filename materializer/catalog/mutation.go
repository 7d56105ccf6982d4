package catalog

import (
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
)

// MutationOp says what a Mutation wants of its key.
type MutationOp uint8

// The mutations. Numbers are stored in the Raft log: append only.
const (
	// Insert puts a row whose key must not exist. On a stream it appends.
	Insert MutationOp = iota + 1
	// Upsert puts the whole row, whether the key exists or not. Where and Version are for a row
	// that exists.
	Upsert
	// Patch sets some columns of an existing row.
	Patch
	// Remove deletes an existing row.
	Remove
	// Check changes nothing: Where and Version of an existing row are a condition of the whole
	// batch.
	Check
	// FillIndex adds rows to an index: see IndexRange.
	FillIndex
	// Publish appends a batch of records to a topic, or ends a transaction there: see PublishBatch.
	Publish
)

// IsRowOp reports whether a mutation with this operation addresses a single row.
func (op MutationOp) IsRowOp() bool { return op >= Insert && op <= Check }

// OnMiss says what happens when a mutation's key or condition does not fit: Insert of a key that
// exists, Patch or Remove of one that does not, a Where that is not true, a Version that differs.
type OnMiss uint8

// Refuse refuses the whole batch with a conflict; Skip leaves the row as it is and counts it as not
// applied.
const (
	Refuse OnMiss = iota
	Skip
)

// AnyVersion is the Version of a Mutation without expected version.
const AnyVersion = -1

// Mutation is one wanted change of one row, complete and deterministic: defaults are filled in,
// now() is a literal. Its columns are those of the named schema version.
type Mutation struct {
	Op        MutationOp
	Partition log.Partition
	Schema    uint32       // schema version of Row and Set
	Key       []byte       // EncodeKey; empty for streams without key
	Row       []byte       // Encode; Insert and Upsert
	Set       []Assignment // Patch
	Where     expr.Node    // evaluated over the current row at apply; nil: always true
	Version   int64        // expected offset of the key's last change, or AnyVersion
	Miss      OnMiss

	records []byte // of a Publish: follows Row
}

// Assignment sets a column of a Patch to the value of an expression over the old row.
type Assignment struct {
	Column int // place in the schema's columns
	Expr   expr.Node
}

// Applied is the fate of one mutation.
type Applied struct {
	Done bool // false: skipped

	// of its change, if Done: of the first time for a replayed batch, whose generated keys may
	// differ now
	Partition log.Partition

	Offset log.Offset // of its change, if Done
}

// Address identifies a row: its partition and its encoded key.
type Address struct {
	Partition log.Partition
	Key       string
}

// Address returns the address of the row that m is about.
func (m *Mutation) Address() Address { return Address{m.Partition, string(m.Key)} }

// ExpressionSize returns about how many bytes the encoded expressions of m take.
func (m *Mutation) ExpressionSize() int {
	size := expr.Size(m.Where)
	for _, a := range m.Set {
		size += expr.Size(a.Expr)
	}
	return size
}

// Size returns about how many bytes the encoding of m takes.
func (m *Mutation) Size() int { return len(m.Key) + len(m.Row) + len(m.records) + m.ExpressionSize() }

// HasRecords reports whether m was made by PublishBatch.
func (m *Mutation) HasRecords() bool { return m.records != nil }
