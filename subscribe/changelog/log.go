// Package changelog reads the changes of one table, and converts between its positions, offsets and
// times. A purge and local_retention move changes to data files, so the archive stands in for the log
// where the log no longer has a position.
package changelog

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Log extends the log with operations on whole tables. It is safe for concurrent use.
type Log struct {
	*log.Log
	Archive *archive.Archive // nil: only the log is read
}

// TableGroup returns the Raft group of a table.
func (l *Log) TableGroup(id log.TableID) log.GroupID { return l.GroupOf(log.Partition{Table: id}) }

// TablePart returns the part of p for the Raft group of a table.
func (l *Log) TablePart(id log.TableID, p log.Position) log.Position {
	return log.PositionOf(p.Part(l.TableGroup(id)))
}

// CountAfter returns the number of changes of a table beyond the given ends of its partitions.
func (l *Log) CountAfter(id log.TableID, ends []log.Offset) (n int64) {
	for i, end := range ends {
		n += max(0, int64(l.End(log.Partition{Table: id, ID: log.PartitionID(i)})-end))
	}
	return n
}

// Backlog returns the number of changes of t after a position, or 0 if the log does not have them.
func (l *Log) Backlog(t *catalog.Table, from log.Position) int64 {
	ends, err := l.EndsAt(t.ID, t.Partitions, from)
	if err != nil {
		return 0
	}
	return l.CountAfter(t.ID, ends)
}

// SkipOtherTables returns the current position if t has no changes after p, and otherwise p. A reader
// that is waiting for changes does not see the entries of other tables. Zero stays zero.
func (l *Log) SkipOtherTables(t *catalog.Table, p log.Position) log.Position {
	present := l.TablePart(t.ID, l.Position())
	if p.IsZero() || p.Covers(present) {
		return p
	}
	if ends, err := l.EndsAt(t.ID, t.Partitions, p); err != nil || l.CountAfter(t.ID, ends) > 0 {
		return p
	}
	if !l.Placement().Served().Has(l.TableGroup(t.ID)) { // its ends may have been 0
		return p
	}
	return p.Max(present)
}

// mayBeArchived reports whether the archive may have the changes of t for which the log returned err.
func (l *Log) mayBeArchived(t *catalog.Table, err error) bool {
	return problem.Is(err, problem.Trimmed) && l.Archive != nil && t.ID >= catalog.FirstUserTable && t.Topic == nil
}

// TableEnds returns the offsets at which the partitions of t ended at a position.
func (l *Log) TableEnds(t *catalog.Table, at log.Position) ([]log.Offset, error) {
	ends, err := l.EndsAt(t.ID, t.Partitions, at)
	if l.mayBeArchived(t, err) {
		return l.Archive.EndsAt(t, at)
	}
	return ends, err
}

// HasTag reports whether p has one of the tags of a query of t, alone or with a bookmark in the log.
func (l *Log) HasTag(p log.Position, t *catalog.Table, tags ...log.Tag) bool {
	if slices.Contains(tags, p.Tag()) {
		return true
	}
	ends, err := l.TableEnds(t, p)
	return err == nil && slices.ContainsFunc(tags, func(query log.Tag) bool { return p.Tag() == tag.Bookmarked(query, archive.BookmarkAt(ends)) })
}

// LastChangeTime returns the time of the last change of t up to a position, or 0 if the log has no
// such change.
func (l *Log) LastChangeTime(t *catalog.Table, p log.Position) int64 {
	ends, err := l.EndsAt(t.ID, t.Partitions, p)
	if err != nil {
		return 0
	}
	last := int64(0)
	for i, end := range ends {
		if end == 0 {
			continue
		}
		records, err := l.Read(log.Partition{Table: t.ID, ID: log.PartitionID(i)}, end-1, 1)
		if err == nil && len(records) > 0 {
			last = max(last, records[0].Timestamp)
		}
	}
	return last
}

// PositionSince returns a position after which the changes of t from a time on follow.
func (l *Log) PositionSince(ctx context.Context, t *catalog.Table, micros int64) (log.Position, error) {
	at, err := l.PositionAtTime(t.ID, t.Partitions, micros)
	if err != nil {
		return at, err
	}
	if _, err := l.EndsAt(t.ID, t.Partitions, at); !l.mayBeArchived(t, err) {
		return at, nil
	}
	archived, err := l.Archive.PositionAtTime(ctx, t.ID, micros)
	if !problem.Is(err, problem.Trimmed) {
		return archived, err
	}
	if _, err := l.TableEnds(t, at); err == nil { // at would skip changes instead of causing a reset
		at = at.WithTag(tag.Void)
	}
	return at, nil
}

// PositionBefore returns the position after which the change with an offset is the next one. It
// returns zero if only a replay of the data files can start at that offset.
func (l *Log) PositionBefore(ctx context.Context, t *catalog.Table, offset log.Offset) (log.Position, error) {
	at, err := l.positionInLog(ctx, t, offset)
	if l.mayBeArchived(t, err) {
		at, err = l.Archive.PositionBefore(t, offset)
	}
	if l.mayBeArchived(t, err) && archive.SkipsPurged(t) {
		return log.Position{}, nil
	}
	return at, err
}

func (l *Log) positionInLog(ctx context.Context, t *catalog.Table, offset log.Offset) (at log.Position, err error) {
	p := log.Partition{Table: t.ID}
	if t.Partitions > 1 {
		return at, problem.New(problem.PositionInvalid, "an offset is not a position in %s, which has %d partitions", t.QualifiedName(), t.Partitions).
			WithHint("start at a position or a time")
	}
	if offset = cmp.Or(offset, t.FirstOffset); offset > l.End(p) { // another node may have acknowledged it
		if _, err := l.Barrier(ctx); err != nil {
			return at, err
		}
	}
	at = l.Position()
	if offset == l.End(p) {
		next, err := l.OffsetBehind(p, at.Part(l.GroupOf(p)).Index)
		if err != nil || next == offset {
			return at, err
		}
		return l.positionInLog(ctx, t, offset) // the last change was applied meanwhile
	}
	records, err := l.Read(p, offset, 1)
	if problem.Is(err, problem.OutOfRange) || err == nil && len(records) == 0 {
		err = problem.New(problem.PositionInvalid, "offset %d is beyond the end of %s", offset, t.QualifiedName())
	}
	if err != nil {
		return at, err
	}
	part := log.Part{Group: l.GroupOf(p), Index: records[0].Index}
	first, err := l.OffsetBehind(p, part.Index-1)
	if part.Seen = uint32(offset - first); part.Seen == 0 {
		part.Index--
	}
	return log.PositionOf(part), err
}
