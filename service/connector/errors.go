package connector

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// transient has the codes of the errors after which the same work can succeed.
var transient = []problem.Code{
	problem.Timeout, problem.Cancelled, problem.Overloaded, problem.RateLimited, problem.NotReady, problem.ShuttingDown, problem.Internal,
	problem.Serialization, problem.Deadlock, problem.LockNotAvailable, problem.VersionConflict, problem.DiskFull, problem.OutOfMemory,
}

// IsFinal reports whether an error stops its connector until that is altered. This holds for the errors
// of Kalam that depend on the data or the definitions. Those of a network or of another system are
// retried, unless a Kind converts them.
func IsFinal(err error) bool {
	p, ok := errors.AsType[*problem.Error](err)
	return ok && !slices.Contains(transient, p.Code)
}

// Stopf returns a final error.
func Stopf(format string, args ...any) *problem.Error {
	return problem.New(problem.WrongState, format, args...)
}

// hinted is an error of another system with its remedy.
type hinted struct {
	error
	hint string
}

func (h *hinted) Unwrap() error { return h.error }

// WithHint adds a remedy to an error that is retried.
func WithHint(err error, hint string) error { return &hinted{err, hint} }

// Describe returns the message and the remedy of an error.
func Describe(err error) (message, hint string) {
	if p := problem.As(err); p != nil {
		return p.Message, p.Hint
	}
	if h, ok := errors.AsType[*hinted](err); ok {
		hint = h.hint
	}
	return err.Error(), hint
}

// Explain adds a subject to an error, and gives a final one a remedy. It returns nil for nil.
func Explain(err error, subject, remedy string) error {
	if !IsFinal(err) {
		return err
	}
	p := problem.As(err)
	return problem.New(p.Code, "%s: %s", subject, p.Message).WithHint("%s", remedy)
}
