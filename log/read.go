package log

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/segment"
)

// Start returns the first offset of p that is kept: the end if none is. It is the same on every
// node that has applied the same.
func (l *Log) Start(p Partition) Offset {
	part, err := l.groups().partition(p)
	if err != nil {
		failUnlessElsewhere(l, err)
		return 0
	}
	return part.Start().Offset
}

// End returns the offset behind the last readable change of p: 0 for a partition never written, or
// not served here.
func (l *Log) End(p Partition) Offset {
	part, err := l.groups().partition(p)
	if err != nil {
		failUnlessElsewhere(l, err)
		return 0
	}
	return part.End()
}

// failUnlessElsewhere stops the log, unless err only says that a group is not served.
func failUnlessElsewhere(l *Log, err error) {
	if _, elsewhere := GroupsElsewhere(err); !elsewhere {
		l.failure.Fail(err)
	}
}

// Read returns records of p from offset from on, up to about maxBytes but at least one, in order
// and without waiting; none if from is the end. Offsets below Start give *problem.Error Trimmed,
// beyond End OutOfRange. Data is freshly allocated.
func (l *Log) Read(p Partition, from Offset, maxBytes int) ([]Record, error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return nil, err
	}
	return part.Read(from, maxBytes)
}

// Scan starts a Scan of p from offset from up to, but not including, end.
func (l *Log) Scan(p Partition, from, end Offset) (*Scan, error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return nil, err
	}
	return part.Scan(from, end), nil
}

// WaitEnd returns when End(p) > end. Its error is ctx's, or tells that the table or the log has
// ended.
func (l *Log) WaitEnd(ctx context.Context, p Partition, end Offset) error {
	part, err := l.groups().partition(p)
	if err != nil {
		return err
	}
	return part.WaitEnd(ctx, end)
}

// AfterEnd arranges a call of f when End(p) > end. Unlike WaitEnd it needs no goroutine, so one
// reader can wait for many partitions. f may also be called early, or twice, or when the table or
// the log has ended. It runs on the goroutine that applies entries and must neither block nor call
// the Log. After stop has returned, f is not called.
func (l *Log) AfterEnd(p Partition, end Offset, f func()) (stop func(), err error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return nil, err
	}
	return part.AfterEnd(end, f), nil
}

// OffsetAtTime returns the first kept change of p with a timestamp of at least micros, and that
// timestamp; End and 0 if there is none.
func (l *Log) OffsetAtTime(p Partition, micros int64) (Offset, int64, error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return 0, 0, err
	}
	return part.OffsetAtTime(part.End(), micros, l.groups().of(p).replica.Checkpoint().Resets)
}

// OffsetBehind returns the first kept offset of p whose change an entry behind index has made, its
// end if there is none.
func (l *Log) OffsetBehind(p Partition, index Index) (Offset, error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return 0, err
	}
	return part.OffsetBehind(index)
}

// Segments lists the segments of p that hold kept changes, in order.
func (l *Log) Segments(p Partition) ([]SegmentInfo, error) {
	part, err := l.groups().partition(p)
	if err != nil {
		return nil, err
	}
	return part.Segments()
}

// Check reads all kept changes of a partition and compares their checksums. It may run beside
// writes and retention.
func (l *Log) Check(ctx context.Context, id Partition) error {
	p, err := l.groups().partition(id)
	if err != nil {
		return err
	}
	return p.Check(ctx)
}

// Digest summarizes the changes of a partition from an offset up to, but not including, end. Its
// errors are those of Read. It may run beside writes, retention and compaction.
func (l *Log) Digest(ctx context.Context, id Partition, from, end Offset) (Digest, error) {
	p, err := l.groups().partition(id)
	if err != nil {
		return Digest{}, err
	}
	return p.Digest(ctx, from, end)
}

// Tail starts a Tail of the partitions 0 to partitions-1 of a table, which lie in one group, behind
// from, whose Seen is honoured. A position beyond Log.Position gives *problem.Error
// PositionInvalid: Wait for it first. One that retention has passed, or that is Lost, gives
// Trimmed.
func (l *Log) Tail(id TableID, partitions int, from Position) (*Tail, error) {
	g, err := l.groups().ofTable(id, partitions)
	if err != nil {
		return nil, err
	}
	if err := l.Lost(from); err != nil {
		return nil, err
	}
	if g.part().Index < from.Part(g.id).Index {
		return nil, problem.New(problem.PositionInvalid, "the position %s is not reached here; the node is at %s", from, l.Position())
	}
	return g.store.Tail(g.id, id, partitions, from)
}

// EndsAt returns where the partitions 0 to partitions-1 of a table ended at a position. It fails as
// Tail does: with a *problem.Error Trimmed if the log behind the position is no longer kept whole,
// with PositionInvalid if it is not reached here.
func (l *Log) EndsAt(id TableID, partitions int, at Position) ([]Offset, error) {
	t, err := l.Tail(id, partitions, at)
	if err != nil {
		return nil, err
	}
	return segment.FirstOffsets(t)
}

// Earliest returns the first position behind which a table's changes, of its partitions 0 to
// partitions-1, are all kept. Retention may move on at any time: then a Tail from there says
// Trimmed.
func (l *Log) Earliest(id TableID, partitions int) (Position, error) {
	g, err := l.groups().ofTable(id, partitions)
	if err != nil {
		return Position{}, err
	}
	last := Index(0)
	for n := range partitions {
		p, err := g.store.Partition(Partition{Table: id, ID: PartitionID(n)})
		if err != nil {
			return Position{}, err
		}
		last = max(last, p.Start().Index)
	}
	return g.positionAt(last), nil
}

// PositionAtTime returns the last position before a table's first change with a timestamp of at
// least micros (microseconds UTC): the present one if there is none. If changes from that time may
// have been removed, the position is one from which a Tail says Trimmed.
func (l *Log) PositionAtTime(id TableID, partitions int, micros int64) (Position, error) {
	g, err := l.groups().ofTable(id, partitions)
	if err != nil {
		return Position{}, err
	}
	next := g.store.Applied() + 1 // before the ends: whatever comes later is behind it
	for n := range partitions {
		p, err := g.store.Partition(Partition{Table: id, ID: PartitionID(n)})
		if err != nil {
			return Position{}, err
		}
		found, err := p.IndexAtTime(micros, g.replica.Checkpoint().Resets)
		if err != nil {
			return Position{}, err
		}
		if found > 0 {
			next = min(next, found)
		}
	}
	return g.positionAt(next - 1), nil
}

// Written returns how many changes were written since the start. They are readable.
func (l *Log) Written() (n uint64) {
	for _, g := range l.groups() {
		n += g.store.Written()
	}
	return n
}

// WrittenTo returns how many changes were written to a user's table since the start.
func (l *Log) WrittenTo(t TableID) uint64 {
	return l.groups().of(Partition{Table: t}).store.WrittenTo(t)
}

// Tables lists the tables that have segments, dropped ones excluded, ascending. With the catalog
// beside it one finds what a drop left behind whose marker was lost with the power.
func (l *Log) Tables() ([]TableID, error) {
	var tables []TableID
	for _, g := range l.groups().in(l.placement.Served()) {
		some, err := g.replica.Cleaner.Tables()
		if err != nil {
			return nil, err
		}
		tables = append(tables, some...)
	}
	slices.Sort(tables)
	return slices.Compact(tables), nil
}
