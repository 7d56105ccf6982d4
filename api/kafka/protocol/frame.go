package protocol

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// Header starts every request. The client ID and, in flexible versions, tagged fields follow it.
type Header struct {
	Key         int16
	Version     int16
	Correlation int32
}

const (
	lengthBytes = 4
	// HeaderBytes is the size of a Header, and so the minimum size of a frame.
	HeaderBytes = 8
	// PrefixBytes is what ReadHeader reads.
	PrefixBytes = lengthBytes + HeaderBytes
	// frameChunk is how much of a frame is allocated ahead of its bytes' arrival.
	frameChunk = 64 << 10
)

// MalformedError reports a frame that does not follow the protocol. It ends the connection that
// sent it.
type MalformedError struct{ why string }

// Error implements error.
func (e *MalformedError) Error() string { return "malformed frame: " + e.why }

// Malformed returns a *MalformedError.
func Malformed(format string, args ...any) error {
	return &MalformedError{why: fmt.Sprintf(format, args...)}
}

// ReadHeader reads the start of a request, and returns its header and the number of bytes that follow.
// limit returns the maximum size of a request with a given header. The error is io.EOF between frames.
func ReadHeader(r io.Reader, limit func(Header) int) (_ Header, rest int, _ error) {
	var prefix [PrefixBytes]byte
	if _, err := io.ReadFull(r, prefix[:lengthBytes]); err != nil {
		return Header{}, 0, err
	}
	size := int64(int32(binary.BigEndian.Uint32(prefix[:])))
	if err := checkLength(prefix[:lengthBytes], size, int64(limit(Header{Key: NoKey}))); err != nil {
		return Header{}, 0, err
	}
	if _, err := io.ReadFull(r, prefix[lengthBytes:]); err != nil {
		return Header{}, 0, unexpectedEOF(err)
	}
	h := parseHeader(prefix[lengthBytes:])
	if most := int64(limit(h)); size > most {
		return h, 0, Malformed("request of %d bytes for API key %d, which takes at most %d", size, h.Key, most)
	}
	return h, int(size) - HeaderBytes, nil
}

// NoKey asks a limit function for the maximum size of any request.
const NoKey = -1

func checkLength(prefix []byte, size, most int64) error {
	if size >= HeaderBytes && size <= most {
		return nil
	}
	switch {
	case prefix[0] == 0x16 && prefix[1] == 0x03:
		return Malformed("the client speaks TLS, this listener does not")
	case string(prefix) == "GET " || string(prefix) == "POST" || string(prefix) == "PUT " || string(prefix) == "HEAD":
		return Malformed("the client speaks HTTP, this is the Kafka listener")
	}
	return Malformed("length %d is not between %d and %d", size, HeaderBytes, most)
}

func parseHeader(b []byte) Header {
	return Header{
		Key:         int16(binary.BigEndian.Uint16(b)),
		Version:     int16(binary.BigEndian.Uint16(b[2:])),
		Correlation: int32(binary.BigEndian.Uint32(b[4:])),
	}
}

// ReadRest reads the n bytes after a header into a buffer that grows as they arrive. A large buffer
// comes from the pool.
func ReadRest(r io.Reader, n int) ([]byte, error) {
	var buf []byte
	if n > frameChunk {
		buf = *largeBuffer()
	}
	if cap(buf) == 0 {
		buf = make([]byte, 0, min(n, frameChunk))
	}
	for len(buf) < n {
		if len(buf) == cap(buf) {
			grown := make([]byte, len(buf), min(n, 2*cap(buf)))
			copy(grown, buf)
			buf = grown
		}
		got, err := io.ReadFull(r, buf[len(buf):min(cap(buf), n)])
		buf = buf[:len(buf)+got]
		if err != nil {
			return nil, unexpectedEOF(err)
		}
	}
	return buf, nil
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// SplitClientID splits the bytes after a header into the client ID and the body. Flexible headers
// have tagged fields between them.
func SplitClientID(rest []byte, flexible bool) (clientID string, body []byte, err error) {
	w := walker{src: rest}
	n := max(0, w.length(2))
	id := w.src
	w.skip(n)
	if w.bad {
		return "", nil, Malformed("the client id is cut short")
	}
	w.flexible = flexible
	if flexible {
		w.tags(nil)
	}
	if w.bad {
		return "", nil, Malformed("the header's tagged fields are cut short")
	}
	return string(id[:n]), w.src, nil
}

// ReleaseFrame recycles bytes that ReadRest has returned. The caller must not use them afterwards.
func ReleaseFrame(rest []byte) {
	if cap(rest) > frameChunk {
		recycle(new(rest))
	}
}
