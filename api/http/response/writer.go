package response

import (
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/wire"
)

// BufferBytes is the size of the buffers for reading a request body and for collecting a response.
const BufferBytes = 64 << 10

var (
	buffers     = sync.Pool{New: func() any { return new(make([]byte, 0, BufferBytes)) }}
	compressors = sync.Pool{New: func() any {
		w, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is valid
		return w
	}}
)

// TakeBuffer borrows an empty buffer of BufferBytes.
func TakeBuffer() *[]byte { return buffers.Get().(*[]byte) }

// ReleaseBuffer returns a buffer of TakeBuffer to the pool.
func ReleaseBuffer(b *[]byte) { buffers.Put(b) }

// Writer buffers a response. A response that fits in BufferBytes is sent in one piece with
// its length, so its status can reflect the outcome. A larger response is streamed.
type Writer struct {
	Buf   []byte // the unsent part; append to it, then call Spill
	Media string // the content type

	c          echo.Context
	timeout    time.Duration
	pooled     *[]byte
	started    bool
	sent       int64        // bytes before compression
	compressor *gzip.Writer // nil if the response is not compressed
}

// NewWriter returns a Writer for a client that may stall for timeout. It must be closed.
func NewWriter(c echo.Context, timeout time.Duration) *Writer {
	pooled := TakeBuffer()
	return &Writer{c: c, timeout: timeout, pooled: pooled, Buf: (*pooled)[:0]}
}

// Close releases the buffers.
func (w *Writer) Close() {
	ReleaseBuffer(w.pooled)
	if w.compressor != nil {
		w.compressor.Reset(nil)
		compressors.Put(w.compressor)
	}
}

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.Buf = append(w.Buf, p...)
	return len(p), w.Spill()
}

// Started reports whether the status has been sent.
func (w *Writer) Started() bool { return w.started }

// Size returns the uncompressed size of the response so far, in bytes.
func (w *Writer) Size() int64 { return w.sent + int64(len(w.Buf)) }

// Describe calls the function Describe with the request of w.
func (w *Writer) Describe(err error) (wire.Error, int) { return Describe(w.c.Request(), err) }

// Abort ends a response whose format cannot carry an error, so that the client sees a truncated
// body. If the response has not started, abort returns err to be sent instead.
func (w *Writer) Abort(err error) error {
	if w.started {
		w.Describe(err)
		panic(http.ErrAbortHandler)
	}
	w.Buf = w.Buf[:0]
	return err
}

// Spill sends the buffer if it is nearly full.
func (w *Writer) Spill() error {
	if len(w.Buf) < BufferBytes-BufferBytes/8 {
		return nil
	}
	if !w.started {
		w.started = true
		w.head(http.StatusOK)
	}
	return w.send()
}

func (w *Writer) head(status int) {
	h := w.c.Response().Header()
	h.Set(echo.HeaderContentType, w.Media)
	if len(w.Buf) >= minCompressBytes && acceptsGzip(w.c.Request().Header.Get(echo.HeaderAcceptEncoding)) {
		h.Set(echo.HeaderContentEncoding, "gzip")
		w.compressor, _ = compressors.Get().(*gzip.Writer)
		w.compressor.Reset(w.c.Response())
	}
	w.c.Response().WriteHeader(status)
}

// minCompressBytes is the minimum size of a compressed response. A smaller one fits in one packet
// anyway.
const minCompressBytes = 1400

// acceptsGzip reports whether an Accept-Encoding header allows gzip.
func acceptsGzip(header string) bool {
	for one := range strings.SplitSeq(header, ",") {
		name, quality, _ := strings.Cut(one, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			return quality == "" || strings.Trim(quality, " q=0.") != ""
		}
	}
	return false
}

// send writes the buffer, subject to the client timeout. It also flushes the compressor.
func (w *Writer) send() error {
	control := http.NewResponseController(w.c.Response().Writer)
	_ = control.SetWriteDeadline(request.Deadline(w.timeout))
	w.sent += int64(len(w.Buf))
	var err error
	if w.compressor == nil {
		_, err = w.c.Response().Write(w.Buf)
	} else if _, err = w.compressor.Write(w.Buf); err == nil {
		err = w.compressor.Flush()
	}
	w.Buf = w.Buf[:0]
	if w.c.Request().ProtoMajor > 1 { // in HTTP/2, the deadline would end even an idle request
		_ = control.SetWriteDeadline(time.Time{})
	}
	return err
}

// End sends the rest of the response and reports whether the write succeeded. status is ignored if
// the response has started.
func (w *Writer) End(status int) bool {
	if !w.started {
		w.head(status)
	}
	err := w.send()
	if w.compressor != nil && err == nil {
		err = w.compressor.Close()
	}
	LogWriteError(w.c, err)
	control := http.NewResponseController(w.c.Response().Writer)
	_ = control.SetWriteDeadline(time.Time{})
	return err == nil
}

// SetPosition sets the position header, or a trailer if the response has started.
func (w *Writer) SetPosition(p string) { w.setField("Kalam-Position", p) }

// SetWarnings is like SetPosition for wire.WarningsHeader.
func (w *Writer) SetWarnings(warnings []string) {
	w.setField(wire.WarningsHeader, wire.FormatWarnings(warnings))
}

func (w *Writer) setField(name, value string) {
	if w.started {
		name = http.TrailerPrefix + name
	}
	w.c.Response().Header().Set(name, value)
}

// WithTimeout returns a writer for the response of c that disconnects a client that stops reading.
func WithTimeout(c echo.Context, timeout time.Duration) http.ResponseWriter {
	return deadlineWriter{c.Response(), timeout}
}

type deadlineWriter struct {
	http.ResponseWriter
	timeout time.Duration
}

func (w deadlineWriter) Write(p []byte) (int, error) {
	control := http.NewResponseController(w.ResponseWriter)
	_ = control.SetWriteDeadline(request.Deadline(w.timeout))
	defer func() { _ = control.SetWriteDeadline(time.Time{}) }()
	return w.ResponseWriter.Write(p)
}
