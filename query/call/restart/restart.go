// Package restart decides whether a statement or a transaction starts again, and how often.
package restart

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// ErrCatalogChanged reports that the catalog has changed since a statement was prepared. The
// statement has had no effect, or has undone it.
var ErrCatalogChanged = errors.New("the catalog has changed")

// Reason is the cause of a restart. Its value is the label in the metric.
type Reason string

// The values of Reason.
const (
	// None ends the loop.
	None Reason = ""
	// Catalog follows ErrCatalogChanged.
	Catalog Reason = "catalog"
	// Lag means that a name or a privilege was missing, and that this node has a newer catalog now.
	Lag Reason = "lag"
	// Conflict follows a serialization failure or a deadlock that has ended the transaction.
	Conflict Reason = "conflict"
	// Rows means that rows have changed after they were read. The statement now holds their locks.
	Rows Reason = "rows"
	// Method means that the work needs another method, such as a transaction or the disk.
	Method Reason = "method"
)

// IfCatalogChanged returns Catalog if err is derived from ErrCatalogChanged, and otherwise None.
func IfCatalogChanged(err error) Reason {
	if errors.Is(err, ErrCatalogChanged) {
		return Catalog
	}
	return None
}

const (
	maxAttempts    = 100
	maxLagAttempts = 20 // each has waited for the leader
	// eagerAttempts is the number of restarts for Catalog that are not delayed.
	eagerAttempts = 20
	maxDelay      = 50 * time.Millisecond
	// patience bounds the time in which conflicts cause restarts.
	patience = 30 * time.Second
)

var errUnsteady = problem.New(problem.Overloaded, "the catalog changes too fast").WithHint("try again")

// Loop repeats work. It is safe for concurrent use. A nil *Loop uses the system's clock and counts nothing.
type Loop struct {
	Clock clock.Clock
	// Count is called before each restart.
	Count func(Reason)
}

// Run calls attempt until that returns None, a limit is reached or ctx ends. It returns the last error,
// but never one whose reason is Catalog, so that nested loops do not multiply their attempts.
func (l *Loop) Run(ctx context.Context, attempt func() (Reason, error)) error {
	var first time.Time // of a restart
	for n := 1; ; n++ {
		reason, err := attempt()
		if reason == None {
			return err
		}
		if n == 1 {
			first = l.now()
		}
		switch {
		case l.allows(reason, n, first) && pause(ctx, reason, n):
			l.Note(reason)
		case reason != Catalog:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		default:
			return errUnsteady
		}
	}
}

// Replan calls attempt again for as long as it fails with ErrCatalogChanged.
func (l *Loop) Replan(ctx context.Context, attempt func() error) error {
	return l.Run(ctx, func() (Reason, error) {
		err := attempt()
		return IfCatalogChanged(err), err
	})
}

// Note counts a restart. Run calls it, and so does a caller that changes its method once.
func (l *Loop) Note(reason Reason) {
	if l != nil {
		l.Count(reason)
	}
}

// allows reports whether another attempt may follow the nth.
func (l *Loop) allows(reason Reason, n int, first time.Time) bool {
	if reason == Lag {
		return n < maxLagAttempts
	}
	return n < maxAttempts && (reason != Conflict || l.now().Sub(first) < patience)
}

// pause lets competing work finish, and reports whether ctx is still alive.
func pause(ctx context.Context, reason Reason, n int) bool {
	if reason == Conflict || reason == Catalog && n > eagerAttempts {
		return clock.Sleep(ctx, rand.N(min(time.Duration(n)*time.Millisecond, maxDelay)))
	}
	return ctx.Err() == nil
}

func (l *Loop) now() time.Time {
	if l == nil {
		return clock.System{}.Now()
	}
	return l.Clock.Now()
}
