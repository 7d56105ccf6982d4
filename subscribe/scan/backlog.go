package scan

import (
	"context"

	"kalamlog.dev/kalam/log"
)

const (
	probeBytes     = 16 << 10 // of a read without a slot
	backlogRecords = 64       // in a read that more changes probably follow
)

// Backlog lets one subscriber read the log in the turns of Scanner.Slots while it is far behind. After a
// restart or under heavy writes, thousands would otherwise hold buffers and occupy the processors at once.
// The zero value is ready to use. It is not safe for concurrent use.
type Backlog struct {
	behind bool
	holder *Scanner // whose slot it has, or nil
}

// Begin precedes a read of up to limit bytes that does not wait, and returns how many may be read now. End
// must be called when the changes have been processed.
func (b *Backlog) Begin(ctx context.Context, s *Scanner, limit int) (bytes int, _ error) {
	switch {
	case s.Slots == nil || b.holder != nil:
	case !b.behind:
		return b.Probe(limit), nil
	case s.Slots.TryAcquire(1) || s.awaitSlot(ctx):
		b.holder = s
	default:
		return 0, context.Cause(ctx)
	}
	return limit, nil
}

// Probe returns how many of limit bytes may be read without a slot.
func (*Backlog) Probe(limit int) int { return min(limit, probeBytes) }

// Expect notes the number of changes that are waiting. Even a probe would read all of a large entry.
func (b *Backlog) Expect(changes int64) { b.behind = changes >= backlogRecords }

// Record notes the outcome of a read.
func (b *Backlog) Record(records []log.Record) {
	bytes := 0
	for i := 0; i < len(records) && i < backlogRecords; i++ {
		bytes += len(records[i].Data)
	}
	b.behind = len(records) >= backlogRecords || bytes >= probeBytes/2
}

// End releases the slot, if there is one.
func (b *Backlog) End() {
	if b.holder != nil {
		b.holder.Slots.Release(1)
		b.holder = nil
	}
}
