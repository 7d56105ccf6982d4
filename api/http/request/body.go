package request

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/format/charset"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// maxWindow is the maximum zstd window size in bytes, which the decoder must buffer. It is the
// largest size that the format recommends decoders to support.
const maxWindow = 8 << 20

// Body returns the request body, decompressed and converted to UTF-8. Reading fails with
// *http.MaxBytesError after limit decompressed bytes (0 means no limit), and with a problem if the
// client sends nothing for ClientTimeout. A body whose Content-Length exceeds the
// limit is rejected immediately. done releases the reader's resources.
func (s *Reader) Body(c echo.Context, limit int64) (in io.Reader, done func(), err error) {
	if in, done, err = s.BinaryBody(c, limit); err != nil {
		return nil, nil, err
	}
	if in, err = charset.UTF8(in, c.Request().Header.Get(echo.HeaderContentType)); err != nil {
		done()
		return nil, nil, err
	}
	return in, done, nil
}

// BinaryBody is like Body without the conversion to UTF-8.
func (s *Reader) BinaryBody(c echo.Context, limit int64) (in io.Reader, done func(), err error) {
	r := c.Request()
	if limit > 0 && r.ContentLength > limit {
		return nil, nil, &http.MaxBytesError{Limit: limit}
	}
	in, done, err = decompress(s.RawBody(c), r.Header.Get(echo.HeaderContentEncoding))
	if err != nil {
		return nil, nil, err
	}
	if limit > 0 {
		in = http.MaxBytesReader(c.Response().Writer, io.NopCloser(in), limit)
	}
	return in, done, nil
}

// RawBody returns the bytes that the client sends. Reading fails if it sends nothing for ClientTimeout.
func (s *Reader) RawBody(c echo.Context) io.Reader {
	r := c.Request()
	if buffered, ok := r.Body.(interface{ Arrived() bool }); ok && buffered.Arrived() {
		return r.Body
	}
	return &timeoutReader{in: r.Body, control: http.NewResponseController(c.Response().Writer), timeout: s.ClientTimeout, http2: r.ProtoMajor > 1}
}

// decompress decodes the Content-Encoding of a body.
func decompress(in io.Reader, encoding string) (io.Reader, func(), error) {
	switch name := strings.ToLower(strings.TrimSpace(encoding)); name {
	case "", "identity":
		return in, func() {}, nil
	case "gzip", "x-gzip":
		return &decompressor{name: "gzip", compressed: in, open: func(in io.Reader) (io.Reader, error) { return gzip.NewReader(in) }}, func() {}, nil
	case "zstd":
		d, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, nil, err
		}
		return &decompressor{name: name, in: d}, d.Close, nil
	}
	return nil, nil, problem.New(problem.Unsupported, "a body does not come with the Content-Encoding %s", jsontext.Shortened([]byte(encoding))).
		WithHint("pack it with gzip or zstd, or send it as it is")
}

// decompressor distinguishes a body that does not match its Content-Encoding from a truncated one.
type decompressor struct {
	name       string
	compressed io.Reader
	// open reads the header of the compressed stream, so it is deferred until the first Read.
	open func(io.Reader) (io.Reader, error)
	in   io.Reader
}

// Read implements io.Reader.
func (u *decompressor) Read(p []byte) (n int, err error) {
	if u.in == nil {
		u.in, err = u.open(u.compressed)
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

// Deadline returns a deadline on the system clock, which is the only clock that connections
// use.
func Deadline(after time.Duration) time.Time { return clock.System{}.Now().Add(after) }

// timeoutReader applies a timeout to each read. It clears the deadline at the end of the body,
// because the deadline would otherwise cancel the request's context while the handler runs. After
// an error, or if the handler stops reading early, the deadline remains and limits how long
// net/http drains the body. HTTP/2 ends the request at a deadline even if no read is in progress,
// so there the deadline is cleared after each read.
type timeoutReader struct {
	in      io.Reader
	control interface{ SetReadDeadline(t time.Time) error }
	timeout time.Duration
	http2   bool // the connection uses HTTP/2
}

// Read implements io.Reader.
func (p *timeoutReader) Read(b []byte) (int, error) {
	// A connection that does not support deadlines, as in tests, is read without one.
	_ = p.control.SetReadDeadline(Deadline(p.timeout))
	n, err := p.in.Read(b)
	switch {
	case errors.Is(err, io.EOF), err == nil && p.http2:
		_ = p.control.SetReadDeadline(time.Time{})
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = problem.New(problem.Timeout, "the client sent nothing for %s", p.timeout).Because(err)
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = problem.New(problem.Cancelled, "the client broke the body off").Because(err)
	}
	return n, err
}

// slowBody is how long reading a body may take before the caller is checked again. Without the
// check, a client could hold a request open and choose its content after the token has expired.
const slowBody = time.Second

// JSON decodes a body of at most limit bytes into v. shape is an example of a valid body for
// error hints.
func (s *Reader) JSON(c echo.Context, limit int64, v any, shape string) error {
	raw, release, err := s.Buffer(c, limit)
	if err != nil {
		return err
	}
	defer release()
	return ParseJSON(raw, v, "body", shape)
}

// Buffer reads a body of at most limit bytes, whose memory is counted until release is called.
func (s *Reader) Buffer(c echo.Context, limit int64) (raw []byte, release func(), err error) {
	ctx, began := c.Request().Context(), s.Clock.Now()
	in, done, err := s.Body(c, limit)
	if err != nil {
		return nil, nil, err
	}
	defer done()
	in, discard := s.Receive(c.Request(), in)
	defer discard()
	memory := s.NewInput(ctx)
	raw, _, err = memory.ReadAll(ctx, in, c.Request().ContentLength)
	if err == nil && s.Clock.Now().Sub(began) > slowBody {
		err = s.CheckCallerAgain(ctx)
	}
	if err == nil {
		return raw, memory.Close, nil
	}
	memory.Close()
	if problem.Is(err, problem.Overloaded) {
		_, _ = io.Copy(io.Discard, in) // many clients read no response until they have sent everything
	}
	return nil, nil, err
}

// ParseJSON decodes one JSON object into v. what names raw in error messages. An unknown member is
// rejected, because the client expects it to have an effect.
func ParseJSON(raw []byte, v any, what, shape string) error {
	if err := charset.CheckUTF8(raw); err != nil {
		return err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	err := d.Decode(v)
	switch {
	case err == nil:
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return problem.New(problem.BadJSON, "the %s ends before its JSON object does", what).WithHint("send %s", shape)
	default:
		if p := unknownMember(err, v); p != nil {
			return p
		}
		return problem.New(problem.BadJSON, "the %s is not the JSON object that is due here: %s", what, describeJSONError(raw, err)).WithHint("send %s", shape).Because(err)
	}
	if rest := bytes.TrimSpace(raw[d.InputOffset():]); len(rest) > 0 {
		return problem.New(problem.BadJSON, "more follows after the JSON object, at byte %d", d.InputOffset()+1)
	}
	return nil
}

// describeJSONError describes an error of json.Decoder in terms of raw rather than of Go types.
func describeJSONError(raw []byte, err error) string {
	var syntax *json.SyntaxError
	var wrong *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		if habit := jsontext.Habit(raw, int(syntax.Offset)-1); habit != "" {
			return fmt.Sprintf("%s, at byte %d", habit, syntax.Offset)
		}
		return fmt.Sprintf("%s at byte %d", syntax.Error(), syntax.Offset)
	case errors.As(err, &wrong) && wrong.Field == "":
		return "it is a " + wrong.Value
	case errors.As(err, &wrong):
		return fmt.Sprintf("%s is a %s", wrong.Field, wrong.Value)
	default:
		return err.Error()
	}
}
