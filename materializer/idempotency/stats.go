package idempotency

import "time"

// Stats says which idempotency keys are remembered, and which were forgotten since the
// state began. Times are those of entries, in microseconds.
type Stats struct {
	Keys   uint64
	Oldest int64 // time of the oldest reply held, 0 if there is none

	// time of the newest reply that was dropped, 0 if none was: every key used after it is
	// remembered until it is too old
	Dropped int64

	DroppedByAge   uint64 // replies
	DroppedByCount uint64 // replies that were young enough
}

// With returns the statistics of two groups together. A key may be in either group, so what one of
// them has forgotten counts for both.
func (r Stats) With(other Stats) Stats {
	oldest := min(r.Oldest, other.Oldest)
	if oldest == 0 { // one of them is empty
		oldest = max(r.Oldest, other.Oldest)
	}
	return Stats{
		Keys: r.Keys + other.Keys, Oldest: oldest, Dropped: max(r.Dropped, other.Dropped),
		DroppedByAge: r.DroppedByAge + other.DroppedByAge, DroppedByCount: r.DroppedByCount + other.DroppedByCount,
	}
}

// Since returns the time from which on every key is still remembered at time now, with the given
// age limit. A key that was first used before may be forgotten: a write that repeats it may be
// applied again.
func (r Stats) Since(now int64, age time.Duration) int64 {
	return max(now-age.Microseconds(), r.Dropped+1)
}
