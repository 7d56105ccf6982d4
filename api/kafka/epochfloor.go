package kafka

import (
	"context"
	"strconv"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/materializer"
)

// epochFloor is the highest epoch at which a member has left any group of the newer protocol. A
// client keeps its member id when it joins again, so it must never get an epoch that it had before:
// its fenced commits would be valid again. One stored number for all groups ensures that, although
// empty groups are forgotten. Safe for concurrent use.
type epochFloor struct {
	mu    sync.Mutex // held while the value is changed
	value atomic.Int32
}

const (
	propertyEpochFloor = "kafka_member_epoch"
	// epochWrap is where the floor begins again at 0, so that the epochs of groups do not overflow.
	epochWrap = 1 << 30
)

// nextFloor returns the floor after a member has left a group at an epoch.
func nextFloor(floor, epoch int32) int32 {
	switch {
	case epoch < epochWrap:
		return max(floor, epoch)
	case floor < epochWrap/2: // it has wrapped already, and the group is older than that
		return floor
	}
	return 0
}

// raiseEpochFloor must succeed before the row of a member is removed.
func (s *Server) raiseEpochFloor(ctx context.Context, term uint64, epoch int32) error {
	f := &s.epochFloor
	f.mu.Lock()
	defer f.mu.Unlock()
	next := nextFloor(f.value.Load(), epoch)
	if next == f.value.Load() {
		return nil
	}
	m, err := s.setProperty(propertyEpochFloor, strconv.Itoa(int(next)))
	if err == nil {
		err = s.writeFenced(ctx, term, []materializer.Mutation{m})
	}
	if err == nil {
		f.value.Store(next)
	}
	return err
}

// loadEpochFloor reads what the previous coordinator has stored.
func (s *Server) loadEpochFloor() error {
	f := &s.epochFloor
	f.mu.Lock()
	defer f.mu.Unlock()
	var stored int32
	err := s.scanProperty(propertyEpochFloor, "%d", &stored)
	if err == nil {
		f.value.Store(stored)
	}
	return err
}
