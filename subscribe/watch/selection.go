package watch

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/read/readset"
)

// Selection reads those changes of a table that affect a read. The others cost it nothing. It is not safe
// for concurrent use.
type Selection struct {
	watched
	hub    *Hub
	wakeup chan struct{}
	at     log.Index // it has returned the changes up to here
}

// selected holds the changes that a Selection has yet to return.
type selected struct {
	records []log.Record
	bytes   int
}

const (
	maxSelected      = 128 << 10 // bytes of those, beyond which reading the log costs little more
	selectedOverhead = 64
)

// ErrLost means that a Selection lacks changes after its position. They have to be read from the log.
var ErrLost = errors.New("watch: the selection has ended")

// Select starts to collect the changes after a position, which the log must have reached. The Selection must
// be closed.
func (h *Hub) Select(ctx context.Context, r *readset.Read, from log.Position) (*Selection, error) {
	f, err := h.acquire(r.Table)
	if err != nil {
		return nil, err
	}
	s := &Selection{hub: h, wakeup: make(chan struct{}, 1), at: from.Part(f.group).Index}
	t := &target{current: &validity{reads: []*readset.Read{r}, after: s.at}, wake: s.wake, selected: new(selected)}
	s.watched = watched{f, t, f.add(ctx, t, nil)}
	return s, nil
}

func (s *Selection) wake() {
	select {
	case s.wakeup <- struct{}{}:
	default:
	}
}

// keep adds a change, whose data the caller has copied. It reports false if there is no room.
func (s *selected) keep(r log.Record) bool {
	if n := len(s.records); n == 0 || s.records[n-1].Partition != r.Partition || s.records[n-1].Offset != r.Offset {
		s.records, s.bytes = append(s.records, r), s.bytes+len(r.Data)+selectedOverhead
	}
	return s.bytes <= maxSelected
}

// Position returns how far s has read.
func (s *Selection) Position() log.Position {
	return log.PositionOf(log.Part{Group: s.group, Index: s.at})
}

// Poll returns the next changes, which belong to whole entries. If there are none, the position advances to the
// end of the log.
func (s *Selection) Poll(ctx context.Context) ([]log.Record, error) {
	end := s.log.Position().Part(s.group).Index
	for {
		records, wait, err := s.take(end)
		if wait == nil {
			return records, err
		}
		if !await(ctx, wait) {
			return nil, context.Cause(ctx)
		}
	}
}

// take returns the collected changes once the follower has read those up to end. Otherwise wait is closed
// when it has advanced.
func (s *Selection) take(end log.Index) (records []log.Record, wait <-chan struct{}, _ error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.target
	records = t.selected.records
	switch {
	case t.whole != 0 || s.failed:
		end = s.read
		if t.whole != 0 {
			end = t.whole - 1
		}
		if records = slices.DeleteFunc(records, func(r log.Record) bool { return r.Index > end }); end <= s.at {
			*t.selected = selected{}
			return nil, nil, ErrLost
		}
	case len(records) == 0 && !s.hasReadLocked(s.validity, end):
		return nil, s.advanced, nil
	case s.hasReadLocked(s.validity, end):
		end = max(end, s.read)
	default:
		end = s.read
	}
	s.at, s.validity.hit, *t.selected = max(s.at, end), t.whole, selected{}
	return records, nil, nil
}

// Wait returns when Poll may have changes, or when ctx ends.
func (s *Selection) Wait(ctx context.Context) { await(ctx, s.wakeup) }

// Close must be called once.
func (s *Selection) Close() {
	s.remove(s.target)
	s.hub.release(s.follower)
}
