package codec

import (
	"encoding/binary"
	"math"
)

// Decoder reads the building blocks of the codecs. After the first fault every read gives zero and
// bad stays set, so callers check once.
type Decoder struct {
	Src []byte
	Bad bool
}

func (d *Decoder) Byte() byte {
	if len(d.Src) < 1 {
		d.Fail()
		return 0
	}
	b := d.Src[0]
	d.Src = d.Src[1:]
	return b
}

func (d *Decoder) Fail() {
	d.Bad = true
	d.Src = nil
}

func (d *Decoder) Uvarint() uint64 {
	if len(d.Src) > 0 && d.Src[0] < 0x80 { // most are small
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

func (d *Decoder) Uint32() uint32 { return uint32(d.UpTo(math.MaxUint32)) }

func (d *Decoder) Uint16() uint16 { return uint16(d.UpTo(math.MaxUint16)) }

func (d *Decoder) Fixed64() uint64 {
	if len(d.Src) < 8 {
		d.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(d.Src)
	d.Src = d.Src[8:]
	return v
}

// Bytes reads a length and as many bytes, which share the source's memory.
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

// Count reads a number of items that take at least each bytes apiece, which bounds what a caller
// may allocate for them.
func (d *Decoder) Count(each int) int {
	return int(d.UpTo(uint64(len(d.Src) / each)))
}

func AppendBytes[T string | []byte](dst []byte, b T) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}
