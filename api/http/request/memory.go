package request

import (
	"bytes"
	"context"
	"io"
	"net/http"

	"kalamlog.dev/kalam/internal/admission"
)

type bufferedKey struct{}

// WithBuffered returns the context for a request whose body is part of a message in memory. That message
// has an admission.Input, for which a second one could wait forever.
func WithBuffered(ctx context.Context) context.Context {
	return context.WithValue(ctx, bufferedKey{}, true)
}

// IsBuffered reports whether ctx comes from WithBuffered.
func IsBuffered(ctx context.Context) bool { return ctx.Value(bufferedKey{}) != nil }

// NewInput returns the memory for the body of a request, which must be closed. It is nil if IsBuffered.
func (s *Reader) NewInput(ctx context.Context) *admission.Input {
	if IsBuffered(ctx) {
		return nil
	}
	return s.Memory.NewInput(ctx, admission.MemoryPatience)
}

// Reserve is like admission.MemoryBudget.Reserve, but soon fails with problem.Overloaded.
func (s *Reader) Reserve(ctx context.Context, bytes int64) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, admission.MemoryPatience)
	defer cancel()
	return s.Memory.Reserve(ctx, bytes)
}

const (
	largestUnspooled = 512 << 10 // length up to which a body goes to memory as it arrives
	spoolBlock       = 60 << 10
	mostSpooled      = 64 << 20 // bytes of a body, so that one that is too large is still refused soon
)

// Receive returns a reader of the same bytes as body, which is that of r. It first copies a long body to
// disk, so that a request that needs all of it holds no memory while its client is slow. If the disk has no
// room, the rest is read later. done must be called.
func (s *Reader) Receive(r *http.Request, body io.Reader) (_ io.Reader, done func()) {
	if r.ContentLength >= 0 && r.ContentLength <= largestUnspooled || IsBuffered(r.Context()) {
		return body, func() {}
	}
	file, buf := s.Disk.NewFile(), new(bytes.Buffer)
	for total := int64(0); ; buf.Reset() {
		n, err := io.CopyN(buf, body, spoolBlock) // a short body of unknown length does not reach the disk
		total += n
		if err != nil {
			body = failingReader{err}
		}
		if err != nil || total > mostSpooled || file.Append(buf.Bytes()) != nil {
			return io.MultiReader(file.Reader(), buf, body), file.Close
		}
	}
}

// failingReader repeats the end of a body.
type failingReader struct{ err error }

func (r failingReader) Read([]byte) (int, error) { return 0, r.err }
