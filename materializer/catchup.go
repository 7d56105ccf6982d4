package materializer

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
)

// barrier is what CatchUp needs of the log.
type barrier interface {
	Progress
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
}

// catchUpTimeout bounds CatchUp, whose callers already have an answer.
const catchUpTimeout = 2 * time.Second

// CatchUp handles err, which says that a name was not found or that a right is missing. On a node
// that is behind, the name may already have been defined, or the right granted, through another
// node. CatchUp waits until all definitions that were acknowledged so far are applied here, and
// reports whether the catalog is newer than before, its version when the failed attempt began.
func (m *Materializer) CatchUp(ctx context.Context, l barrier, before uint64, err error) bool {
	if !MayBeBehind(err) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if _, err := l.BarrierOf(ctx, log.CatalogGroup); err != nil {
		return false
	}
	_, _ = l.BarrierOf(ctx, m.OutdatedGroups()) // the name may be in a group that does answer
	_ = m.migrations.AwaitWhole(ctx, l)         // a replaced table has no name between the halves of a migration
	return m.Catalog().Version() != before
}

// MayBeBehind reports whether CatchUp handles err.
func MayBeBehind(err error) bool {
	return problem.Is(err, problem.UnknownNamespace) || problem.Is(err, problem.UnknownTable) || problem.Is(err, problem.UnknownColumn) ||
		problem.Is(err, problem.UnknownFunction) || problem.Is(err, problem.UnknownType) || errors.Is(err, authorize.ErrDenied)
}
