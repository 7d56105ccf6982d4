package kafka

import "sync"

// largeBuffers are for responses with records, a megabyte each: to make and to clear one anew takes
// longer than to fill it.
var largeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// mostKept is the largest buffer that is used again.
const mostKept = 16 << 20

func largeBuffer() *[]byte {
	b, _ := largeBuffers.Get().(*[]byte)
	*b = (*b)[:0]
	return b
}

// giveBack is called when nobody reads b any more.
func giveBack(b *[]byte) {
	if cap(*b) <= mostKept {
		largeBuffers.Put(b)
	}
}

// lentBuffer is bytes that may lie in a large buffer.
type lentBuffer struct {
	buf  []byte
	from *[]byte // nil: buf is its own
}

// borrow moves buf to a large buffer, unless it lies in one.
func (l *lentBuffer) borrow() {
	if l.from == nil {
		l.from = largeBuffer()
		l.buf = append(*l.from, l.buf...)
	}
}

// release is called when nobody reads buf any more.
func (l *lentBuffer) release() {
	if l.from != nil {
		*l.from = l.buf
		giveBack(l.from)
		l.buf, l.from = nil, nil
	}
}
