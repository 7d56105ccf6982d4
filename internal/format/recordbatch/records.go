package recordbatch

import (
	"encoding/binary"
	"fmt"
)

// Record is a record of a batch. Its bytes share the memory of what it was read from. Nil is null.
type Record struct {
	Delta     int32 // its offset, from that of the batch
	Timestamp int64 // milliseconds
	Key       []byte
	Value     []byte
	Headers   []RecordHeader

	raw []byte // the record as encoded, its length included
}

// RecordHeader is a header of a record.
type RecordHeader struct {
	Key   string
	Value []byte
}

// minRecord is the shortest encoding of a record: its length, attributes, two deltas, two nulls and
// no headers.
const minRecord = 7

// Each calls f for every record of a whole batch, in order. A batch that unpacks to more than most
// bytes is refused with ErrTooLarge. What f gets is valid during the call.
func Each(b []byte, most int, f func(*Record) error) error {
	h, err := ReadHeader(b)
	if err != nil {
		return err
	}
	body, err := h.Codec.unpack(b[HeaderSize:], most)
	if err != nil {
		return err
	}
	if int64(h.Records) > int64(len(body)/minRecord) {
		return fmt.Errorf("%w: %d records in %d bytes", ErrFormat, h.Records, len(body))
	}
	d := decoder{src: body}
	r := Record{Delta: -1}
	for i := range h.Records {
		if d.record(&r, &h); d.bad {
			return fmt.Errorf("%w: record %d of %d", ErrFormat, i+1, h.Records)
		}
		if err := f(&r); err != nil {
			return err
		}
	}
	if left := len(body) - d.at; left > 0 {
		return fmt.Errorf("%w: %d bytes behind the last record", ErrFormat, left)
	}
	return nil
}

// decoder reads the parts of records. After the first fault bad stays set.
type decoder struct {
	src []byte
	at  int // of the next part
	bad bool
}

// varint reads a number. Most are shorter than three bytes.
func (d *decoder) varint() int64 {
	if b := d.src[d.at:]; len(b) > 1 && b[0]&b[1] < 0x80 {
		more := b[0] >> 7
		zigzag := int64(b[0]&0x7f) | int64(b[1]*more)<<7
		d.at += 1 + int(more)
		return zigzag>>1 ^ -(zigzag & 1)
	}
	v, n := binary.Varint(d.src[d.at:])
	d.at, d.bad = d.at+max(n, 0), d.bad || n <= 0
	return v
}

// bytes reads a length, -1 for null, and as many bytes.
func (d *decoder) bytes() []byte {
	n := d.varint()
	if n < 0 || n > int64(len(d.src)-d.at) {
		d.bad = d.bad || n != -1
		return nil
	}
	d.at += int(n)
	return d.src[d.at-int(n) : d.at : d.at]
}

// record reads the record behind r, whose offset is higher.
func (d *decoder) record(r *Record, h *Header) {
	begin := d.at
	length := d.varint()
	if d.bad = d.bad || length < minRecord-1 || length > int64(len(d.src)-d.at); d.bad {
		return
	}
	end := d.at + int(length)
	r.raw = d.src[begin:end]
	d.at++ // attributes, which nobody uses
	r.Timestamp = h.FirstTimestamp + d.varint()
	if h.AppendTime {
		r.Timestamp = h.MaxTimestamp
	}
	delta := d.varint()
	d.bad = d.bad || delta <= int64(r.Delta) || delta > int64(h.LastDelta)
	r.Delta, r.Key, r.Value = int32(delta), d.bytes(), d.bytes()
	r.Headers = r.Headers[:0]
	headers := d.varint()
	for ; headers > 0 && d.at < end && !d.bad; headers-- {
		key := d.bytes()
		r.Headers = append(r.Headers, RecordHeader{Key: string(key), Value: d.bytes()})
	}
	d.bad = d.bad || headers != 0 || d.at != end
}
