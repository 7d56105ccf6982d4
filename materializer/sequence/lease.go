package sequence

import (
	"context"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// leaseTime is how long a barrier confirms a leader, as in log.Log.RenewLease for the first group. Only
// the order of values relies on it.
const leaseTime = 100 * time.Millisecond

// lease says how recently this node has passed a barrier of a group.
type lease struct {
	began    atomic.Pointer[time.Time] // nil before the first
	renewing atomic.Bool
}

func (l *lease) isYoungerThan(d time.Duration) bool {
	began := l.began.Load()
	return began != nil && time.Since(*began) < d
}

func (s *Service) lease(g log.GroupID) *lease {
	found, ok := s.leases.Load(g)
	if !ok {
		found, _ = s.leases.LoadOrStore(g, new(lease))
	}
	l, _ := found.(*lease)
	return l
}

// hasLease reports whether renewLease has nothing to do.
func (s *Service) hasLease(g log.GroupID) bool {
	if g == 1 {
		return s.o.Log.HasLease()
	}
	return s.o.Peers == nil || s.lease(g).isYoungerThan(leaseTime/2)
}

// renewLease returns when this node knows of any leader that a group had leaseTime ago. Under load one
// caller renews the lease early, and the others do not wait.
func (s *Service) renewLease(ctx context.Context, g log.GroupID) error {
	if g == 1 {
		return s.o.Log.RenewLease(ctx)
	}
	if s.hasLease(g) {
		return nil
	}
	l, began := s.lease(g), clock.System{}.Now()
	if l.isYoungerThan(leaseTime) {
		if !l.renewing.CompareAndSwap(false, true) {
			return nil
		}
		defer l.renewing.Store(false)
	}
	_, err := s.o.Log.BarrierOf(ctx, log.GroupSet(0).With(g))
	if err == nil {
		l.began.Store(&began)
	}
	return err
}
