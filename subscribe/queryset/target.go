package queryset

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/view/align"
)

// offerTime is how long writers wait for a set that could take a target. Its subscriber may not be reading.
const offerTime = 10 * retargetInterval

// seekTarget makes the end of the log the new target. No member can be past it. While a member has no
// whole result, or its view lags behind another member, the set has no target.
func (s *Set) seekTarget() {
	s.target, s.tables = nil, s.tables[:0]
	for _, m := range s.members {
		if m.joined {
			s.tables = m.sub.AppendTables(s.tables)
		}
	}
	reader := s.options.Align(s.tables)
	reader.Succeed(s.reader)
	s.reader = reader
	var err error
	s.options.AtEnd(func(end log.Position) {
		if err = reader.Check(context.Background(), end); err == nil { // it does not wait at a position of the log
			s.retarget(end)
		}
	})
	if s.target != nil {
		s.endOffer()
	} else if err != nil {
		s.requestOffer(reader)
	}
}

func (s *Set) retarget(end log.Position) {
	for _, m := range s.members {
		if !m.joined {
			continue
		}
		var ok bool
		if m.goal, ok = m.sub.WholeAt(end); !ok {
			return
		}
	}
	s.target, s.outrun = &end, false
	for _, m := range s.members {
		if m.joined {
			m.aimAt(m.goal)
		}
	}
}

// requestOffer lets the views catch up in the background, because heartbeats interrupt Next.
func (s *Set) requestOffer(reader *align.Reader) {
	if s.offering.Swap(true) {
		return
	}
	ctx, cancel := context.WithCancel(identity.NewContext(context.Background(), s.caller))
	s.endOffer = cancel
	s.running.Go(func() {
		defer s.offering.Store(false)
		defer cancel()
		_ = reader.Offer(ctx, offerTime) // the set tries again, and a member reports a view that has stopped
	})
}
