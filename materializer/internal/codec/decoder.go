package codec

import (
	"encoding/binary"
	"math"
)

// Decoder reads primitive values from Src and advances it. After the first error, every read
// returns zero and Bad remains set, so callers need to check only once.
type Decoder struct {
	Src []byte
	Bad bool
}

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if len(d.Src) < 1 {
		d.Fail()
		return 0
	}
	b := d.Src[0]
	d.Src = d.Src[1:]
	return b
}

// Fail marks the input as invalid.
func (d *Decoder) Fail() {
	d.Bad = true
	d.Src = nil
}

// Uvarint reads an unsigned varint.
func (d *Decoder) Uvarint() uint64 {
	if len(d.Src) > 0 && d.Src[0] < 0x80 { // fast path for small numbers
		v := uint64(d.Src[0])
		d.Src = d.Src[1:]
		return v
	}
	v, n := binary.Uvarint(d.Src)
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.Src = d.Src[n:]
	return v
}

// Varint reads a signed varint.
func (d *Decoder) Varint() int64 {
	v, n := binary.Varint(d.Src)
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.Src = d.Src[n:]
	return v
}

// UpTo reads an unsigned number that must not exceed limit.
func (d *Decoder) UpTo(limit uint64) uint64 {
	v := d.Uvarint()
	if v > limit {
		d.Fail()
		return 0
	}
	return v
}

// Uint32 reads an unsigned varint that must fit in 32 bits.
func (d *Decoder) Uint32() uint32 { return uint32(d.UpTo(math.MaxUint32)) }

// Uint16 reads an unsigned varint that must fit in 16 bits.
func (d *Decoder) Uint16() uint16 { return uint16(d.UpTo(math.MaxUint16)) }

// Fixed64 reads eight bytes in little-endian order.
func (d *Decoder) Fixed64() uint64 {
	if len(d.Src) < 8 {
		d.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(d.Src)
	d.Src = d.Src[8:]
	return v
}

// Bytes reads a length followed by that many bytes. The result shares the source's memory.
func (d *Decoder) Bytes() []byte {
	n := d.Uvarint()
	if n > uint64(len(d.Src)) {
		d.Fail()
		return nil
	}
	b := d.Src[:n:n]
	d.Src = d.Src[n:]
	return b
}

// Count reads the number of items that follow, of which each takes at least each bytes. This bounds
// what a caller allocates for them.
func (d *Decoder) Count(each int) int {
	return int(d.UpTo(uint64(len(d.Src) / each)))
}

// AppendBytes appends the length of b and then b, as Decoder.Bytes reads them.
func AppendBytes[T string | []byte](dst []byte, b T) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}
