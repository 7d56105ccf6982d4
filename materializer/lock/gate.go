package lock

import (
	"context"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

// gate counts the writes that run without locks. Several tables may share a slot, and those with
// foreign keys also use the first.
type gate [1024]slot

type slot struct {
	writes  atomic.Int64
	guarded atomic.Pointer[time.Time] // until when, or nil
}

func (g *gate) slot(t log.TableID, related bool) *slot {
	if related {
		return &g[0]
	}
	return &g[1+uint64(t)%uint64(len(g)-1)]
}

// enter counts a write, unless the slot is guarded.
func (s *slot) enter() bool {
	s.writes.Add(1)
	if until := s.guarded.Load(); until != nil && time.Until(*until) > 0 {
		s.writes.Add(-1)
		return false
	}
	return true
}

// guard closes the slots of tables for guardLease, and waits a while for their writes in flight.
func (g *gate) guard(ctx context.Context, tables []log.TableID, related bool) {
	ctx, cancel := context.WithTimeout(ctx, guardTimeout*3/4)
	defer cancel()
	until := now().Add(guardLease)
	for _, t := range tables {
		for _, s := range []*slot{g.slot(t, false), g.slot(t, related)} {
			for s.guarded.Store(&until); s.writes.Load() > 0 && ctx.Err() == nil; {
				clock.Sleep(ctx, 100*time.Microsecond)
			}
		}
	}
}
