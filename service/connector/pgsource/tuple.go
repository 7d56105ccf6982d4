package pgsource

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// tuple has a field for each column of a converter.
type tuple []field

// field is a value in the source's text format.
type field struct {
	text      []byte // nil for NULL
	unchanged bool   // the source has omitted a large value, because an update has kept it
}

func tupleOf(data *pglogrepl.TupleData) tuple {
	if data == nil {
		return nil
	}
	t := make(tuple, len(data.Columns))
	for i, c := range data.Columns {
		t[i] = field{text: c.Data, unchanged: c.DataType == pglogrepl.TupleDataTypeToast}
	}
	return t
}

func (t tuple) isComplete() bool {
	return !slices.ContainsFunc(t, func(f field) bool { return f.unchanged })
}

// pick returns the fields at some places. It keeps nil.
func (t tuple) pick(places []int) tuple {
	if t == nil {
		return nil
	}
	picked := make(tuple, len(places))
	for i, place := range places {
		picked[i] = t[place]
	}
	return picked
}

// The lengths that stand for other fields and tuples in the spool.
const (
	absentLength    = -1
	unchangedLength = -2
)

func (t tuple) appendTo(dst []byte) []byte {
	if t == nil {
		return binary.AppendVarint(dst, absentLength)
	}
	dst = binary.AppendVarint(dst, int64(len(t)))
	for _, f := range t {
		switch {
		case f.unchanged:
			dst = binary.AppendVarint(dst, unchangedLength)
		case f.text == nil:
			dst = binary.AppendVarint(dst, absentLength)
		default:
			dst = append(binary.AppendVarint(dst, int64(len(f.text))), f.text...)
		}
	}
	return dst
}

// decodeTuple is the inverse of appendTo. The fields share the memory of src, which the spool has checked.
func decodeTuple(src []byte) (t tuple, rest []byte) {
	next := func() int64 {
		n, size := binary.Varint(src)
		src = src[size:]
		return n
	}
	if fields := next(); fields != absentLength {
		t = make(tuple, fields)
	}
	for i := range t {
		if length := next(); length >= 0 {
			t[i].text, src = src[:length:length], src[length:]
		} else {
			t[i].unchanged = length == unchangedLength
		}
	}
	return t, src
}

// keyPlaces returns the places of the key among sentNames, or nil.
func (t *table) keyPlaces() (places []int) {
	names := t.sentNames()
	for _, name := range t.keyNames() {
		places = append(places, slices.Index(names, name))
	}
	return places
}

// spoolPrefix returns the key of a row in the spool, or without a key, what all equal rows have in theirs.
func (t tuple) spoolPrefix(keyPlaces []int) []byte {
	if keyPlaces != nil {
		return t.pick(keyPlaces).appendTo(nil)
	}
	sum := sha256.Sum256(t.appendTo(nil))
	return sum[:16:16]
}

// spoolKey returns the key of a new row in the spool. No other row has the same origin.
func (t tuple) spoolKey(keyPlaces []int, origin copystore.Place) []byte {
	if keyPlaces != nil {
		return t.spoolPrefix(keyPlaces)
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(t.spoolPrefix(nil), origin.Commit), origin.Number)
}

// rowChange is an insertion, an update or a deletion.
type rowChange struct {
	before  tuple // nil if an update has kept the key
	after   tuple // nil for a deletion
	updates bool
	whole   bool // before has all columns, and not only the key
	xid     uint32
}

// newChange takes the unchanged large values of an update from its old row, if that has them.
func newChange(before, after *pglogrepl.TupleData, updates bool, oldType uint8) rowChange {
	c := rowChange{before: tupleOf(before), after: tupleOf(after), updates: updates, whole: oldType == 'O'}
	for i := range c.after {
		if c.after[i].unchanged && c.before != nil && c.before[i].text != nil {
			c.after[i] = c.before[i]
		}
	}
	return c
}

// lacksIdentity reports whether c changes a row of t without saying which.
func (c *rowChange) lacksIdentity(t *table) bool {
	return (c.updates || c.after == nil) && (t.Unidentified != "" || t.Key == nil && (c.before == nil || !c.whole && !t.Whole))
}

func (c *rowChange) movesKey(places []int) bool {
	return c.before != nil && c.after != nil && !bytes.Equal(c.before.spoolPrefix(places), c.after.spoolPrefix(places))
}

// The flags of a change in the spool.
const (
	updatesFlag = 1 << iota
	wholeFlag
)

func (c *rowChange) encode() []byte {
	var flags byte
	if c.updates {
		flags |= updatesFlag
	}
	if c.whole {
		flags |= wholeFlag
	}
	return c.after.appendTo(c.before.appendTo(binary.BigEndian.AppendUint32([]byte{flags}, c.xid)))
}

func decodeChange(src []byte) (c rowChange) {
	c.updates, c.whole, c.xid = src[0]&updatesFlag != 0, src[0]&wholeFlag != 0, binary.BigEndian.Uint32(src[1:])
	c.before, src = decodeTuple(src[5:])
	c.after, _ = decodeTuple(src)
	return c
}
