package fastlane

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// keptBytes is the most that a connection keeps of each buffer between two requests.
const keptBytes = 16 << 10

// response is the http.ResponseWriter of the requests of a connection, one after the other. It keeps
// the reply until the handler has returned, and then sends it with its length.
type response struct {
	conn   *conn
	header http.Header
	status int
	body   []byte

	out   bytes.Buffer
	names []string // of header, sorted
	date  []byte   // as the header says it
	at    int64    // the second of date
}

// reset forgets the reply before.
func (w *response) reset() {
	clear(w.header)
	w.status, w.body = 0, w.body[:0]
}

// Header implements http.ResponseWriter.
func (w *response) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. The first status counts; those before the final one
// are not sent.
func (w *response) WriteHeader(status int) {
	if w.status == 0 && status >= http.StatusOK {
		w.status = status
	}
}

// Write implements http.ResponseWriter.
func (w *response) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if !hasBody(w.status) {
		return 0, http.ErrBodyNotAllowed
	}
	w.body = append(w.body, p...)
	return len(p), nil
}

// SetReadDeadline is for http.ResponseController. It holds for reads of the body that begin later.
func (w *response) SetReadDeadline(t time.Time) error {
	w.conn.until = t
	return nil
}

// SetWriteDeadline is for http.ResponseController.
func (w *response) SetWriteDeadline(t time.Time) error { return w.conn.tcp.SetWriteDeadline(t) }

// hasBody reports whether a reply of the status may have one.
func hasBody(status int) bool {
	return status != http.StatusNoContent && status != http.StatusNotModified
}

// send sends the reply to r and reports whether the connection stays.
func (w *response) send(r *http.Request) bool {
	w.WriteHeader(http.StatusOK)
	c := w.conn
	whole := skipRest(r.Body)
	stays := whole && w.header.Get("Connection") != "close" && !c.front.ending.Load()
	if !stays {
		w.header.Set("Connection", "close")
	}
	w.write()
	if _, err := c.tcp.Write(w.out.Bytes()); err != nil {
		return false
	}
	if w.out.Cap() > keptBytes {
		w.out = bytes.Buffer{}
	}
	if cap(w.body) > keptBytes {
		w.body = nil
	}
	if !whole {
		_ = c.tcp.CloseWrite()
		c.until = deadline(linger)
		_, _ = io.Copy(io.Discard, c.in) // until the client closes, or the time is over
	}
	return stays
}

// write writes the reply to out.
func (w *response) write() {
	w.conn.sent = clock.System{}.Now()
	if second := w.conn.sent.Unix(); second != w.at {
		w.at, w.date = second, w.conn.sent.UTC().AppendFormat(w.date[:0], http.TimeFormat)
	}
	w.out.Reset()
	w.out.WriteString("HTTP/1.1 ")
	w.out.Write(strconv.AppendInt(w.out.AvailableBuffer(), int64(w.status), 10))
	w.out.WriteByte(' ')
	w.out.WriteString(http.StatusText(w.status))
	w.out.WriteString("\r\nDate: ")
	w.out.Write(w.date)
	w.out.WriteString("\r\n")
	if hasBody(w.status) {
		if _, told := w.header["Content-Type"]; !told && len(w.body) > 0 {
			w.header.Set("Content-Type", http.DetectContentType(w.body))
		}
		delete(w.header, "Content-Length")
		w.out.WriteString("Content-Length: ")
		w.out.Write(strconv.AppendInt(w.out.AvailableBuffer(), int64(len(w.body)), 10))
		w.out.WriteString("\r\n")
	}
	w.writeHeader()
	w.out.WriteString("\r\n")
	w.out.Write(w.body)
}

// writeHeader writes the fields that the handler has set. Those with anything that does not belong
// in a header are left to net/http.
func (w *response) writeHeader() {
	w.names = w.names[:0]
	for name := range w.header {
		w.names = append(w.names, name)
	}
	slices.Sort(w.names)
	for _, name := range w.names {
		for _, value := range w.header[name] {
			if !isName(name) || !isValue(value) {
				_ = http.Header{name: {value}}.Write(&w.out) // memory takes everything
				continue
			}
			w.out.WriteString(name)
			w.out.WriteString(": ")
			w.out.WriteString(value)
			w.out.WriteString("\r\n")
		}
	}
}

// isValue reports whether the value of a field can be sent as it is.
func isValue(s string) bool {
	return printable(s) && (s == "" || s[0] > ' ' && s[len(s)-1] > ' ')
}

// skipRest reads what a handler has left of a body and reports whether that was all of it.
func skipRest(r io.Reader) bool {
	if b, ok := r.(*body); !ok || b.rest == 0 {
		return true
	}
	_, err := io.CopyN(io.Discard, r, restBytes)
	return errors.Is(err, io.EOF)
}
