package materializer

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
)

// The first byte of every encoded Batch: its format.
const (
	batchFormat1 = 1 // lacks the bounds of the idempotency memory, which are the default then
	batchFormat2 = 2 // lacks the budget
	batchFormat  = 3
)

// The bits of a mutation's first byte.
const (
	opBits      = 0x07
	bitSkip     = 0x08 // Miss is Skip
	bitWhere    = 0x10
	bitVersion  = 0x20
	bitSameHome = 0x40 // table and schema are those of the mutation before
	bitUnused   = 0x80
)

// EncodeBatch returns the bytes that DecodeBatch reads. FORMAT.md draws them.
func EncodeBatch(b *Batch) []byte { return appendBatch(nil, b) }

// appendBatch appends what EncodeBatch returns.
func appendBatch(dst []byte, b *Batch) []byte {
	size := 64 + len(b.IdempotencyKey) + len(b.Caller)
	for i := range b.Mutations {
		size += 24 + len(b.Mutations[i].Key) + len(b.Mutations[i].Row) + len(b.Mutations[i].batch)
	}
	dst = appendFormat(slices.Grow(dst, size), b.Budget)
	dst = appendBytes(dst, b.IdempotencyKey)
	if b.IdempotencyKey != "" {
		m := b.IdempotencyLimits.orDefault()
		dst = binary.AppendUvarint(dst, uint64(m.Keys))
		dst = binary.AppendUvarint(dst, uint64(m.Age.Microseconds()))
	}
	dst = binary.LittleEndian.AppendUint64(dst, b.Fingerprint)
	dst = appendBytes(dst, b.Caller)
	dst = binary.AppendUvarint(dst, uint64(len(b.Mutations)))
	var last *Mutation
	for i := range b.Mutations {
		m := &b.Mutations[i]
		dst = appendMutation(dst, m, last)
		last = m
	}
	return dst
}

// appendFormat appends the format of a batch and its budget, if it has one.
func appendFormat(dst []byte, a expr.Allowance) []byte {
	if a == (expr.Allowance{}) {
		return append(dst, batchFormat2)
	}
	dst = append(dst, batchFormat)
	for _, n := range [...]int64{a.Steps, a.MaxSteps, a.Bytes} {
		dst = binary.AppendUvarint(dst, uint64(n))
	}
	return dst
}

// budget reads what follows the format of a batch.
func (d *decoder) budget(format byte) expr.Allowance {
	if format != batchFormat {
		return expr.Allowance{}
	}
	const most = 1 << 50
	a := expr.Allowance{Steps: int64(d.upTo(most)), MaxSteps: int64(d.upTo(most)), Bytes: int64(d.upTo(most))}
	if a.MaxSteps == 0 {
		d.fail()
	}
	return a
}

func appendMutation(dst []byte, m, last *Mutation) []byte {
	head := byte(m.Op) & opBits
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
		head |= bitSameHome
	}
	dst = append(dst, head)
	if !same {
		dst = binary.AppendUvarint(dst, uint64(m.Partition.Table))
		dst = binary.AppendUvarint(dst, uint64(m.Schema))
	}
	dst = binary.AppendUvarint(dst, uint64(m.Partition.ID))
	dst = appendBytes(dst, m.Key)
	//exhaustive:enforce
	switch m.Op {
	case Insert, Upsert, FillIndex:
		dst = appendBytes(dst, m.Row)
	case Publish:
		dst = binary.AppendUvarint(dst, uint64(len(m.Row)+len(m.batch)))
		dst = append(append(dst, m.Row...), m.batch...)
	case Patch:
		dst = binary.AppendUvarint(dst, uint64(len(m.Set)))
		for _, a := range m.Set {
			dst = binary.AppendUvarint(dst, uint64(a.Column))
			dst = appendBytes(dst, expr.Encode(a.Expr))
		}
	case Remove, Check:
	}
	if m.Where != nil {
		dst = appendBytes(dst, expr.Encode(m.Where))
	}
	if m.Version >= 0 {
		dst = binary.AppendUvarint(dst, uint64(m.Version))
	}
	return dst
}

// DecodeBatch reads what EncodeBatch wrote; its byte slices share raw's memory. It fails with
// ErrDamaged on anything else.
func DecodeBatch(raw []byte) (*Batch, error) {
	var r batchReader
	if err := r.reset(raw); err != nil {
		return nil, err
	}
	b := &Batch{IdempotencyKey: string(r.idempotencyKey), IdempotencyLimits: r.idempotencyLimits, Fingerprint: r.fingerprint, Caller: string(r.caller)}
	b.Budget, b.Mutations = r.budget, make([]Mutation, 0, r.left)
	for {
		m, err := r.next()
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

// rawMutation is a Mutation whose expressions are still encoded: apply looks them up among those it
// has compiled.
type rawMutation struct {
	op        MutationOp
	partition log.Partition
	schema    uint32
	key       []byte
	row       []byte
	set       []rawAssignment
	where     []byte // nil: none
	version   int64
	miss      OnMiss
}

type rawAssignment struct {
	column int
	expr   []byte
}

func (m *rawMutation) decode() (Mutation, error) {
	out := Mutation{
		Op: m.op, Partition: m.partition, Schema: m.schema, Key: m.key, Row: m.row, Version: m.version, Miss: m.miss,
	}
	var err error
	if m.where != nil {
		if out.Where, err = expr.Decode(m.where); err != nil {
			return Mutation{}, fmt.Errorf("decode condition: %w", err)
		}
	}
	for _, a := range m.set {
		n, err := expr.Decode(a.expr)
		if err != nil {
			return Mutation{}, fmt.Errorf("decode assignment: %w", err)
		}
		out.Set = append(out.Set, Assignment{Column: a.column, Expr: n})
	}
	return out, nil
}

// batchReader goes through an encoded Batch without allocating.
type batchReader struct {
	d                 decoder
	idempotencyKey    []byte
	idempotencyLimits IdempotencyLimits // zero without a key
	budget            expr.Allowance    // zero in the formats that have none
	fingerprint       uint64
	caller            []byte
	left              int // mutations not read yet
	m                 rawMutation
}

// reset reads the frame around the mutations.
func (r *batchReader) reset(raw []byte) error {
	r.d = decoder{src: raw}
	r.m = rawMutation{set: r.m.set[:0]}
	format := r.d.byte()
	if format < batchFormat1 || format > batchFormat {
		return fmt.Errorf("batch: %w", errBatch)
	}
	r.budget = r.d.budget(format)
	r.idempotencyKey = r.d.bytes()
	r.idempotencyLimits = r.d.idempotencyLimits(format, len(r.idempotencyKey) > 0)
	r.fingerprint = r.d.fixed64()
	r.caller = r.d.bytes()
	r.left = r.d.count(3)
	if r.d.bad {
		return fmt.Errorf("batch: %w", ErrDamaged)
	}
	return nil
}

// memory reads the bounds that follow an idempotency key.
func (d *decoder) idempotencyLimits(format byte, keyed bool) IdempotencyLimits {
	switch {
	case !keyed:
		return IdempotencyLimits{}
	case format == batchFormat1:
		return IdempotencyLimits{}.orDefault()
	}
	m := IdempotencyLimits{Keys: int(d.upTo(math.MaxInt32)), Age: time.Duration(d.upTo(math.MaxInt64/1000)) * time.Microsecond}
	if m.Keys == 0 || m.Age == 0 {
		d.fail()
	}
	return m
}

// next returns the next mutation, valid until next is called again, or nil after the last.
func (r *batchReader) next() (*rawMutation, error) {
	if r.left == 0 {
		if len(r.d.src) > 0 {
			return nil, fmt.Errorf("batch: %d bytes too many: %w", len(r.d.src), errBatch)
		}
		return nil, nil
	}
	r.left--
	if r.read(); r.d.bad {
		return nil, fmt.Errorf("mutation: %w", errBatch)
	}
	return &r.m, nil
}

func (r *batchReader) read() {
	d, m := &r.d, &r.m
	head := d.byte()
	if head&bitUnused != 0 {
		d.fail()
	}
	m.op = MutationOp(head & opBits)
	m.miss = Refuse
	if head&bitSkip != 0 {
		m.miss = Skip
	}
	if head&bitSameHome == 0 {
		m.partition.Table = log.TableID(d.uint32())
		m.schema = d.uint32()
	}
	m.partition.ID = log.PartitionID(d.uint16())
	m.key = d.bytes()
	m.row, m.set, m.where = nil, m.set[:0], nil
	switch m.op {
	case Insert, Upsert, FillIndex, Publish:
		m.row = d.bytes()
	case Patch:
		for range d.count(2) {
			m.set = append(m.set, rawAssignment{column: int(d.uint16()), expr: d.bytes()})
		}
	case Remove, Check:
	default:
		d.fail()
	}
	if head&bitWhere != 0 {
		m.where = d.bytes()
	}
	m.version = AnyVersion
	if head&bitVersion != 0 {
		m.version = int64(d.upTo(1<<63 - 1))
	}
}
