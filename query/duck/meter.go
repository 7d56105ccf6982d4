package duck

import (
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// meter counts the processor time that other threads use for a Snapshot. A nil meter counts nothing.
type meter struct {
	cost    *time.Duration
	began   int64         // microseconds
	workers time.Duration // account.workerTime at that time
}

// ChargeTo adds to cost the processor time that queries use from now until Close, except on the calling
// goroutine. DuckDB's threads serve all queries, so their part is an estimate.
func (s *Snapshot) ChargeTo(cost *time.Duration) {
	s.meter = &meter{cost, clock.Micros(clock.System{}), s.Conn.db.account.workerTime()}
}

func (m *meter) add(cost time.Duration) {
	if m != nil {
		*m.cost += max(0, cost)
	}
}

// settle charges the snapshot's share of the time of DuckDB's threads.
func (s *Snapshot) settle() {
	m := s.meter
	if m == nil {
		return
	}
	now := clock.Micros(clock.System{})
	m.add(time.Duration(float64(s.Conn.db.account.workerTime()-m.workers) * s.workerShare(m.began, now)))
	if s.abandoned != nil { // its thread has not reported
		m.add(time.Duration(now-m.began) * time.Microsecond)
	}
}

// workerShare divides DuckDB's threads among the running queries in proportion to their ages: a long query
// occupies the threads, while a short one beside it runs mostly on the thread that has called it.
func (c *Conn) workerShare(began, now int64) float64 {
	own, others := max(1, now-began), int64(0)
	c.db.mu.Lock()
	defer c.db.mu.Unlock()
	for other := range c.db.mu.readers {
		if entered := other.entered.Load(); entered != 0 && other != c && other.db == c.db {
			others += max(0, now-entered)
		}
	}
	return float64(own) / float64(own+others)
}
