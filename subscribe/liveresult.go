package subscribe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/result"
)

// liveResult computes the result of a query with aggregates or ORDER BY. It builds the result from
// a view of the table, then updates it with each change in the log. It is not safe for concurrent
// use.
type liveResult struct {
	registry *Registry
	query    *liveQuery
	output   *result.Result
	started  bool         // a build has started and was not abandoned
	build    *resultBuild // the running build; nil: output is the result at `at`
	at       log.Position
	tail     *log.Tail // of the changes after `at`; nil: not open
	reserve  int       // see result.Result.Reset
	skipped  bool      // the last step may have skipped positions with a different result

	unapplied []log.Record // read from tail, but after `at`
	// nextStop returns where a step that has read the log up to `to` must end. It may be nil.
	nextStop func(from, to log.Position) log.Position
}

// A result whose first rows are removed repeatedly, such as a queue, must be rebuilt when its
// reserve is exhausted. Each rebuild multiplies the reserve by reserveGrowth, so rebuilds become
// less frequent.
const (
	firstReserve  = 16
	reserveGrowth = 4
)

// newLiveResult returns a result that advance builds. startBuildAt makes it start at an earlier
// position.
func newLiveResult(r *Registry, q *liveQuery) *liveResult {
	return &liveResult{registry: r, query: q, output: result.New(q.plan), reserve: firstReserve}
}

// tablePosition returns the part of p for the table's group.
func (r *liveResult) tablePosition(p log.Position) log.Position {
	return log.PositionOf(p.Part(r.registry.options.Log.GroupOf(log.Partition{Table: r.query.table.ID})))
}

// budget returns the number of bytes of changes to read at once.
func (r *liveResult) budget() int { return max(1, r.registry.options.BufferBytes/4) }

// complete reports whether output is the result at r.at.
func (r *liveResult) complete() bool { return r.started && r.build == nil }

// advance performs one step: it continues the build, or reads changes and may wait for them. It
// returns the changes to a complete result. After ctx ends, the next call continues where this one
// stopped.
func (r *liveResult) advance(ctx context.Context) ([]result.Change, error) {
	if !r.started {
		return nil, r.startBuild()
	}
	work := r.readChanges
	r.skipped = r.build != nil
	if r.build != nil {
		work = r.continueBuild
	}
	changes, err := work(ctx)
	if errors.Is(err, result.ErrRebuild) {
		return nil, r.rebuild()
	}
	return changes, err
}

// readChanges applies the next changes. If there are none, it returns once to report the new
// position, and waits on the following call.
func (r *liveResult) readChanges(ctx context.Context) ([]result.Change, error) {
	if len(r.unapplied) == 0 {
		if err := r.read(ctx); err != nil {
			return nil, rebuildIfTrimmed(err)
		}
	}
	records, to := r.unapplied, r.tail.Position()
	if r.unapplied = nil; len(records) > 0 && r.nextStop != nil {
		to = r.nextStop(r.at, to)
		last := r.tablePosition(to).Parts()[0].Index
		if n := slices.IndexFunc(records, func(c log.Record) bool { return c.Index > last }); n >= 0 {
			records, r.unapplied = records[:n], records[n:]
		}
	}
	if err := r.apply(records); err != nil {
		return nil, err
	}
	r.at = r.at.Max(to)
	severalEntries := len(records) > 0 && records[0].Index != records[len(records)-1].Index
	r.skipped = severalEntries && r.output.Touched()
	return r.changes()
}

// read fills r.unapplied. It waits for changes only if the position has not moved.
func (r *liveResult) read(ctx context.Context) (err error) {
	if r.tail == nil {
		if r.tail, err = r.openTail(r.at); err != nil {
			return err
		}
	}
	r.unapplied, err = r.tail.Poll(r.budget())
	if err == nil && len(r.unapplied) == 0 && r.at.Covers(r.tail.Position()) {
		r.unapplied, err = r.tail.Next(ctx, r.budget())
	}
	if err != nil {
		r.at, r.unapplied = r.tail.Position(), nil
	}
	return err
}

// rebuildIfTrimmed returns result.ErrRebuild if err reports that the log was trimmed, and err
// otherwise.
func rebuildIfTrimmed(err error) error {
	if problem.Is(err, problem.Trimmed) {
		return result.ErrRebuild
	}
	return err
}

// openTail opens the log after from.
func (r *liveResult) openTail(from log.Position) (*log.Tail, error) {
	t, err := r.registry.options.Log.Tail(r.query.table.ID, r.query.table.Partitions, from)
	if err != nil {
		return nil, fmt.Errorf("tail %s after %s: %w", r.query.table.QualifiedName(), from, err)
	}
	return t, nil
}

// apply applies changes to the result.
func (r *liveResult) apply(records []log.Record) error {
	for _, record := range records {
		c, err := r.decode(record)
		if err != nil {
			return err
		}
		if newest := r.query.table.Schema().Version; c.Schema > newest || c.OldSchema > newest {
			return result.ErrRebuild
		}
		if err := r.applyChange(c); err != nil {
			return err
		}
	}
	return nil
}

func (r *liveResult) decode(record log.Record) (row.Change, error) {
	c, err := row.DecodeChange(record)
	if err != nil {
		return c, fmt.Errorf("decode change %d of partition %d of %s: %w", record.Offset, record.Partition.ID, r.query.table.QualifiedName(), err)
	}
	return c, nil
}

func (r *liveResult) applyChange(c row.Change) error {
	id := identityOf(c.Key, c.Partition.ID)
	before, was, err := r.decodeMatch(c.Old)
	if err != nil {
		return err
	}
	if was {
		if err := r.output.Remove(id, r.query.bounded(before)); err != nil {
			return err
		}
	}
	after, is, err := r.decodeMatch(c.New)
	if !is || err != nil {
		return err
	}
	return r.add(id, after)
}

// add adds a matching row to the result. A costly query can produce a large value from a small row,
// so its memory is checked immediately instead of after a batch of changes.
func (r *liveResult) add(id string, row datum.Row) error {
	if err := r.output.Add(id, r.query.bounded(row)); err != nil || !r.query.cost.costly {
		return err
	}
	return r.checkMemory()
}

// decodeMatch decodes a row and reports whether it matches. A nil row does not match.
func (r *liveResult) decodeMatch(raw []byte) (row.Row, bool, error) {
	if raw == nil {
		return row.Row{}, false, nil
	}
	row, err := r.query.table.DecodeRow(raw)
	if err != nil {
		return row, false, fmt.Errorf("decode row of %s: %w", r.query.table.QualifiedName(), err)
	}
	ok, err := r.query.match(row)
	return row, ok, err
}

// identityOf returns an ID that is unique among the rows of the table.
func identityOf(key []byte, p log.PartitionID) string {
	return string(binary.BigEndian.AppendUint16(slices.Clip(key), uint16(p)))
}

// changes returns the changes to the result since the previous call.
func (r *liveResult) changes() ([]result.Change, error) {
	if err := r.output.Update(r.registry.options.ResultBytes); err != nil {
		return nil, err
	}
	if err := r.checkMemory(); err != nil {
		return nil, err
	}
	return r.output.Changes()
}

// checkMemory fails if the result exceeds its memory limit.
func (r *liveResult) checkMemory() error {
	most := r.registry.options.ResultBytes
	if r.output.Memory() <= most {
		return nil
	}
	return problem.New(problem.BodyTooLarge, "the live result takes more than %d bytes of memory", most).
		WithHint("narrow it with WHERE, have fewer groups or a smaller LIMIT, or raise limits.live_result")
}

// close releases the result's inputs. A complete result can be advanced again. A running build is
// abandoned and must start again, because output has only some of the rows. close is idempotent.
func (r *liveResult) close() {
	r.started = r.complete()
	r.stopBuild()
	if r.tail != nil {
		r.tail.Close()
		r.tail, r.unapplied = nil, nil
	}
}
