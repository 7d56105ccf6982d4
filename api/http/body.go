package http

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/charset"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// maxWindow is how far back a compressed body may refer, in bytes: what a reader of zstd holds. It
// is the most that the format asks readers to support.
const maxWindow = 8 << 20

// body returns the request's body as UTF-8 and unpacked, cut off with *http.MaxBytesError after
// limit bytes of that (0: no limit) and with a problem when the client sends nothing for
// RequestLimits.ClientTimeout. A body that announces too much is refused at once. done gives back
// what reading holds.
func (s *Server) body(c echo.Context, limit int64) (in io.Reader, done func(), err error) {
	r := c.Request()
	if limit > 0 && r.ContentLength > limit {
		return nil, nil, &http.MaxBytesError{Limit: limit}
	}
	in = r.Body
	if there, ok := r.Body.(interface{ Arrived() bool }); !ok || !there.Arrived() {
		in = &patientReader{in: r.Body, control: http.NewResponseController(c.Response().Writer), timeout: s.limits.ClientTimeout, shared: r.ProtoMajor > 1}
	}
	in, done, err = unpacked(in, r.Header.Get(echo.HeaderContentEncoding))
	if err != nil {
		return nil, nil, err
	}
	if limit > 0 {
		in = http.MaxBytesReader(c.Response().Writer, io.NopCloser(in), limit)
	}
	if in, err = charset.UTF8(in, r.Header.Get(echo.HeaderContentType)); err != nil {
		done()
		return nil, nil, err
	}
	return in, done, nil
}

// readBody returns the whole of a body of at most limit bytes.
func (s *Server) readBody(c echo.Context, limit int64) ([]byte, error) {
	in, done, err := s.body(c, limit)
	if err != nil {
		return nil, err
	}
	defer done()
	return io.ReadAll(in)
}

// unpacked undoes the Content-Encoding of a body.
func unpacked(in io.Reader, encoding string) (io.Reader, func(), error) {
	switch name := strings.ToLower(strings.TrimSpace(encoding)); name {
	case "", "identity":
		return in, func() {}, nil
	case "gzip", "x-gzip":
		return &unpacker{name: "gzip", packed: in, open: func(in io.Reader) (io.Reader, error) { return gzip.NewReader(in) }}, func() {}, nil
	case "zstd":
		d, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, nil, err
		}
		return &unpacker{name: name, in: d}, d.Close, nil
	}
	return nil, nil, problem.New(problem.Unsupported, "a body does not come with the Content-Encoding %s", jsontext.Shortened([]byte(encoding))).
		WithHint("pack it with gzip or zstd, or send it as it is")
}

// unpacker tells a body that is not packed as its header says from one that the client broke off.
type unpacker struct {
	name   string
	packed io.Reader
	// reads the beginning of packed, so it waits for the first Read
	open func(io.Reader) (io.Reader, error)
	in   io.Reader
}

// Read implements io.Reader.
func (u *unpacker) Read(p []byte) (n int, err error) {
	if u.in == nil {
		u.in, err = u.open(u.packed)
	}
	if err == nil {
		n, err = u.in.Read(p)
	}
	if err == nil || err == io.EOF || problem.As(err) != nil { //nolint:errorlint // a reader's end is io.EOF itself
		return n, err
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return n, problem.New(problem.BadRequest, "the body ends within its %s", u.name).Because(err)
	}
	return n, problem.New(problem.BadRequest, "the body is not %s, as its Content-Encoding says", u.name).
		WithHint("leave the header out if nothing is packed").Because(err)
}

// systemDeadline is a time by the machine's clock, which alone counts for connections.
func systemDeadline(after time.Duration) time.Time { return clock.System{}.Now().Add(after) }

// patientReader waits a bounded time for each read. It takes the deadline away at the end of the
// body: left in place it would end the request's context while the handler works. After an error,
// or if the handler stops reading early, it stays: it bounds how long net/http tries to read the
// rest. HTTP/2 ends the request at a deadline even if nobody reads, so there it goes after each
// read.
type patientReader struct {
	in      io.Reader
	control interface{ SetReadDeadline(t time.Time) error }
	timeout time.Duration
	shared  bool // the connection is one of HTTP/2
}

// Read implements io.Reader.
func (p *patientReader) Read(b []byte) (int, error) {
	// A connection without deadlines (of a test, say) is read without.
	_ = p.control.SetReadDeadline(systemDeadline(p.timeout))
	n, err := p.in.Read(b)
	switch {
	case errors.Is(err, io.EOF), err == nil && p.shared:
		_ = p.control.SetReadDeadline(time.Time{})
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = problem.New(problem.Timeout, "the client sent nothing for %s", p.timeout).Because(err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = problem.New(problem.Cancelled, "the client broke the body off").Because(err)
	}
	return n, err
}
