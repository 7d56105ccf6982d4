// Package entry encodes the Raft entries that carry batches, and their results.
package entry

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"math/bits"

	"kalamlog.dev/kalam/log/internal/types"
)

// A Raft entry carries the batches that shared it:
//
//	| version u8 = 1 | timestamp i64 | count uvarint | length uvarint, batch | length uvarint, batch | ...
//
// and its result carries one answer a batch:
//
//	| length uvarint, result | length uvarint, result | ...
//
// Fixed integers are little-endian. Raft storage checksums entries, so there is no checksum here.
const (
	entryVersion  = 1
	resetVersion  = 3                             // the same layout; it may take the time back (types.TimeResets)
	MaxHeaderSize = 1 + 8 + binary.MaxVarintLen64 // at most, before the batches
)

// ErrMalformed reports an entry that cannot be decoded.
var ErrMalformed = errors.New("malformed entry")

// Entry is a decoded Raft entry. Its batches alias the input.
type Entry struct {
	Timestamp int64
	Reset     bool
	Batches   [][]byte
}

// Append appends the entry made of batches to dst.
func Append(dst []byte, timestamp int64, batches [][]byte) []byte {
	dst = append(dst, entryVersion)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(timestamp))
	dst = binary.AppendUvarint(dst, uint64(len(batches)))
	for _, b := range batches {
		dst = AppendBytes(dst, b)
	}
	return dst
}

// Reset returns an entry without batches that takes the time back to timestamp.
func Reset(timestamp int64) []byte {
	e := Append(nil, timestamp, nil)
	e[0] = resetVersion
	return e
}

// BatchStarts yields each batch with the byte at which it begins in the entry made of them.
func BatchStarts(batches [][]byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		at := 1 + 8 + uvarintSize(len(batches))
		for _, b := range batches {
			at += uvarintSize(len(b))
			if !yield(at, b) {
				return
			}
			at += len(b)
		}
	}
}

func uvarintSize(n int) int { return (bits.Len(uint(n)|1) + 6) / 7 }

// Decode reads an entry into e, whose slices it reuses.
func Decode(data []byte, e *Entry) error {
	if len(data) < 9 {
		return fmt.Errorf("%w: %d bytes", ErrMalformed, len(data))
	}
	e.Reset = data[0] == resetVersion
	if data[0] != entryVersion && !e.Reset {
		return fmt.Errorf("%w: version %d is not known, was it written by a newer release?", ErrMalformed, data[0])
	}
	e.Timestamp = int64(binary.LittleEndian.Uint64(data[1:]))
	data = data[9:]
	count, n := binary.Uvarint(data)
	if n <= 0 || count > uint64(len(data)) {
		return fmt.Errorf("%w: bad count", ErrMalformed)
	}
	batches, err := decodeList(data[n:], int(count), e.Batches[:0])
	e.Batches = batches
	return err
}

// AppendBytes appends b after its length.
func AppendBytes(dst, b []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(b)))
	return append(dst, b...)
}

// decodeList appends the count length-prefixed items that data consists of to dst. They alias data.
func decodeList(data []byte, count int, dst [][]byte) ([][]byte, error) {
	for i := range count {
		size, n := binary.Uvarint(data)
		if n <= 0 || size > uint64(len(data)-n) {
			return dst, fmt.Errorf("%w: item %d of %d is cut off", ErrMalformed, i, count)
		}
		end := n + int(size)
		dst = append(dst, data[n:end:end])
		data = data[end:]
	}
	if len(data) > 0 {
		return dst, fmt.Errorf("%w: %d bytes too many", ErrMalformed, len(data))
	}
	return dst, nil
}

// SplitResults returns the results of an entry's count batches.
func SplitResults(data []byte, count int) ([][]byte, error) {
	return decodeList(data, count, make([][]byte, 0, count))
}

// Committed is one Raft entry as it comes from the group.
type Committed struct {
	Index types.Index
	Data  []byte
}
