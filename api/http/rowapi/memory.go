package rowapi

import (
	"context"
	"io"
	"net/http"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/http/request"
	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/service/ingest"
)

// uploadBody returns the body of a request with rows. An atomic upload holds all of them, so it starts when
// they have arrived.
func (s *Handler) uploadBody(c echo.Context, atomic bool) (io.Reader, func(), error) {
	body, done, err := s.Reader.Body(c, s.Reader.BodyLimit(c.Request().Context(), s.MaxBody))
	if err != nil || !atomic {
		return body, done, err
	}
	body, discard := s.Reader.Receive(c.Request(), body)
	return body, func() {
		discard()
		done()
	}, nil
}

// uploadMemory returns the Input that counts the rows of a request as they arrive. If they have all
// arrived already, it reserves their memory at once instead.
func (s *Handler) uploadMemory(r *http.Request, atomic bool) (in *admission.Input, release func(), err error) {
	if !request.IsBuffered(r.Context()) {
		in = s.Reader.NewInput(r.Context())
		return in, in.Close, nil
	}
	release, err = s.Reader.Reserve(r.Context(), ingest.MemoryFor(int(r.ContentLength), atomic))
	return nil, release, err
}

// bufferCounter counts the buffer of a reader of rows, which grows to the size of the longest row.
type bufferCounter struct {
	body    io.Reader
	ctx     context.Context //nolint:containedctx // of the request
	memory  *admission.Input
	counted int
}

// Read implements io.Reader. A buffer that has just doubled is half empty.
func (b *bufferCounter) Read(p []byte) (int, error) {
	if len(p) > max(b.counted, 2*response.BufferBytes) {
		if err := b.memory.Add(b.ctx, 2*int64(len(p)-b.counted)); err != nil {
			return 0, err
		}
		b.counted = len(p)
	}
	return b.body.Read(p)
}
