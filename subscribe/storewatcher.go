package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// watch ends subscriptions whose row was deleted (KILL LIVE QUERY) or taken over by another node.
func (s *store) watch(ctx context.Context, from log.Position) {
	err := s.follow(ctx, from)
	if err != nil && ctx.Err() == nil && !problem.Is(err, problem.ShuttingDown) {
		s.registry.options.Logger.Error("watch stored live queries", "error", err)
	}
}

func (s *store) follow(ctx context.Context, from log.Position) error {
	t, err := s.registry.options.Log.Tail(s.table.ID, s.table.Partitions, from)
	if err != nil {
		return err
	}
	defer t.Close()
	for {
		records, err := t.Next(ctx, s.registry.options.BufferBytes)
		if err != nil {
			return err
		}
		for _, r := range records {
			// A user may have written invalid data to one row. Continue with the others.
			if err := s.handleChange(r); err != nil {
				s.registry.options.Logger.Error("read change of a stored live query", "error", err)
			}
		}
	}
}

// handleChange ends the subscription whose row was deleted or taken over by another node.
func (s *store) handleChange(r log.Record) error {
	c, err := row.DecodeChange(r)
	if err != nil {
		return err
	}
	if c.Op != row.Deleted {
		return s.handleTakeover(c)
	}
	old, err := s.table.DecodeRow(c.Old)
	if err != nil {
		return err
	}
	if id := old.Column(columnID).Str(); !s.isOutdated(id, c) {
		s.registry.kill(id)
	}
	return nil
}

// isOutdated reports whether this node has written the row of id after the change c.
func (s *store) isOutdated(id string, c row.Change) bool {
	version, ok := s.version(id)
	return ok && version > int64(c.Offset)
}

// handleTakeover ends the subscription if c shows that another node now serves it.
func (s *store) handleTakeover(c row.Change) error {
	row, err := s.table.DecodeRow(c.New)
	if err != nil {
		return err
	}
	o, err := decodeOptions(row.Column(columnOptions).Str())
	if err != nil || o.Node == s.registry.options.Node || o.Node == 0 {
		return err
	}
	id := row.Column(columnID).Str()
	if sub := s.registry.find(id); sub != nil && !s.isOutdated(id, c) {
		sub.endWithNotice(problem.New(problem.Cancelled, "live query %s was resumed at node %d", sub.ID(), o.Node))
	}
	return nil
}
