package http

import (
	"net/http"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/labstack/echo/v4"
)

// bufferBytes is how much of a body is read at once, and how much of a reply is collected before it
// is sent.
const bufferBytes = 64 << 10

// resultWriter collects a reply. What fits bufferBytes is sent at once with its length, so that a
// status can still be chosen; past that the reply is streamed.
type resultWriter struct {
	server  *Server
	c       echo.Context
	pooled  *[]byte
	buf     []byte
	media   string
	started bool
	sent    int64        // bytes, before they are packed
	zip     *gzip.Writer // packs the reply; nil: it goes as it is
}

func (s *Server) newResultWriter(c echo.Context) *resultWriter {
	pooled, _ := s.buffers.Get().(*[]byte)
	return &resultWriter{server: s, c: c, pooled: pooled, buf: (*pooled)[:0]}
}

func (w *resultWriter) close() {
	w.server.buffers.Put(w.pooled)
	if w.zip != nil {
		w.zip.Reset(nil)
		w.server.zippers.Put(w.zip)
	}
}

// replyBuffer passes what an encoder writes on to the reply.
type replyBuffer struct{ out *resultWriter }

// Write implements io.Writer.
func (b replyBuffer) Write(p []byte) (int, error) {
	b.out.buf = append(b.out.buf, p...)
	return len(p), b.out.spill()
}

// breakOff ends a reply whose format has no place for an error: the client sees that its body is cut
// off. Before it has begun the error is answered by itself.
func (w *resultWriter) breakOff(err error) error {
	if w.started {
		w.server.describe(w.c.Request(), err)
		panic(http.ErrAbortHandler)
	}
	w.buf = w.buf[:0]
	return err
}

// spill sends what is collected if it is much.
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
	if len(w.buf) >= worthPacking && acceptsGzip(w.c.Request().Header.Get(echo.HeaderAcceptEncoding)) {
		h.Set(echo.HeaderContentEncoding, "gzip")
		w.zip, _ = w.server.zippers.Get().(*gzip.Writer)
		w.zip.Reset(w.c.Response())
	}
	w.c.Response().WriteHeader(status)
}

// worthPacking is how many bytes a reply has at least that is packed: less fits one packet anyway.
const worthPacking = 1400

// acceptsGzip reads an Accept-Encoding header.
func acceptsGzip(header string) bool {
	for one := range strings.SplitSeq(header, ",") {
		name, quality, _ := strings.Cut(one, ";")
		if strings.EqualFold(strings.TrimSpace(name), "gzip") {
			return quality == "" || strings.Trim(quality, " q=0.") != ""
		}
	}
	return false
}

// send writes what is collected, within the time that a client may take for it. What is packed
// leaves at once too.
func (w *resultWriter) send() error {
	control := http.NewResponseController(w.c.Response().Writer)
	_ = control.SetWriteDeadline(systemDeadline(w.server.limits.ClientTimeout))
	w.sent += int64(len(w.buf))
	var err error
	if w.zip == nil {
		_, err = w.c.Response().Write(w.buf)
	} else if _, err = w.zip.Write(w.buf); err == nil {
		err = w.zip.Flush()
	}
	w.buf = w.buf[:0]
	if w.c.Request().ProtoMajor > 1 { // it would end the request, even while nothing is sent
		_ = control.SetWriteDeadline(time.Time{})
	}
	return err
}

// end sends the rest and reports whether the client was there to take it; status counts unless the
// reply has begun.
func (w *resultWriter) end(status int) bool {
	if !w.started {
		w.head(status)
	}
	err := w.send()
	if w.zip != nil && err == nil {
		err = w.zip.Close()
	}
	if err != nil {
		w.server.logger.Debug("write reply", "error", err)
	}
	control := http.NewResponseController(w.c.Response().Writer)
	_ = control.SetWriteDeadline(time.Time{})
	return err == nil
}

// position tells the reply's position in a header, or in a trailer if the reply has begun.
func (w *resultWriter) position(p string) {
	name := "Kalam-Position"
	if w.started {
		name = http.TrailerPrefix + name
	}
	w.c.Response().Header().Set(name, p)
}
