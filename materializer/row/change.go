package row

import (
	"encoding/binary"
	"fmt"
	"math"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// ChangeOp is the kind of change that was made to a row.
type ChangeOp uint8

// The operations of a change. The numbers are stored, so new values must be appended.
const (
	Inserted ChangeOp = iota + 1
	Updated
	Deleted
)

// Change is one entry in the history of a table, and contains everything that a log reader needs.
// The rows are decoded lazily, with the schema version in which they were written (Schema for New,
// OldSchema for Old).
type Change struct {
	Op          ChangeOp
	Partition   log.Partition
	Offset      log.Offset
	Index       log.Index // Index and Batch together form the transaction ID
	Batch       uint32
	Timestamp   int64      // microseconds UTC
	Schema      uint32     // schema version of New (of Old for a delete)
	OldSchema   uint32     // schema version of Old
	Previous    log.Offset // offset of the key's previous change, valid if HasPrevious
	HasPrevious bool
	Retracted   bool   // a view has deleted the row because of its query, although its ttl may have passed
	Key         []byte // encoded key; empty for streams without key
	Old         []byte // encoded row before, nil for an insert
	New         []byte // encoded row after, nil for a delete
}

// changeFormat is the first byte of every encoded change.
const changeFormat = 1

// The bits of a change's second byte.
const (
	changeOpBits   = 0x03
	bitHasPrevious = 0x04
	bitRetracted   = 0x08
)

// AppendChange appends the encoding of c to dst. It omits the fields that the log record already
// stores, and encodes Previous as the distance from c's own offset.
func AppendChange(dst []byte, c *Change) []byte {
	head := byte(c.Op)
	if c.HasPrevious {
		head |= bitHasPrevious
	}
	if c.Retracted {
		head |= bitRetracted
	}
	dst = append(dst, changeFormat, head)
	dst = binary.AppendUvarint(dst, uint64(c.Batch))
	if c.HasPrevious {
		dst = binary.AppendUvarint(dst, uint64(c.Offset-c.Previous))
	}
	dst = codec.AppendBytes(dst, c.Key)
	if c.Op != Inserted {
		dst = codec.AppendBytes(dst, c.Old)
	}
	return append(dst, c.New...)
}

// DecodeChange decodes the change in r. The slices of the Change point into r.Data. It returns
// ErrDamaged if r does not contain a valid change.
func DecodeChange(r log.Record) (Change, error) {
	var c Change
	err := c.Decode(&r)
	return c, err
}

// Decode is like DecodeChange, but decodes into c, which avoids copying.
func (c *Change) Decode(r *log.Record) error {
	*c = Change{Partition: r.Partition, Offset: r.Offset, Index: r.Index, Timestamp: r.Timestamp}
	d := codec.Decoder{Src: r.Data}
	if d.Byte() != changeFormat {
		d.Fail()
	}
	head := d.Byte()
	c.Op = ChangeOp(head & changeOpBits)
	c.Batch = uint32(d.UpTo(math.MaxUint32))
	if head&bitHasPrevious != 0 {
		c.HasPrevious = true
		c.Previous = r.Offset - log.Offset(d.UpTo(uint64(r.Offset)))
	}
	c.Key = d.Bytes()
	if c.Op != Inserted {
		c.Old = d.Bytes()
	}
	if c.Op != Deleted {
		c.New, d.Src = d.Src, nil
	} else {
		c.Retracted, head = head&bitRetracted != 0, head&^bitRetracted
	}
	if d.Bad || len(d.Src) > 0 || head&^(changeOpBits|bitHasPrevious) != 0 || !c.decodeVersions() {
		*c = Change{}
		return fmt.Errorf("change at offset %d of table %d, partition %d: %w", r.Offset, r.Partition.Table, r.Partition.ID, ErrDamaged)
	}
	return nil
}

// decodeVersions fills Schema and OldSchema from the rows.
func (c *Change) decodeVersions() bool {
	var err error
	switch c.Op {
	case Inserted:
		c.Schema, err = SchemaVersion(c.New)
	case Updated:
		if c.Schema, err = SchemaVersion(c.New); err == nil {
			c.OldSchema, err = SchemaVersion(c.Old)
		}
	case Deleted:
		c.OldSchema, err = SchemaVersion(c.Old)
		c.Schema = c.OldSchema
	default:
		return false
	}
	return err == nil
}
