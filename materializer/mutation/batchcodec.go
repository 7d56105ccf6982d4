package mutation

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
)

// The first byte of an encoded Batch is its format version. BatchFormat is the newest.
const (
	batchFormat1 = 1 // has no idempotency limits, so the defaults apply
	batchFormat2 = 2 // has no budget
	batchFormat3 = 3
	batchFormat4 = 4 // a revision, followed by a batch in an earlier format
	batchFormat5 = 5 // Batch.KeepsDigits, followed by a batch in an earlier format
	BatchFormat  = 6 // Batch.CatalogChanges, followed by a batch in an earlier format
)

// The bits of a mutation's first byte.
const (
	opBits       = 0x07
	bitSkip      = 0x08 // Miss is Skip
	bitWhere     = 0x10
	bitVersion   = 0x20
	bitSameTable = 0x40 // table and schema are the same as in the previous mutation
	bitHighOp    = 0x80 // the fourth bit of the operation
)

// EncodeBatch returns the encoding of b. See materializer/FORMAT.md.
func EncodeBatch(b *Batch) []byte { return AppendBatch(nil, b) }

// AppendBatch appends the encoding of b to dst.
func AppendBatch(dst []byte, b *Batch) []byte {
	size := 64 + len(b.IdempotencyKey) + len(b.Caller)
	for i := range b.Mutations {
		size += 24 + len(b.Mutations[i].Key) + len(b.Mutations[i].Row) + len(b.Mutations[i].Records)
	}
	dst = slices.Grow(dst, size)
	if b.CatalogChanges != 0 {
		dst = binary.AppendUvarint(append(dst, BatchFormat), b.CatalogChanges)
	}
	if b.KeepsDigits {
		dst = append(dst, batchFormat5)
	}
	if b.Revision != 0 {
		dst = binary.AppendUvarint(append(dst, batchFormat4), uint64(b.Revision))
	}
	dst = AppendFormat(dst, b.Budget)
	dst = codec.AppendBytes(dst, b.IdempotencyKey)
	if b.IdempotencyKey != "" {
		m := b.IdempotencyLimits.OrDefault()
		dst = binary.AppendUvarint(dst, uint64(m.Keys))
		dst = binary.AppendUvarint(dst, uint64(m.Age.Microseconds()))
	}
	dst = binary.LittleEndian.AppendUint64(dst, b.Fingerprint)
	dst = codec.AppendBytes(dst, b.Caller)
	dst = binary.AppendUvarint(dst, uint64(len(b.Mutations)))
	var last *Mutation
	for i := range b.Mutations {
		m := &b.Mutations[i]
		dst = appendMutation(dst, m, last)
		last = m
	}
	return dst
}

// AppendFormat appends the format version of a batch, followed by its budget if it has one.
func AppendFormat(dst []byte, a meter.Allowance) []byte {
	if a == (meter.Allowance{}) {
		return append(dst, batchFormat2)
	}
	dst = append(dst, batchFormat3)
	for _, n := range [...]int64{a.Steps, a.MaxSteps, a.Bytes} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

// decodeBudget reads the budget that follows the format version.
func decodeBudget(d *codec.Decoder, format byte) meter.Allowance {
	if format != batchFormat3 {
		return meter.Allowance{}
	}
	const most = 1 << 50
	a := meter.Allowance{Steps: int64(d.UpTo(most)), MaxSteps: int64(d.UpTo(most)), Bytes: int64(d.UpTo(most))}
	if a.MaxSteps == 0 {
		d.Fail()
	}
	return a
}

func appendMutation(dst []byte, m, last *Mutation) []byte {
	head := byte(m.Op)&opBits | byte(m.Op)<<4&bitHighOp
	if m.Miss == Skip {
		head |= bitSkip
	}
	if m.Where != nil {
		head |= bitWhere
	}
	if m.Version >= 0 {
		head |= bitVersion
	}
	same := last != nil && last.Partition.Table == m.Partition.Table && last.Schema == m.Schema
	if same {
		head |= bitSameTable
	}
	dst = append(dst, head)
	if !same {
		dst = binary.AppendUvarint(dst, uint64(m.Partition.Table))
		dst = binary.AppendUvarint(dst, uint64(m.Schema))
	}
	dst = binary.AppendUvarint(dst, uint64(m.Partition.ID))
	dst = codec.AppendBytes(dst, m.Key)
	//exhaustive:enforce
	switch m.Op {
	case Insert, Upsert, FillIndex, Advance, Take, EndStatement, Arbitrate, BuildKey, Large:
		dst = codec.AppendBytes(dst, m.Row)
	case Publish:
		dst = binary.AppendUvarint(dst, uint64(len(m.Row)+len(m.Records)))
		dst = append(append(dst, m.Row...), m.Records...)
	case Patch:
		dst = binary.AppendUvarint(dst, uint64(len(m.Set)))
		for _, a := range m.Set {
			dst = binary.AppendUvarint(dst, uint64(a.Column))
			dst = codec.AppendBytes(dst, expr.Encode(a.Expr))
		}
	case Remove, Check, Redefine, Reencode:
	}
	if m.Where != nil {
		dst = codec.AppendBytes(dst, expr.Encode(m.Where))
	}
	if m.Version >= 0 {
		dst = binary.AppendUvarint(dst, uint64(m.Version))
	}
	return dst
}

// DecodeBatch decodes the output of EncodeBatch. The byte slices of the result share raw's memory.
// It returns ErrDamaged for any other input.
func DecodeBatch(raw []byte) (*Batch, error) {
	var r BatchReader
	if err := r.Reset(raw); err != nil {
		return nil, err
	}
	b := &Batch{IdempotencyKey: string(r.IdempotencyKey), IdempotencyLimits: r.IdempotencyLimits, Fingerprint: r.Fingerprint, Caller: string(r.Caller)}
	b.KeepsDigits, b.Revision, b.Budget, b.Mutations = r.KeepsDigits, r.Revision, r.Budget, make([]Mutation, 0, r.Remaining)
	b.CatalogChanges = r.CatalogChanges
	for {
		m, err := r.Next()
		if err != nil {
			return nil, err
		}
		if m == nil {
			return b, nil
		}
		full, err := m.decode()
		if err != nil {
			return nil, err
		}
		b.Mutations = append(b.Mutations, full)
	}
}

// Raw is a Mutation whose expressions are still encoded. Apply uses the encoded form to
// look them up in its cache of compiled expressions.
type Raw struct {
	Op        Op
	Partition log.Partition
	Schema    uint32
	Key       []byte
	Row       []byte
	Set       []RawAssignment
	Where     []byte // nil: none
	Version   int64
	Miss      OnMiss
}

// RawAssignment is an Assignment whose expression is still encoded.
type RawAssignment struct {
	Column int
	Expr   []byte
}

func (m *Raw) decode() (Mutation, error) {
	out := Mutation{
		Op: m.Op, Partition: m.Partition, Schema: m.Schema, Key: m.Key, Row: m.Row, Version: m.Version, Miss: m.Miss,
	}
	var err error
	if m.Where != nil {
		if out.Where, err = expr.Decode(m.Where); err != nil {
			return Mutation{}, fmt.Errorf("decode condition: %w", err)
		}
	}
	for _, a := range m.Set {
		n, err := expr.Decode(a.Expr)
		if err != nil {
			return Mutation{}, fmt.Errorf("decode assignment: %w", err)
		}
		out.Set = append(out.Set, Assignment{Column: a.Column, Expr: n})
	}
	return out, nil
}

// BatchReader iterates over an encoded Batch without allocating.
type BatchReader struct {
	d                 codec.Decoder
	IdempotencyKey    []byte
	IdempotencyLimits IdempotencyLimits // zero without a key
	Budget            meter.Allowance   // zero in the formats that have none
	Revision          log.Index         // likewise
	CatalogChanges    uint64            // likewise
	KeepsDigits       bool
	Fingerprint       uint64
	Caller            []byte
	Remaining         int // number of unread mutations
	m                 Raw
}

// Reset starts reading the batch in raw, and decodes its header.
func (r *BatchReader) Reset(raw []byte) error {
	r.d = codec.Decoder{Src: raw}
	r.m = Raw{Set: r.m.Set[:0]}
	format := r.d.Byte()
	r.CatalogChanges, r.Revision = 0, 0
	if format == BatchFormat {
		r.CatalogChanges, format = r.d.Uvarint(), r.d.Byte()
	}
	if r.KeepsDigits = format == batchFormat5; r.KeepsDigits {
		format = r.d.Byte()
	}
	if format == batchFormat4 {
		r.Revision, format = log.Index(r.d.Uvarint()), r.d.Byte()
	}
	if format < batchFormat1 || format > batchFormat3 {
		return fmt.Errorf("batch: %w", ErrBatch)
	}
	r.Budget = decodeBudget(&r.d, format)
	r.IdempotencyKey = r.d.Bytes()
	r.IdempotencyLimits = decodeIdempotencyLimits(&r.d, format, len(r.IdempotencyKey) > 0)
	r.Fingerprint = r.d.Fixed64()
	r.Caller = r.d.Bytes()
	r.Remaining = r.d.Count(3)
	if r.d.Bad {
		return fmt.Errorf("batch: %w", row.ErrDamaged)
	}
	return nil
}

// decodeIdempotencyLimits reads the limits that follow an idempotency key.
func decodeIdempotencyLimits(d *codec.Decoder, format byte, keyed bool) IdempotencyLimits {
	switch {
	case !keyed:
		return IdempotencyLimits{}
	case format == batchFormat1:
		return IdempotencyLimits{}.OrDefault()
	}
	m := IdempotencyLimits{Keys: int(d.UpTo(math.MaxInt32)), Age: time.Duration(d.UpTo(math.MaxInt64/1000)) * time.Microsecond}
	if m.Keys == 0 || m.Age == 0 {
		d.Fail()
	}
	return m
}

// Next returns the next mutation, or nil after the last one. The result is valid until the next
// call.
func (r *BatchReader) Next() (*Raw, error) {
	if r.Remaining == 0 {
		if len(r.d.Src) > 0 {
			return nil, fmt.Errorf("batch: %d bytes too many: %w", len(r.d.Src), ErrBatch)
		}
		return nil, nil
	}
	r.Remaining--
	r.read()
	if r.d.Bad {
		return nil, fmt.Errorf("mutation: %w", ErrBatch)
	}
	return &r.m, nil
}

// Clone returns a reader at the same position that advances independently of r.
func (r *BatchReader) Clone() BatchReader {
	c := *r
	c.m.Set = nil
	return c
}

func (r *BatchReader) read() {
	d, m := &r.d, &r.m
	head := d.Byte()
	m.Op = Op(head&opBits | head&bitHighOp>>4)
	m.Miss = Refuse
	if head&bitSkip != 0 {
		m.Miss = Skip
	}
	if head&bitSameTable == 0 {
		m.Partition.Table = log.TableID(d.Uint32())
		m.Schema = d.Uint32()
	}
	m.Partition.ID = log.PartitionID(d.Uint16())
	m.Key = d.Bytes()
	m.Row, m.Set, m.Where = nil, m.Set[:0], nil
	switch m.Op {
	case Insert, Upsert, FillIndex, Publish, Advance, Take, EndStatement, Arbitrate, BuildKey, Large:
		m.Row = d.Bytes()
	case Patch:
		for range d.Count(2) {
			m.Set = append(m.Set, RawAssignment{Column: int(d.Uint16()), Expr: d.Bytes()})
		}
	case Remove, Check, Redefine, Reencode:
	default:
		d.Fail()
	}
	if head&bitWhere != 0 {
		m.Where = d.Bytes()
	}
	m.Version = AnyVersion
	if head&bitVersion != 0 {
		m.Version = int64(d.UpTo(1<<63 - 1))
	}
}

// ErrBatch wraps row.ErrDamaged for an invalid batch or mutation, as opposed to invalid stored
// state.
var ErrBatch = fmt.Errorf("unknown format or operation: %w", row.ErrDamaged)
