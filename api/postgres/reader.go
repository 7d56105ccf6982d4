package postgres

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"

	"kalamlog.dev/kalam/internal/problem"
)

const (
	readBufferBytes = 16 << 10
	headerBytes     = 5       // the type and the length
	maxFrameBytes   = 1 << 30 // PostgreSQL's own limit
	copyPartBytes   = 256 << 10
)

// errOversized reports a message whose body must be skipped.
var errOversized = problem.New(problem.BodyTooLarge, "the message is too large")

// reader splits a client's input into messages. Unlike pgproto3.Backend, it can look ahead, and it
// allocates memory only for data that has arrived.
type reader struct {
	*bufio.Reader
	unread int          // bytes of the current message
	large  bytes.Buffer // for a body that does not fit in Reader

	// readLarge replaces large after the start-up, except for CopyData.
	readLarge func(body io.Reader, length int) ([]byte, error)
}

func newReader(r io.Reader) *reader { return &reader{Reader: bufio.NewReaderSize(r, readBufferBytes)} }

// next returns a message whose body is valid until the next call of any method. It splits large
// CopyData messages. After errOversized or problem.Overloaded, skip must be called.
func (r *reader) next(limit int) (kind byte, body []byte, err error) {
	if kind = 'd'; r.unread == 0 {
		header, err := r.take(headerBytes)
		if err != nil {
			return 0, nil, err
		}
		length := binary.BigEndian.Uint32(header[1:])
		if length < 4 || length > maxFrameBytes {
			return 0, nil, violation("invalid message length")
		}
		kind, r.unread = header[0], int(length)-4
	}
	n := r.unread
	if kind == 'd' {
		n = min(n, copyPartBytes)
	} else if r.large = (bytes.Buffer{}); n > limit {
		return kind, nil, errOversized
	}
	if kind != 'd' && n > r.Size() && r.readLarge != nil {
		rest := &io.LimitedReader{R: r.Reader, N: int64(n)}
		if body, err = r.readLarge(rest, n); err == nil && rest.N > 0 {
			err = io.ErrUnexpectedEOF
		}
		r.unread = int(rest.N)
		return kind, body, err
	}
	r.unread -= n
	body, err = r.take(n)
	return kind, body, err
}

func (r *reader) skip() error {
	_, err := r.Discard(r.unread)
	r.unread = 0
	return err
}

func (r *reader) take(n int) ([]byte, error) {
	if n > r.Size() {
		r.large.Reset()
		_, err := io.CopyN(&r.large, r.Reader, int64(n))
		return r.large.Bytes(), err
	}
	b, err := r.Peek(n)
	_, _ = r.Discard(len(b)) // they are buffered
	return b, err
}

// packet returns a start-up packet, which has a code instead of a type.
func (r *reader) packet() (code uint32, body []byte, err error) {
	const shortest, longest = 8, 10_000
	if body, err = r.take(4); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(body)
	if length < shortest || length > longest {
		return 0, nil, violation("invalid length of startup packet: this port speaks PostgreSQL's protocol")
	}
	if body, err = r.take(int(length) - 4); err != nil {
		return 0, nil, err
	}
	return binary.BigEndian.Uint32(body), body[4:], nil
}

// syncFollows reports whether the next message is Sync, apart from Close and Flush messages that have
// already arrived. It waits for one message: before Sync or Flush, a client cannot expect an answer.
func (r *reader) syncFollows() bool {
	_, _ = r.Peek(1) // the next read reports an error again
	b, _ := r.Peek(r.Buffered())
	for len(b) >= headerBytes && (b[0] == 'H' || b[0] == 'C') {
		b = b[min(len(b), 1+int(binary.BigEndian.Uint32(b[1:]))):]
	}
	return len(b) > 0 && b[0] == 'S'
}
