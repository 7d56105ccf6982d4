package subscribe

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// changeover sends a subscriber the difference that a change of its visibility causes. The
// subscriber starts with the rows that one query matches at a position, and ends with the rows that
// another query matches in a view.
//
// First, for each change between the position and the view, the subscriber receives the values that
// are visible under both queries and under all interim queries. Any other row that it has is sent
// as a delete when that row changes.
//
// Second, the remaining rows of the view are compared. A row that only the first query matches is
// sent as a delete. A row that the second query matches and the subscriber lacks is sent as an
// insert.
//
// The subscriber therefore never receives a value that its caller may no longer see. Its position
// advances only at the end, so a subscriber that disconnects earlier starts over.
type changeover struct {
	before, now *liveQuery
	interim     []*liveQuery // the caller's other queries since the position
	begun       bool         // events may have been sent
	view        *materializer.View
	rows        *difference         // rows of view, for a keyed table
	streamRows  *streamRows         // rows of view, for a stream
	changes     *log.Tail           // changes up to view; nil: all have been read
	last        log.Index           // log entry of the last change in view
	withheld    map[string]struct{} // changed rows of before that a later query hides, by rowID
}

// maxWithheld is the maximum number of hidden rows that may have changed in the interval. Beyond
// that, it is cheaper to resend the current rows.
const maxWithheld = 10_000

// canChangeOver reports whether s has all rows of its query as of one position. A changeover must
// read all rows of a stream, which is worthwhile only for a named query.
func (s *Subscription) canChangeOver(query *liveQuery) bool {
	resumesByName := s.resumed && s.request.Name != "" && s.request.Since == nil
	return s.resetReason == "" && s.initial == nil && !s.inFiles && (!s.readyDue || resumesByName) &&
		(s.changeover == nil || !s.changeover.begun) && !s.request.Coalesce &&
		(s.query.table.Kind != catalog.Stream || s.request.Name != "") && s.query.bound.owner == query.bound.owner
}

// startChangeover starts a changeover of s to another query on the same table.
func (s *Subscription) startChangeover(ctx context.Context, now *liveQuery) error {
	l := s.registry.options.Log
	group := l.GroupOf(log.Partition{Table: s.table})
	from := s.rowsPosition()
	s.from = s.from.Max(from)
	s.closeChanges()
	s.closeChangeover()
	s.closeReplay()
	view, err := s.registry.options.Materializer.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	c := &changeover{before: s.query, now: now, view: view, last: view.Position().Part(group).Index, withheld: make(map[string]struct{})}
	s.changeover = c
	t := view.Catalog().TableByID(s.table)
	if t == nil {
		return errDroppedTable(s.tableName)
	}
	if c.before, err = c.before.recompile(t); err != nil {
		return err
	}
	if c.now, err = now.recompile(t); err != nil {
		return err
	}
	if err := l.Wait(ctx, view.Position()); err != nil {
		return err
	}
	if c.interim, err = s.registry.interimQueries(ctx, s.visibility.Load(), c.now, from); err != nil {
		return err
	}
	c.interim = slices.DeleteFunc(c.interim, func(q *liveQuery) bool { return q.bound.text == c.before.bound.text })
	s.checkVisibility()
	if t.Kind != catalog.Stream {
		c.rows = s.registry.newDifference(view, t, c.before, c.now, len(c.interim) > 0)
	} else if c.streamRows, err = newStreamRows(newStreamSource(&s.registry.options, view, t.ID), c.now); err != nil {
		return err
	}
	c.changes, err = l.Tail(t.ID, t.Partitions, from)
	return err
}

// read adds events until b holds about maxBytes, and reports whether the changeover is complete.
func (c *changeover) read(ctx context.Context, b *batch, maxBytes int) (done bool, err error) {
	for c.changes != nil {
		if err := c.readChanges(b, maxBytes); err != nil || b.size() >= maxBytes || len(c.withheld) > maxWithheld {
			return false, err
		}
	}
	if c.streamRows != nil {
		both := &differencePart{left: true, entered: true}
		return c.streamRows.each(ctx, maxBytes, func(row datum.Row, meta metadata) (bool, error) {
			err := c.compare(b, both, nil, row, meta)
			return b.size() < maxBytes, err
		})
	}
	return c.rows.each(ctx, func(part *differencePart, p log.PartitionID, r materializer.KeyedRow) (bool, error) {
		err := c.compare(b, part, r.Key, r.Row, metadataOf(p, r))
		return b.size() < maxBytes, err
	})
}

func (c *changeover) readChanges(b *batch, maxBytes int) error {
	records, err := c.changes.Poll(maxBytes)
	if err != nil {
		return err
	}
	for _, r := range records {
		if r.Index > c.last {
			records = nil
			break
		}
		if err := c.emitChange(b, r); err != nil {
			return err
		}
	}
	if len(records) == 0 {
		c.changes.Close()
		c.changes = nil
	}
	return nil
}

func (c *changeover) emitChange(b *batch, r log.Record) error {
	change, err := row.DecodeChange(r)
	if err != nil {
		return fmt.Errorf("decode change %d of partition %d: %w", r.Offset, r.Partition.ID, err)
	}
	rows, err := decodeRows(c.now.table, change)
	if err != nil {
		return err
	}
	id := c.rowID(change.Key, r.Partition.ID, r.Offset)
	had, err := c.has(id, rows.before)
	if err != nil {
		return err
	}
	delete(c.withheld, id)
	has, err := c.before.matchOrNone(rows.after)
	if has {
		if has, err = c.staysVisible(rows.after); !has {
			c.withheld[id] = struct{}{}
		}
	}
	if err != nil {
		return err
	}
	return c.now.emitMatched(b, rows, had, has, noCursor)
}

// staysVisible reports whether every query after the first one matches a row.
func (c *changeover) staysVisible(row datum.Row) (bool, error) {
	for _, q := range c.interim {
		if ok, err := q.match(row); !ok || err != nil {
			return false, err
		}
	}
	return c.now.match(row)
}

// rowID identifies a row by its key or, in a stream, by its offset.
func (c *changeover) rowID(key []byte, p log.PartitionID, offset log.Offset) string {
	if c.streamRows != nil {
		key = binary.BigEndian.AppendUint64(nil, uint64(offset))
	}
	return identityOf(key, p)
}

// has reports whether the subscriber has a row, which may be nil.
func (c *changeover) has(id string, row datum.Row) (bool, error) {
	if _, withheld := c.withheld[id]; withheld {
		return false, nil
	}
	return c.before.matchOrNone(row)
}

// compare emits a delete for a current row that the subscriber has but should not have, or an
// insert in the opposite case. part determines which of the two apply.
func (c *changeover) compare(b *batch, part *differencePart, key []byte, row datum.Row, meta metadata) error {
	had, err := c.has(c.rowID(key, meta.partition, meta.offset), row)
	if err != nil {
		return err
	}
	has, err := c.now.match(row)
	switch {
	case err != nil || had == has:
		return err
	case has && part.entered:
		return c.now.emitRow(b, rowEvent{Inserted, transitionEnter}, row, meta, noCursor)
	case had && part.left:
		return c.now.emitRow(b, rowEvent{Deleted, transitionLeave}, row, meta, noCursor)
	}
	return nil
}

func noCursor() log.Position { return log.Position{} }

func (c *changeover) close() error {
	if c.changes != nil {
		c.changes.Close()
	}
	return c.view.Close()
}

// changeOver continues the changeover of s. If the changeover fails, s starts over.
func (s *Subscription) changeOver(ctx context.Context) error {
	c := s.changeover
	c.begun = true
	if s.readyDue { // a resumed query; its subscriber has the rows of c.before
		s.batch().addPosition(Ready, c.before.tagged(s.from))
		s.readyDue = false
	}
	done, err := c.read(ctx, s.batch(), s.budget())
	switch {
	case err != nil && isEndOf(ctx, err):
		return err
	case err != nil || len(c.withheld) > maxWithheld:
		s.query = c.now
		s.startOverBecause(otherRows) // an error of the query itself recurs after the reset
	case done:
		s.from, s.query = c.view.Position(), c.now
		s.batch().addPosition(Progress, s.query.tagged(s.from))
		s.closeChangeover()
	}
	return nil
}

func (s *Subscription) closeChangeover() {
	if s.changeover == nil {
		return
	}
	if err := s.changeover.close(); err != nil {
		s.registry.options.Logger.Error("close view of live query", "id", s.id, "err", err)
	}
	s.changeover = nil
}
