package protocol

import "sync"

// largeBuffers pools the buffers for records, about a megabyte each. Allocating and clearing one
// takes longer than filling it.
var largeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// maxPooled is the largest buffer that is used again.
const maxPooled = 16 << 20

func largeBuffer() *[]byte {
	b, _ := largeBuffers.Get().(*[]byte)
	*b = (*b)[:0]
	return b
}

// recycle returns b to the pool.
func recycle(b *[]byte) {
	if cap(*b) <= maxPooled {
		largeBuffers.Put(b)
	}
}

// Buffer holds bytes that may be in pooled memory. The zero value is an empty buffer.
type Buffer struct {
	Bytes []byte
	from  *[]byte // nil: Bytes is not pooled
}

// Borrow moves the bytes to pooled memory, unless they are already there.
func (b *Buffer) Borrow() {
	if b.from == nil {
		b.from = largeBuffer()
		b.Bytes = append(*b.from, b.Bytes...)
	}
}

// Release returns the memory to the pool. The caller must not use the bytes afterwards.
func (b *Buffer) Release() {
	if b.from != nil {
		*b.from = b.Bytes
		recycle(b.from)
		b.Bytes, b.from = nil, nil
	}
}

// Records returns the bytes. The result is never nil, because clients reject null records.
func (b *Buffer) Records() []byte {
	if b.Bytes == nil {
		return []byte{}
	}
	return b.Bytes
}
