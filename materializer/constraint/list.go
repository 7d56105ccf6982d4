package constraint

import (
	"encoding/binary"
	"errors"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/spill"
)

// record is a pointer to an element of a list.
type record[T any] interface {
	*T
	encode(dst []byte) []byte
	decode(d *codec.Decoder)
}

// list is a sequence in a file, or in memory if that is nil. A copy is not affected by later additions.
type list[T any, P record[T]] struct {
	items  []T
	stored spill.Log
	count  int
}

type (
	eventList = list[event, *event]
	childList = list[child, *child]
)

func (l *list[T, P]) push(file *spill.File, item T) {
	l.items, l.count = append(l.items, item), l.count+1
	if file != nil {
		l.stored.Append(file, P(&l.items[0]).encode)
		clear(l.items)
		l.items = l.items[:0]
	}
}

func (l *list[T, P]) extend(file *spill.File, other *list[T, P]) {
	if l.count == 0 {
		*l = *other
		return
	}
	l.items, l.count = append(l.items, other.items...), l.count+other.count
	if file != nil {
		l.stored.Extend(file, &other.stored)
	}
}

// each calls visit for each element until it fails. visit must not modify the element, and may retain it
// only if file is nil.
func (l *list[T, P]) each(file *spill.File, visit func(*T) error) error {
	for i := range l.items {
		if err := visit(&l.items[i]); err != nil {
			return err
		}
	}
	if l.count == len(l.items) {
		return nil
	}
	item, d := new(T), new(codec.Decoder)
	for page := range l.stored.Pages(file, spill.Position{}) {
		for d.Src = page; len(d.Src) > 0; {
			P(item).decode(d)
			if d.Bad {
				return errRecord
			}
			if err := visit(item); err != nil {
				return err
			}
		}
	}
	return file.Err()
}

var errRecord = errors.New("constraint: a pending check does not decode")

func (e *event) encode(dst []byte) []byte {
	dst = appendNumbers(dst, int(e.key.table), int(e.key.key), int(e.kind), e.pass, flag(e.merged), e.place)
	dst = codec.AppendBytes(codec.AppendBytes(codec.AppendBytes(dst, e.value.Prefix), e.nextPrefix), e.entry)
	return appendValues(appendValues(dst, e.value.Parts), e.next)
}

func (e *event) decode(d *codec.Decoder) {
	e.key, e.kind = keyID{log.TableID(d.Uint32()), d.Uint32()}, eventKind(d.Byte())
	e.pass, e.merged, e.place = int(d.Uvarint()), d.Byte() != 0, int(d.Uvarint())
	e.value.Prefix, e.nextPrefix, e.entry = d.Bytes(), d.Bytes(), d.Bytes()
	e.value.Parts, e.next = decodeValues(d), decodeValues(d)
}

func appendValues(dst []byte, values []datum.Value) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(values)))
	for _, v := range values {
		dst = datum.AppendValue(dst, v)
	}
	return dst
}

func decodeValues(d *codec.Decoder) (values []datum.Value) {
	for range d.Count(1) {
		v, size, err := datum.DecodeValue(d.Src)
		if err != nil {
			d.Fail()
		}
		values, d.Src = append(values, v), d.Src[size:]
	}
	return values
}

func (c *child) encode(dst []byte) []byte {
	dst = appendNumbers(dst, int(c.Partition.Table), int(c.Partition.ID))
	return c.cause.encode(codec.AppendBytes(codec.AppendBytes(dst, c.Key), c.row))
}

func (c *child) decode(d *codec.Decoder) {
	c.Partition = log.Partition{Table: log.TableID(d.Uint32()), ID: log.PartitionID(d.Uint16())}
	c.Key, c.row = string(d.Bytes()), d.Bytes()
	if c.cause == nil {
		c.cause = new(event)
	}
	c.cause.decode(d)
}
