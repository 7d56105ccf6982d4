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
	now := time.Since(leaseEpoch)
	if time.Duration(l.lease.end.Load()) > now {
		if !l.lease.renewing.CompareAndSwap(false, true) {
			return nil
		}
		defer l.lease.renewing.Store(false)
	}
	if err := l.barrierInTime(ctx, CatalogGroup); err != nil {
		return err
	}
	for end := int64(now + leaseTime); ; {
		if old := l.lease.end.Load(); old >= end || l.lease.end.CompareAndSwap(old, end) {
			return nil
		}
	}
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
