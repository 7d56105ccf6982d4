package coordinator

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/materializer/mutation"
)

// epochFloor is the highest epoch at which a member has left any consumer protocol group. A client
// keeps its member ID when it rejoins, so it must never get an epoch that it had before, or its
// fenced commits would become valid again. One stored number for all groups guarantees this even
// though empty groups are removed. It is safe for concurrent use.
type epochFloor struct {
	mu    sync.Mutex // held while the value is changed
	value atomic.Int32
}

const (
	propertyEpochFloor = "kafka_member_epoch"
	// epochWrap is the epoch at which the floor wraps to 0, so that group epochs do not overflow.
	epochWrap = 1 << 30
)

// nextFloor returns the floor after a member has left a group at an epoch.
func nextFloor(floor, epoch int32) int32 {
	switch {
	case epoch < epochWrap:
		return max(floor, epoch)
	case floor < epochWrap/2: // the floor has already wrapped, and the group predates that
		return floor
	}
	return 0
}

// raiseEpochFloor must succeed before the row of a member is removed.
func (c *Coordinator) raiseEpochFloor(ctx context.Context, term uint64, epoch int32) error {
	f := &c.epochFloor
	f.mu.Lock()
	defer f.mu.Unlock()
	next := nextFloor(f.value.Load(), epoch)
	if next == f.value.Load() {
		return nil
	}
	m, err := c.tables.setProperty(propertyEpochFloor, strconv.Itoa(int(next)))
	if err == nil {
		err = c.writeFenced(ctx, term, []mutation.Mutation{m})
	}
	if err == nil {
		f.value.Store(next)
	}
	return err
}

// loadEpochFloor reads the floor that the previous coordinator stored.
func (c *Coordinator) loadEpochFloor() error {
	f := &c.epochFloor
	f.mu.Lock()
	defer f.mu.Unlock()
	var stored int32
	err := c.tables.scanProperty(propertyEpochFloor, "%d", &stored)
	if err == nil {
		f.value.Store(stored)
	}
	return err
}
