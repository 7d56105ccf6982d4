package dataflow

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/row"
)

// The first bytes of the keys in the store; see DESIGN.md. Other bytes, except for sorter.KeyPrefix, are
// free for the caller.
const (
	keyError    = 'e'
	keyKept     = 'i'
	keyOwned    = 'k'
	keyOperator = 'o'
	keyStaged   = 'p'
	keyQueue    = 'q'
	keyPending  = 'w'
)

// key returns a key of the operator's state. part distinguishes its kinds of entry.
func (op *operator) key(part int, group, rest []byte) []byte {
	return op.appendKey(make([]byte, 0, 7+len(group)+len(rest)), part, group, rest)
}

// briefKey is like op.key, but the result is valid only until the next call.
func (r *Run) briefKey(op *operator, part int, group, rest []byte) []byte {
	r.scratch.key = op.appendKey(r.scratch.key[:0], part, group, rest)
	return r.scratch.key
}

func (op *operator) appendKey(dst []byte, part int, group, rest []byte) []byte {
	key := append(dst, keyOperator)
	key = binary.AppendUvarint(binary.AppendUvarint(key, uint64(op.label)), uint64(part))
	return append(append(binary.AppendUvarint(key, uint64(len(group))), group...), rest...)
}

// maxID is the length from which an ID is shortened.
const maxID = 1024

// shorten replaces the end of a long ID by a hash, so that keys stay within storage.MaxKey.
func shorten(id []byte) []byte {
	if len(id) < maxID {
		return id
	}
	sum := sha256.Sum256(id)
	return slices.Concat(id[:maxID-len(sum)], sum[:])
}

// childID returns the ID of a row that is derived from the row id. It sorts like id.
func childID(id, other []byte, n int) []byte {
	child := append(append(make([]byte, 0, len(id)+len(other)+2), id...), other...)
	return shorten(binary.BigEndian.AppendUint16(child, uint16(n)))
}

// groupKey returns bytes that are equal for the rows that GROUP BY treats as equal. It reuses buf.
func groupKey(buf []byte, values []datum.Value, places ...int) []byte {
	buf = buf[:0]
	for _, i := range places {
		buf = datum.AppendValue(buf, datum.Canonical(values[i]))
	}
	return shorten(buf)
}

// ordering is a compiled ORDER BY.
type ordering []sortColumn

type sortColumn struct {
	flowplan.Order
	place int
	typ   datum.Type
}

// MaxKey is the maximum size in bytes of the values by which a row is sorted or published.
const MaxKey = 16 << 10

func errLongSortKey() error {
	return problem.New(problem.OutOfRange, "the values to sort by have more than %d bytes", MaxKey)
}

// key appends bytes that sort like the row to dst, which must be empty. They end in the row's ID.
func (o ordering) key(dst []byte, d *delta.Delta) (_ []byte, err error) {
	for _, by := range o {
		v := by.typ.Ranked(d.Values[by.place])
		switch {
		case v.IsNull() && by.NullsFirst:
			dst = append(dst, 0)
			continue
		case v.IsNull():
			dst = append(dst, 2)
			continue
		case v.Kind() == datum.JSON:
			v = datum.TextOf(v.Str())
		}
		start := len(dst) + 1
		if dst, err = row.AppendKeyColumn(append(dst, 1), v); err != nil {
			return nil, err
		}
		for i := start; by.Desc && i < len(dst); i++ {
			dst[i] = ^dst[i]
		}
	}
	if len(dst) > MaxKey {
		return nil, errLongSortKey()
	}
	return append(dst, d.ID...), nil
}
