package freshness

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

type requiredKey struct{}

// Require returns the context of a read that has waited for a position in the source of a subscription.
func Require(ctx context.Context) context.Context {
	return context.WithValue(ctx, requiredKey{}, true)
}

// Check is Err for a read. If ctx is from Require, it also refuses the tables that their subscription has
// left behind, because its position does not hold for them.
func (r Report) Check(ctx context.Context) error {
	for _, f := range r {
		if ctx.Value(requiredKey{}) == nil || f.inPolicy || f.outdated != catalog.Copying && f.outdated != catalog.Faulted {
			continue
		}
		condition := "has stopped following its source"
		if f.outdated == catalog.Copying {
			condition = "is being copied from its source"
		}
		return problem.New(problem.WrongState, "%s %s, and may lack the writes before the WAL position", f.subject(), condition).
			WithHint("try again later, read from the source, or read without a position; administrators find details in system.connectors")
	}
	return r.Err()
}
