package request

import (
	"context"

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
