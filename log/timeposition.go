package log

// Earliest returns the first position behind which a table's changes, of its partitions 0 to
// partitions-1, are all kept. Retention may move on at any time: then a Tail from there says
// Trimmed.
func (l *Log) Earliest(id TableID, partitions int) (Position, error) {
	g, err := l.groupOfAll(id, partitions)
	if err != nil {
		return Position{}, err
	}
	last := Index(0)
	for n := range partitions {
		p, err := g.store.partition(Partition{Table: id, ID: PartitionID(n)})
		if err != nil {
			return Position{}, err
		}
		last = max(last, p.start.Load().Index)
	}
	return g.positionAt(last), nil
}

// PositionAtTime returns the last position before a table's first change with a timestamp of at
// least micros (microseconds UTC): the present one if there is none. If changes from that time may
// have been removed, the position is one from which a Tail says Trimmed.
func (l *Log) PositionAtTime(id TableID, partitions int, micros int64) (Position, error) {
	g, err := l.groupOfAll(id, partitions)
	if err != nil {
		return Position{}, err
	}
	next := Index(g.store.applied.Load()) + 1 // before the ends: whatever comes later is behind it
	for n := range partitions {
		p, err := g.store.partition(Partition{Table: id, ID: PartitionID(n)})
		if err != nil {
			return Position{}, err
		}
		found, err := p.indexAtTime(micros, g.replica.latest.Load().Resets)
		if err != nil {
			return Position{}, p.readError(err)
		}
		if found > 0 {
			next = min(next, found)
		}
	}
	return g.positionAt(next - 1), nil
}

// indexAtTime returns the index of the first change with a timestamp of at least micros, 0 if there
// is none. If that may have been removed, it is the index of the last change that was.
func (p *partition) indexAtTime(micros int64, resets TimeResets) (Index, error) {
	end := Offset(p.end.Load())
	var found Index
	offset, _, err := p.first(end, func(i Index, timestamp int64) bool {
		if timestamp = resets.corrected(i, timestamp); timestamp >= micros {
			found = i // the last one that is asked about is the first one there is
		}
		return timestamp < micros
	})
	if err != nil {
		return 0, err
	}
	if start := p.start.Load(); start.Index > 0 && offset <= start.Offset {
		return start.Index, nil
	}
	if offset >= end {
		return 0, nil
	}
	return found, nil
}

// OffsetBehind returns the first kept offset of p whose change an entry behind index has made, its
// end if there is none.
func (l *Log) OffsetBehind(p Partition, index Index) (Offset, error) {
	part, err := l.partition(p)
	if err != nil {
		return 0, err
	}
	offset, _, err := part.first(Offset(part.end.Load()), func(i Index, _ int64) bool { return i <= index })
	if err != nil {
		return 0, part.readError(err)
	}
	return offset, nil
}
