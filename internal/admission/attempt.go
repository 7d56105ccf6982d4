package admission

import (
	"context"
	"errors"
)

// ErrOutgrown is the cause of an error with which the work of an Attempt asks to start again.
var ErrOutgrown = errors.New("admission: the work needs more memory than it has")

// freeAttempt is the number of bytes that an Attempt has without a reservation.
const freeAttempt = 1 << 20

// Attempt is the memory of work whose size is unknown in advance, and that can start again. It grows only
// while memory is free. Otherwise the work ends, and waits while it holds nothing that others need, such as
// a connection to DuckDB.
//
// A nil Attempt has no limit. It is not safe for concurrent use.
type Attempt struct {
	budget   *MemoryBudget
	ctx      context.Context //nolint:containedctx // of the work
	reserved int64
	release  func() // nil without a reservation
	wanted   int64  // by a call of Fits that has failed
}

// Repeat calls work, and again with a larger reservation whenever it fails with ErrOutgrown after Fits has
// reported false. It must then have had no effect. The errors of a wait are those of Gate.Acquire.
func (b *MemoryBudget) Repeat(ctx context.Context, work func(*Attempt) error) error {
	if b == nil {
		return work(nil)
	}
	a := &Attempt{budget: b, ctx: ctx}
	defer a.Release()
	for {
		err := work(a)
		if a.wanted == 0 || !errors.Is(err, ErrOutgrown) {
			return err
		}
		a.Release()
		// The holders may be waiting for locks, or for the memory of this request's text.
		if a.release, err = b.Reserve(WithLocks(ctx), a.wanted); err != nil {
			return err
		}
		a.reserved, a.wanted = a.wanted, 0
	}
}

// Fits reports whether the work may use a total of some bytes.
func (a *Attempt) Fits(bytes int) bool {
	n := int64(bytes)
	if a == nil || n <= max(a.reserved, freeAttempt) || a.budget.laneFor(a.reserved) == a.budget.oversized {
		return true
	}
	release := a.budget.TryReserve(a.ctx, 2*n)
	if release == nil {
		a.wanted = 8 * n // so that it seldom starts again
		return false
	}
	a.Release()
	a.reserved, a.release = 2*n, release
	return true
}

// Release returns the memory. The work may continue.
func (a *Attempt) Release() {
	if a != nil && a.release != nil {
		a.release()
		a.reserved, a.release = 0, nil
	}
}
