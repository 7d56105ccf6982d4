package shared

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/result"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/watch"
)

// liveResult computes the result of a query with aggregates or ORDER BY. It builds the result from
// a view of the table, then updates it with each change in the log. It is not safe for concurrent
// use.
type liveResult struct {
	options *Options
	query   *compiled.Query
	output  *result.Result
	memory  *admission.MemoryAccount // of output; empty while there are no subscribers
	started bool                     // a build has started and was not abandoned
	build   *resultBuild             // the running build; nil: output is the result at `at`
	at      log.Position
	tail    *log.Tail // of the changes after `at`; nil: not open
	reserve int       // see result.Result.Reset
	skipped bool      // the last step may have skipped positions with a different result
	torn    bool      // `at` lies within a span, so output is not yet a result

	selection *watch.Selection // takes the place of tail while the result keeps up; may be nil
	skim      *watch.Skim      // likewise while it is far behind
	dense     bool             // the last Skim was
	readTo    log.Position     // the position of the one that is open

	backlog   scan.Backlog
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
func newLiveResult(o *Options, q *compiled.Query) *liveResult {
	return &liveResult{options: o, query: q, output: result.New(q.Plan), reserve: firstReserve}
}

// budget returns the number of bytes of changes to read at once.
func (r *liveResult) budget() int { return max(1, r.options.BufferBytes/4) }

// complete reports whether output is the result at r.at.
func (r *liveResult) complete() bool { return r.started && r.build == nil && !r.torn }

// advance performs one step: it continues the build, or reads changes and may wait for them. It
// returns the changes to a complete result. After ctx ends, the next call continues where this one
// stopped.
func (r *liveResult) advance(ctx context.Context) ([]result.Change, error) {
	if !r.started {
		return nil, r.startBuild(ctx)
	}
	work := r.readChanges
	r.skipped = r.build != nil
	if r.build != nil {
		work = r.continueBuild
	}
	changes, err := work(ctx)
	if errors.Is(err, result.ErrRebuild) {
		r.rebuild()
		return nil, nil
	}
	return changes, err
}

// readChanges applies the next changes. If there are none, it returns once to report the new
// position, and waits on the following call.
func (r *liveResult) readChanges(ctx context.Context) ([]result.Change, error) {
	defer r.backlog.End()
	if len(r.unapplied) == 0 {
		if err := r.read(ctx); problem.Is(err, problem.Trimmed) {
			return nil, result.ErrRebuild
		} else if err != nil {
			return nil, err
		}
	}
	records, to := r.unapplied, r.readTo
	if len(records) > 0 && r.nextStop != nil {
		to = r.nextStop(r.at, to)
	}
	whole, err := r.options.Materializer.Readiness().LastWhole(r.query.Table.ID, to)
	if err != nil {
		return nil, err
	}
	if !r.at.Covers(whole) {
		to = whole
	}
	r.unapplied = nil
	if len(records) > 0 {
		last := r.options.Log.TablePart(r.query.Table.ID, to).Parts()[0].Index
		if n := slices.IndexFunc(records, func(c log.Record) bool { return c.Index > last }); n >= 0 {
			records, r.unapplied = records[:n], records[n:]
		}
	}
	if err := r.apply(records); err != nil {
		return nil, err
	}
	if r.at = r.at.Max(to); len(records) >= largeStep && len(r.unapplied) == 0 {
		r.closeTail() // which would keep its buffers
	}
	severalEntries := len(records) > 0 && records[0].Index != records[len(records)-1].Index
	r.skipped = (severalEntries || r.torn) && r.output.Touched()
	r.torn = !whole.Covers(to)
	switch {
	case !r.torn:
		return r.changes()
	case r.checkMemory() != nil: // the result at the end of the span may be smaller
		return nil, result.ErrRebuild
	}
	return nil, nil
}

// read fills r.unapplied. It waits for changes only with a selection, and if the position has not moved.
func (r *liveResult) read(ctx context.Context) (err error) {
	if r.selection != nil {
		return r.readSelection(ctx)
	}
	if r.tail == nil && r.startSkim() {
		return r.readSkim(ctx)
	}
	if r.tail == nil {
		if r.tail, err = r.openTail(r.at); err != nil {
			return err
		}
		r.backlog.Expect(r.options.Log.Backlog(r.query.Table, r.at))
	}
	bytes, err := r.backlog.Begin(ctx, r.options.Scanner, r.budget())
	if err != nil {
		return err
	}
	r.unapplied, err = r.tail.Poll(bytes)
	r.backlog.Record(r.unapplied)
	switch r.readTo = r.tail.Position(); {
	case err != nil:
		r.at, r.unapplied = r.readTo, nil
	case len(r.unapplied) == 0:
		return r.startSelection(ctx)
	}
	return err
}

// awaitSpan waits until the log has the end of the current span.
func (r *liveResult) awaitSpan(ctx context.Context) error {
	end, err := r.options.Materializer.Readiness().NextWhole(ctx, r.query.Table.ID, r.at)
	if err == nil {
		err = r.options.Log.Wait(ctx, end)
	}
	return err
}

// openTail opens the log after from.
func (r *liveResult) openTail(from log.Position) (*log.Tail, error) {
	t, err := r.options.Log.Tail(r.query.Table.ID, r.query.Table.Partitions, from)
	if err != nil {
		return nil, fmt.Errorf("tail %s after %s: %w", r.query.Table.QualifiedName(), from, err)
	}
	return t, nil
}

// apply applies changes to the result.
func (r *liveResult) apply(records []log.Record) error {
	for _, record := range records {
		c, err := row.DecodeChange(record)
		if err != nil {
			return err
		}
		if newest := r.query.Table.Schema().Version; c.Schema > newest || c.OldSchema > newest {
			return result.ErrRebuild
		}
		if err := r.applyChange(c); err != nil {
			return err
		}
	}
	return nil
}

func (r *liveResult) applyChange(c row.Change) error {
	id := scan.RowID(c.Key, c.Partition.ID)
	before, was, err := r.decodeMatch(c.Old)
	if err != nil {
		return err
	}
	if was {
		if err := r.output.Remove(id, r.query.Bounded(before)); err != nil {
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
	if err := r.output.Add(id, r.query.Bounded(row)); err != nil || !r.query.Costly() {
		return err
	}
	return r.checkMemory()
}

// decodeMatch decodes a row and reports whether it matches. A nil row does not match.
func (r *liveResult) decodeMatch(raw []byte) (row.Row, bool, error) {
	if raw == nil {
		return row.Row{}, false, nil
	}
	row, err := r.query.Table.DecodeRow(raw)
	if err != nil {
		return row, false, fmt.Errorf("decode row of %s: %w", r.query.Table.QualifiedName(), err)
	}
	ok, err := r.query.Match(row)
	return row, ok, err
}

// changes returns the changes to the result since the previous call.
func (r *liveResult) changes() ([]result.Change, error) {
	if err := r.output.Update(r.options.ResultBytes); err != nil {
		return nil, err
	}
	if err := r.checkMemory(); err != nil {
		return nil, err
	}
	r.memory.Establish()
	return r.output.Changes()
}

// checkMemory fails if the result exceeds its own memory limit or that of the node.
func (r *liveResult) checkMemory() error {
	most := r.options.ResultBytes
	if r.output.Memory() <= most {
		return r.reserveMemory()
	}
	return problem.New(problem.BodyTooLarge, "the live result takes more than %d bytes of memory", most).
		WithHint("narrow it with WHERE, have fewer groups or a smaller LIMIT, or raise limits.live_result")
}

// reserveMemory counts the result, and a quarter more for its earlier versions and their changes.
func (r *liveResult) reserveMemory() error { return r.memory.Resize(r.output.Memory() / 4 * 5) }

// close releases the result's inputs. A complete result can be advanced again. A running build is
// abandoned and must start again, because output has only some of the rows. close is idempotent.
func (r *liveResult) close() {
	r.started, r.torn = r.complete(), false
	r.stopBuild()
	r.stopSelection()
	r.closeTail()
	r.skim, r.dense, r.unapplied = nil, false, nil
}

// largeStep is the number of changes in a step that probably exceeds the budget, because one entry does.
const largeStep = 10_000

func (r *liveResult) closeTail() {
	if r.tail != nil {
		r.tail.Close()
		r.tail = nil
	}
}
