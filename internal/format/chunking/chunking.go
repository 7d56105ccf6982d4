// Package chunking splits a stream into chunks at boundaries that depend only on the preceding 64
// bytes (a gear hash, as in FastCDC). Two streams therefore have the same chunks where they are
// equal, even after a part that differs in length.
package chunking

import (
	"math"
	"math/rand/v2"
)

// Writer splits the bytes that are written to it. The caller ends the last chunk with Cut.
type Writer struct {
	minSize int
	emit    func(chunk []byte) error
	gear    [256]uint64
	hash    uint64
	buf     []byte
}

// NewWriter returns a Writer whose chunks have twice minSize bytes on average, and at most four
// times as many. emit must not retain a chunk.
func NewWriter(minSize int, emit func(chunk []byte) error) *Writer {
	w := &Writer{minSize: minSize, emit: emit}
	fixed := rand.NewPCG(1, 1)
	for i := range w.gear {
		w.gear[i] = fixed.Uint64()
	}
	return w
}

// Write implements io.Writer.
func (w *Writer) Write(data []byte) (int, error) {
	threshold, from := math.MaxUint64/uint64(w.minSize), 0
	for i, b := range data {
		w.hash = w.hash<<1 + w.gear[b]
		if n := len(w.buf) + i + 1 - from; n < w.minSize || w.hash >= threshold && n < 4*w.minSize {
			continue
		}
		w.buf, from = append(w.buf, data[from:i+1]...), i+1
		if err := w.Cut(); err != nil {
			return from, err
		}
	}
	w.buf = append(w.buf, data[from:]...)
	return len(data), nil
}

// Cut ends the current chunk, unless it is empty.
func (w *Writer) Cut() error {
	if len(w.buf) == 0 {
		return nil
	}
	chunk := w.buf
	w.buf = w.buf[:0]
	return w.emit(chunk)
}
