package fastlane

import (
	"bufio"
	"errors"
	"io"
	"net/http"
)

// body is that of a request whose length is told.
type body struct {
	in   *bufio.Reader
	rest int64
}

// body returns what follows the head just read.
func (c *conn) body(length int64) io.ReadCloser {
	if length <= 0 {
		return http.NoBody
	}
	if length > int64(c.in.Buffered()) {
		c.until = deadline(c.front.server.ReadHeaderTimeout)
	}
	return &body{in: c.in, rest: length}
}

// Arrived reports whether all that is left of the body is here, so that reading it does not wait.
func (b *body) Arrived() bool { return b.rest <= int64(b.in.Buffered()) }

// Read implements io.Reader. The end comes with the last bytes, so that nobody asks again.
func (b *body) Read(p []byte) (int, error) {
	if b.rest == 0 {
		return 0, io.EOF
	}
	n, err := b.in.Read(p[:min(int64(len(p)), b.rest)])
	b.rest -= int64(n)
	switch {
	case b.rest == 0:
		return n, io.EOF
	case errors.Is(err, io.EOF): // told once, as net/http does
		b.rest = 0
		return n, io.ErrUnexpectedEOF
	}
	return n, err
}

// Close implements io.Closer. What is left of the body is read once the request is answered.
func (b *body) Close() error { return nil }
