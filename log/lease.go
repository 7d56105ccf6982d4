package log

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/datadir"
)

// Writes are planned with the catalog, which is in the first group. A read barrier for each of them
// would be too slow, so one barrier counts for leaseTime from its start. In return, whoever makes
// plans invalid calls AwaitLeases before it acknowledges the change.

// leaseTime is how long a barrier counts.
const leaseTime = 100 * time.Millisecond

// leaseEpoch is the origin of the times of a lease, on the monotonic clock.
var leaseEpoch = clock.System{}.Now()

// lease says how recently this node has caught up with each group and its fences.
type lease [datadir.MaxGroups]groupLease

type groupLease struct {
	end      atomic.Int64 // nanoseconds since leaseEpoch
	renewing atomic.Bool
}

// extend makes the lease last at least until end.
func (s *groupLease) extend(end time.Duration) {
	for {
		if old := s.end.Load(); old >= int64(end) || s.end.CompareAndSwap(old, int64(end)) {
			return
		}
	}
}

func (s *groupLease) lasts(d time.Duration) bool {
	return time.Duration(s.end.Load())-time.Since(leaseEpoch) > d
}

// Lease is the lease on the part of the catalog that concerns some groups. The first group's covers the
// whole catalog. The zero Lease always holds. It is safe for concurrent use.
type Lease struct {
	log    *Log
	groups func() GroupSet
}

// LeaseOf returns the lease of some groups. Without groups, it covers only the changes that concern all of
// them, such as revocations, and any group can renew it.
func LeaseOf(l *Log, groups GroupSet) Lease {
	return Lease{log: l, groups: func() GroupSet { return groups }}
}

// toAsk returns the groups through which s is renewed. It is empty if any group will do.
func (s Lease) toAsk() GroupSet {
	groups := freshness{s.log}.toAsk(s.groups())
	if groups.Has(firstGroup) {
		return CatalogGroup
	}
	return groups
}

func (s Lease) lasts(d time.Duration) bool {
	if s.log == nil || !s.log.groups()[0].hasPeers() || s.log.lease[0].lasts(d) {
		return true
	}
	lasts := func(g GroupID) bool { return s.log.lease[g-firstGroup].lasts(d) }
	groups := s.toAsk()
	if groups == 0 {
		return slices.ContainsFunc(slices.Collect(s.log.Placement().Served().All()), lasts)
	}
	for g := range groups.All() {
		if !lasts(g) {
			return false
		}
	}
	return true
}

// HasLease reports whether RenewLease has nothing to do.
func (s Lease) HasLease() bool { return s.lasts(leaseTime / 2) }

// LeaseHolds reports whether what RenewLease ensures is true now, although a renewal may be due.
func (s Lease) LeaseHolds() bool { return s.lasts(0) }

// RenewLease returns when this node has applied the changes that s covers, if they were acknowledged
// more than leaseTime ago. Under load one caller renews the lease early, and the others do not wait.
// The error is that of CatchUp.Wait.
func (s Lease) RenewLease(ctx context.Context) error {
	if s.HasLease() {
		return nil
	}
	groups := s.toAsk()
	if s.LeaseHolds() {
		renewing := &s.log.lease[0].renewing
		for g := range groups.All() {
			renewing = &s.log.lease[g-firstGroup].renewing
		}
		if !renewing.CompareAndSwap(false, true) {
			return nil
		}
		defer renewing.Store(false)
	}
	return s.log.barrierInTime(ctx, groups)
}

// HasLease is Lease.HasLease for the first group.
func (l *Log) HasLease() bool { return LeaseOf(l, CatalogGroup).HasLease() }

// LeaseHolds is Lease.LeaseHolds for the first group.
func (l *Log) LeaseHolds() bool { return LeaseOf(l, CatalogGroup).LeaseHolds() }

// RenewLease is Lease.RenewLease for the first group.
func (l *Log) RenewLease(ctx context.Context) error { return LeaseOf(l, CatalogGroup).RenewLease(ctx) }

// AwaitLeases returns when the leases of all nodes cover the changes that this node has applied and
// fenced, or when ctx ends.
func (l *Log) AwaitLeases(ctx context.Context) {
	if !l.groups()[0].hasPeers() {
		return
	}
	select {
	case <-ctx.Done():
	case <-time.After(leaseTime + leaseTime/50): // clocks differ slightly in speed
	}
}
