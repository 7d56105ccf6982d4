package http

import (
	"net/http"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/labstack/echo/v4"
)

// bufferBytes is the size of the buffers for reading a request body and for collecting a response.
const bufferBytes = 64 << 10

// resultWriter buffers a response. A response that fits in bufferBytes is sent in one piece with
// its length, so its status can reflect the outcome. A larger response is streamed.
type resultWriter struct {
	server     *Server
	c          echo.Context
	pooled     *[]byte
	buf        []byte
	media      string
	started    bool
	sent       int64        // bytes before compression
	compressor *gzip.Writer // nil if the response is not compressed
}

func (s *Server) newResultWriter(c echo.Context) *resultWriter {
	pooled, _ := s.buffers.Get().(*[]byte)
	return &resultWriter{server: s, c: c, pooled: pooled, buf: (*pooled)[:0]}
}

func (w *resultWriter) close() {
	w.server.buffers.Put(w.pooled)
	if w.compressor != nil {
		w.compressor.Reset(nil)
		w.server.compressors.Put(w.compressor)
	}
}

// replyBuffer forwards the output of an encoder to the response.
type replyBuffer struct{ out *resultWriter }

// Write implements io.Writer.
func (b replyBuffer) Write(p []byte) (int, error) {
	b.out.buf = append(b.out.buf, p...)
	return len(p), b.out.spill()
}

// abort ends a response whose format cannot carry an error, so that the client sees a truncated
// body. If the response has not started, abort returns err to be sent instead.
func (w *resultWriter) abort(err error) error {
	if w.started {
		w.server.describe(w.c.Request(), err)
		panic(http.ErrAbortHandler)
	}
	w.buf = w.buf[:0]
	return err
}

// spill sends the buffer if it is nearly full.
func (w *resultWriter) spill() error {
	if len(w.buf) < bufferBytes-bufferBytes/8 {
		return nil
	}
	if !w.started {
		w.started = true
		w.head(http.StatusOK)
	}
	return w.send()
}

func (w *resultWriter) head(status int) {
	h := w.c.Response().Header()
	h.Set(echo.HeaderContentType, w.media)
	if len(w.buf) >= minCompressBytes && acceptsGzip(w.c.Request().Header.Get(echo.HeaderAcceptEncoding)) {
		h.Set(echo.HeaderContentEncoding, "gzip")
		w.compressor, _ = w.server.compressors.Get().(*gzip.Writer)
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
func (w *resultWriter) send() error {
	control := http.NewResponseController(w.c.Response().Writer)
	_ = control.SetWriteDeadline(systemDeadline(w.server.limits.ClientTimeout))
	w.sent += int64(len(w.buf))
	var err error
	if w.compressor == nil {
		_, err = w.c.Response().Write(w.buf)
	} else if _, err = w.compressor.Write(w.buf); err == nil {
		err = w.compressor.Flush()
	}
	w.buf = w.buf[:0]
	if w.c.Request().ProtoMajor > 1 { // in HTTP/2, the deadline would end even an idle request
		_ = control.SetWriteDeadline(time.Time{})
	}
	return err
}

// end sends the rest of the response and reports whether the write succeeded. status is ignored if
// the response has started.
func (w *resultWriter) end(status int) bool {
	if !w.started {
		w.head(status)
	}
	err := w.send()
	if w.compressor != nil && err == nil {
		err = w.compressor.Close()
	}
	if err != nil {
		w.server.logger.Debug("write reply", "error", err)
	}
	control := http.NewResponseController(w.c.Response().Writer)
	_ = control.SetWriteDeadline(time.Time{})
	return err == nil
}

// position sets the position header, or a trailer if the response has started.
func (w *resultWriter) position(p string) {
	name := "Kalam-Position"
	if w.started {
		name = http.TrailerPrefix + name
	}
	w.c.Response().Header().Set(name, p)
}
