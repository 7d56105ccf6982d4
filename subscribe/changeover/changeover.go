// Package changeover sends a subscriber the difference that a change of its visibility causes.
package changeover

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/visibility"
)

// Changeover takes a subscriber from the rows that one query matches at a position to the rows that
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
type Changeover struct {
	Before, Now *compiled.Query
	interim     []*compiled.Query // the caller's other queries since the position
	Begun       bool              // Read was called, so events may have been sent
	view        *materializer.View
	rows        []differencePart    // rows of view that are still to be read, for a keyed table
	streamRows  *scan.Stream        // rows of view, for a stream
	changes     *log.Tail           // changes up to view; nil: all have been read
	last        log.Index           // log entry of the last change in view
	withheld    map[string]struct{} // changed rows of before that a later query hides, by rowID
}

// maxWithheld is the maximum number of hidden rows that may have changed in the interval. Beyond
// that, it is cheaper to resend the current rows.
const maxWithheld = 10_000

var errTooManyWithheld = errors.New("changeover: too many hidden rows have changed")

// Start starts a changeover from the rows of before at a position to the current rows of now, a query
// on the same table. g is the subscriber's guard.
func Start(ctx context.Context, s *scan.Scanner, g *visibility.Guard, before, now *compiled.Query, from log.Position) (*Changeover, error) {
	view, err := s.Materializer.WholeView(ctx, now.Table.ID)
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	c := &Changeover{Before: before, Now: now, view: view, withheld: make(map[string]struct{})}
	if err := c.open(ctx, s, g, from); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Changeover) open(ctx context.Context, s *scan.Scanner, g *visibility.Guard, from log.Position) (err error) {
	t := c.view.Catalog().TableByID(c.Now.Table.ID)
	if t == nil {
		return event.TableDropped(g.TableName())
	}
	c.last = c.Position().Part(s.Log.TableGroup(t.ID)).Index
	if c.Before, err = c.Before.Recompile(t); err != nil {
		return err
	}
	if c.Now, err = c.Now.Recompile(t); err != nil {
		return err
	}
	if err := s.Log.Wait(ctx, c.Position()); err != nil {
		return err
	}
	if c.interim, err = g.State().Interim(ctx, c.Now, from); err != nil {
		return err
	}
	c.interim = slices.DeleteFunc(c.interim, func(q *compiled.Query) bool { return q.Visibility().Text == c.Before.Visibility().Text })
	g.Check()
	if t.Kind != catalog.Stream {
		c.rows = difference(s, c.view, t, c.Before, c.Now, len(c.interim) > 0)
	} else if c.streamRows, err = s.Stream(c.view, c.Now); err != nil {
		return err
	}
	c.changes, err = s.Log.Tail(t.ID, t.Partitions, from)
	return err
}

// Position returns the position of the subscriber's rows after the changeover.
func (c *Changeover) Position() log.Position { return c.view.Position() }

// Read adds events until b holds about maxBytes, and reports whether the changeover is complete.
// After any error other than the end of ctx, the subscriber must start over.
func (c *Changeover) Read(ctx context.Context, b *event.Batch, maxBytes int) (done bool, err error) {
	c.Begun = true
	for c.changes != nil {
		done, err := changelog.ReadUpTo(c.changes, c.last, maxBytes, func(change row.Change) error { return c.emitChange(b, change) })
		if done {
			c.changes.Close()
			c.changes = nil
		}
		if len(c.withheld) > maxWithheld {
			err = errTooManyWithheld
		}
		if err != nil || b.Size() >= maxBytes {
			return false, err
		}
	}
	if c.streamRows != nil {
		both := &differencePart{left: true, entered: true}
		return c.streamRows.Each(ctx, maxBytes, func(row datum.Row, meta event.Metadata) (bool, error) {
			err := c.compare(b, both, nil, row, meta)
			return b.Size() < maxBytes, err
		})
	}
	for ; len(c.rows) > 0; c.rows = c.rows[1:] {
		done, err := c.rows[0].scan.Each(ctx, func(p log.PartitionID, r materializer.KeyedRow) (bool, error) {
			err := c.compare(b, &c.rows[0], r.Key, r.Row, scan.MetadataOf(p, r))
			return b.Size() < maxBytes, err
		})
		if !done {
			return false, err
		}
	}
	return true, nil
}

func (c *Changeover) emitChange(b *event.Batch, change row.Change) error {
	rows, err := compiled.Decode(c.Now.Table, change)
	if err != nil {
		return err
	}
	id := c.rowID(change.Key, change.Partition.ID, change.Offset)
	had, err := c.has(id, rows.Before)
	if err != nil {
		return err
	}
	delete(c.withheld, id)
	has, err := c.Before.MatchOrNone(rows.After)
	if has {
		if has, err = c.staysVisible(rows.After); !has {
			c.withheld[id] = struct{}{}
		}
	}
	if err != nil {
		return err
	}
	return c.Now.EmitMatched(b, rows, had, has, compiled.NoCursor)
}

// staysVisible reports whether every query after the first one matches a row.
func (c *Changeover) staysVisible(row datum.Row) (bool, error) {
	for _, q := range c.interim {
		if ok, err := q.Match(row); !ok || err != nil {
			return false, err
		}
	}
	return c.Now.Match(row)
}

// rowID identifies a row by its key or, in a stream, by its offset.
func (c *Changeover) rowID(key []byte, p log.PartitionID, offset log.Offset) string {
	if c.streamRows != nil {
		key = binary.BigEndian.AppendUint64(nil, uint64(offset))
	}
	return scan.RowID(key, p)
}

// has reports whether the subscriber has a row, which may be nil.
func (c *Changeover) has(id string, row datum.Row) (bool, error) {
	if _, withheld := c.withheld[id]; withheld {
		return false, nil
	}
	return c.Before.MatchOrNone(row)
}

// compare emits a delete for a current row that the subscriber has but should not have, or an
// insert in the opposite case. part determines which of the two apply.
func (c *Changeover) compare(b *event.Batch, part *differencePart, key []byte, row datum.Row, meta event.Metadata) error {
	had, err := c.has(c.rowID(key, meta.Partition, meta.Offset), row)
	if err != nil {
		return err
	}
	has, err := c.Now.Match(row)
	switch {
	case err != nil || had == has:
		return err
	case has && part.entered, had && part.left:
		return c.Now.EmitUnchanged(b, has, row, meta)
	}
	return nil
}

// Close releases the view and the log.
func (c *Changeover) Close() error {
	if c.changes != nil {
		c.changes.Close()
	}
	return c.view.Close()
}
