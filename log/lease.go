package log

import (
	"context"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// Writes are planned with the catalog, which is in the first group. A read barrier for each of them
// would be too slow, so one barrier counts for leaseTime from its start. In return, whoever makes
// plans invalid calls AwaitLeases before it acknowledges the change.

// leaseTime is how long a barrier of the first group counts.
const leaseTime = 100 * time.Millisecond

// leaseEpoch is the origin of the times of a lease, on the monotonic clock.
var leaseEpoch = clock.System{}.Now()

// lease says how recently this node has caught up with the first group.
type lease struct {
	end      atomic.Int64 // nanoseconds since leaseEpoch
	renewing atomic.Bool
}

// extend makes the lease last at least until end.
func (s *lease) extend(end time.Duration) {
	for {
		if old := s.end.Load(); old >= int64(end) || s.end.CompareAndSwap(old, int64(end)) {
			return
		}
	}
}

// HasLease reports whether RenewLease has nothing to do.
func (l *Log) HasLease() bool {
	return !l.groups()[0].hasPeers() || time.Duration(l.lease.end.Load())-time.Since(leaseEpoch) > leaseTime/2
}

// LeaseHolds reports whether what RenewLease ensures is true now, although a renewal may be due.
func (l *Log) LeaseHolds() bool {
	return !l.groups()[0].hasPeers() || time.Duration(l.lease.end.Load()) > time.Since(leaseEpoch)
}

// RenewLease returns when this node has applied every entry of the first group that was committed
// more than leaseTime ago. Under load one caller renews the lease early, and the others do not wait.
// The error is that of CatchUp.Wait.
func (l *Log) RenewLease(ctx context.Context) error {
	if l.HasLease() {
		return nil
	}
	if l.LeaseHolds() {
		if !l.lease.renewing.CompareAndSwap(false, true) {
			return nil
		}
		defer l.lease.renewing.Store(false)
	}
	return l.barrierInTime(ctx, CatalogGroup)
}

// AwaitLeases returns when RenewLease covers, on every node, what this node has applied of the first
// group, or when ctx ends.
func (l *Log) AwaitLeases(ctx context.Context) {
	if !l.groups()[0].hasPeers() {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(leaseTime + leaseTime/50): // clocks differ slightly in speed
	}
}
