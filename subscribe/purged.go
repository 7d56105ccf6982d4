package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// A purge moves all changes of a table from the log to data files. The functions of this file use the
// log if it has a position, and the archive otherwise.

// mayBeArchived reports whether the archive may have the changes of t for which the log returned err.
func (r *Registry) mayBeArchived(t *catalog.Table, err error) bool {
	return problem.Is(err, problem.Trimmed) && r.options.Archive != nil && t.ID >= catalog.FirstUserTable && t.Topic == nil
}

// endsAt returns the offsets at which the partitions of t ended at a position.
func (r *Registry) endsAt(t *catalog.Table, at log.Position) ([]log.Offset, error) {
	ends, err := r.options.Log.EndsAt(t.ID, t.Partitions, at)
	if r.mayBeArchived(t, err) {
		return r.options.Archive.EndsAt(t, at)
	}
	return ends, err
}

// positionAtTime returns a position after which the changes of t from a time on follow.
func (r *Registry) positionAtTime(ctx context.Context, t *catalog.Table, micros int64) (log.Position, error) {
	at, err := r.options.Log.PositionAtTime(t.ID, t.Partitions, micros)
	if err != nil {
		return at, err
	}
	if _, err := r.options.Log.EndsAt(t.ID, t.Partitions, at); !r.mayBeArchived(t, err) {
		return at, nil
	}
	archived, err := r.options.Archive.PositionAtTime(ctx, t.ID, micros)
	if !problem.Is(err, problem.Trimmed) {
		return archived, err
	}
	if _, err := r.endsAt(t, at); err == nil { // at would skip changes instead of causing a reset
		at = at.WithTag(voidTag)
	}
	return at, nil
}

// readChanges returns a reader of the changes of t after a position.
func (r *Registry) readChanges(t *catalog.Table, from log.Position) (*changeReader, error) {
	l := r.options.Log
	logged, err := l.Tail(t.ID, t.Partitions, from)
	reader := newChangeReader(logged, l.GroupOf(log.Partition{Table: t.ID}), from)
	if r.mayBeArchived(t, err) {
		reader.tail = nil
		reader.files, err = r.options.Archive.Tail(t.ID, from)
	}
	return reader, err
}

// pollChanges polls a reader of t, and moves it between the log and the data files as needed. It may
// read nothing although there are more changes.
func (r *Registry) pollChanges(ctx context.Context, t *catalog.Table, reader *changeReader, maxBytes int) (err error) {
	if reader.files == nil {
		if err := reader.poll(maxBytes); !r.mayBeArchived(t, err) {
			return err
		}
	} else if !reader.files.Done() {
		reader.pending, err = reader.files.Poll(ctx, maxBytes)
		return err
	}
	next, err := r.readChanges(t, reader.position())
	if err == nil {
		reader.close()
		*reader = *next
	}
	return err
}

// firstChange returns the first kept change of t after a position, or nil.
func (r *Registry) firstChange(ctx context.Context, t *catalog.Table, from log.Position) (*row.Change, error) {
	reader, err := r.readChanges(t, from)
	if err != nil {
		return nil, err
	}
	defer reader.close()
	for end := log.PositionOf(r.options.Log.Position().Part(reader.group)); !reader.position().Covers(end); {
		if err := r.pollChanges(ctx, t, reader, feedBytes); err != nil {
			return nil, err
		}
		for _, record := range reader.pending {
			if record.Data != nil {
				c, err := row.DecodeChange(record)
				return &c, err
			}
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
	}
	return nil, nil
}
