package call

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/duck"
)

// AsProblem makes a *problem.Error of what a statement failed with, unless it is the sink's.
func AsProblem(ctx context.Context, err error) error {
	switch {
	case problem.As(err) != nil:
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return problem.New(problem.Timeout, "the statement took longer than allowed").Because(err)
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		return problem.New(problem.Cancelled, "the statement was cancelled").Because(err)
	case errors.Is(err, duck.ErrClosed):
		return problem.New(problem.ShuttingDown, "the server is shutting down").Because(err)
	}
	return err
}
