package pgsource

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/service/connector"
	"kalamlog.dev/kalam/service/connector/pgsource/copystore"
)

// readPause separates the attempts to read a table that is locked or changing.
const readPause = 200 * time.Millisecond

const readHint = "the role needs USAGE on its schema, SELECT on it, and BYPASSRLS if it has row security"

// reading is the goroutine that reads the rows of a copy.
type reading struct {
	cancel context.CancelFunc
	done   chan struct{}

	// These are valid once done is closed.
	note   note
	readBy uint64
	err    error

	mu             sync.Mutex
	rows, estimate int
	obstacle       string // that will pass
	trouble        error  // that the operator has to remove
}

// stop accepts nil.
func (r *reading) stop() {
	if r != nil {
		r.cancel()
		<-r.done
	}
}

func (r *reading) setRows(rows int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rows, r.obstacle, r.trouble = rows, "", nil
}

func (r *reading) setObstacle(obstacle string, trouble error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.obstacle, r.trouble = obstacle, trouble
}

func (r *reading) progress() (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.TrimSuffix(fmt.Sprintf("%d of about %d rows, %s", r.rows, max(r.rows, r.estimate), r.obstacle), ", "), r.trouble
}

// reader is the state of a reading.
type reader struct {
	note
	*settings
	target *table
	status *reading
	pool   chan *source
	spool  *copystore.Spool
	clock  clock.Clock
	logger *slog.Logger
	exact  bool // see copier

	selection *selection // nil until it is known
	size      int        // of the next chunk
	largest   int        // that the source allows
	held      []chunk
	flushTime time.Duration // within which the source flushes a commit
	tuple     tuple
	encoded   []byte
}

// read starts to read the rows that a copy lacks.
func (c *copier) read(ctx context.Context, t *tableCopy) {
	f := c.follower
	status := &reading{done: make(chan struct{}), rows: t.Rows, estimate: t.target.estimate()}
	r := &reader{
		note: t.note, settings: f.settings, target: t.target, status: status, pool: c.pool, spool: c.spool, clock: f.Clock,
		exact: c.exact[t.target.OID] || !t.target.hasOrderedKey(), size: firstChunk, largest: math.MaxInt32, logger: f.Logger,
	}
	t.reading = status
	ctx, status.cancel = context.WithCancel(ctx)
	c.readers.Go(func() {
		defer f.poke()
		defer close(status.done)
		status.err = r.run(ctx)
		status.note, status.readBy = r.note, f.surveyor.begun.Load()
	})
}

func (r *reader) run(ctx context.Context) (err error) {
	defer connector.Recover(&err)
	if err := r.awaitWriters(ctx); err != nil {
		return err
	}
	if r.After == nil && !r.Read {
		if err := r.connected(ctx, r.takeFloor); err != nil {
			return err
		}
	}
	for !r.Read || len(r.held) > 0 {
		err := r.connected(ctx, r.step)
		switch {
		case err == nil && !r.Read, errors.Is(err, errTooLarge):
			continue
		case isBadData(err):
			return &tableError{oid: r.target.OID, fault: connector.Stopf("cannot read table %s: %v", r.target, err).
				WithHint("correct the row in the source, and run ALTER SUBSCRIPTION ... ENABLE")}
		case isPassing(err), errors.Is(err, errMoved):
			r.status.setObstacle("waiting for a migration", nil)
		case errors.Is(err, errYielded):
			r.logger.Warn("the copy of a table without a usable key starts again", "table", r.target.String(), "reason", err)
			r.status.setObstacle("starting again, because "+err.Error(), nil)
		case isRefusal(err):
			trouble := fmt.Errorf("cannot read table %s: %w", r.target, err)
			if hasState(err, insufficientPrivilege) {
				trouble = connector.WithHint(trouble, readHint)
			}
			r.status.setObstacle("", trouble)
			clock.Sleep(ctx, time.Second)
		case err != nil:
			return fmt.Errorf("copy table %s: %w", r.target, err)
		}
		if (err != nil || len(r.held) > 0) && !clock.Sleep(ctx, readPause) {
			return ctx.Err()
		}
	}
	return nil
}

// connected lends a connection to f, and ends any transaction that f has left open.
func (r *reader) connected(ctx context.Context, f func(context.Context, *source) error) (err error) {
	var s *source
	select {
	case s = <-r.pool:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { r.pool <- s }()
	if s == nil || s.conn.IsClosed() {
		if s, err = r.connect(ctx, false); err != nil {
			return fmt.Errorf("%v", err) //nolint:errorlint // it is no refusal of this table
		}
	}
	if err = f(ctx, s); err != nil {
		if _, err := s.try(ctx, "ROLLBACK; CLOSE ALL"); err != nil {
			s.close(ctx)
		}
	}
	return err
}

func (r *reader) step(ctx context.Context, s *source) (err error) {
	if r.Read {
		rows, err := s.query(ctx, "SELECT "+positionsSQL)
		if err != nil {
			return err
		}
		return r.release(rows[0][1])
	}
	if r.selection == nil {
		if r.selection, err = s.selectionOf(ctx, r.target); err != nil {
			return err
		}
	}
	if r.exact {
		return r.readByPage(ctx, s)
	}
	return r.readByKey(ctx, s)
}

// awaitWriters waits for the transactions that have already written to the table. Their commits may precede the
// first change that is collected, or their changes the publication of the table, while no snapshot shows them yet.
// A standby does not know their locks, and waits for all.
func (r *reader) awaitWriters(ctx context.Context) error {
	var ended string // a query whose only value is "t" when they have
	err := r.connected(ctx, func(ctx context.Context, s *source) error {
		rows, err := s.query(ctx, `WITH locks AS MATERIALIZED (TABLE pg_locks)
			SELECT string_agg(DISTINCT x.transactionid::text, ','), pg_snapshot_xmax(pg_current_snapshot())
			FROM locks l JOIN locks x USING (virtualtransaction)
			WHERE l.relation = ANY ('{%s}') AND l.mode = 'RowExclusiveLock' AND l.database = (SELECT oid FROM pg_database WHERE datname = current_database())
				AND x.locktype = 'transactionid' AND x.mode = 'ExclusiveLock'`, r.target.leafOIDs())
		r.flushTime = s.flushTime
		if err == nil && s.isStandby {
			ended = fmt.Sprintf("SELECT pg_snapshot_xmin(pg_current_snapshot()) >= '%s'", rows[0][1])
		} else if err == nil && rows[0][0] != "" {
			ended = "SELECT NOT EXISTS (SELECT FROM pg_locks WHERE transactionid = ANY ('{" + rows[0][0] + "}') AND mode = 'ExclusiveLock')"
		}
		return err
	})
	for pause := time.Millisecond; err == nil && ended != ""; pause = min(4*pause, readPause) {
		clock.Sleep(ctx, pause)
		r.status.setObstacle("waiting for the open transactions of the source", nil)
		err = r.connected(ctx, func(ctx context.Context, s *source) error {
			rows, err := s.query(ctx, "%s", ended)
			if err == nil && rows[0][0] == "t" {
				ended = ""
			}
			return err
		})
	}
	return err
}

// takeFloor sets Floor before the first chunk. A standby does not list its open transactions, but knows the oldest.
func (r *reader) takeFloor(ctx context.Context, s *source) error {
	rows, err := s.query(ctx, `SELECT CASE WHEN pg_is_in_recovery() THEN format('%%s:%%1$s:', pg_snapshot_xmin(s)) ELSE s::text END FROM pg_current_snapshot() s`)
	if err == nil {
		floor := parseSnapshot(rows[0][0])
		r.Floor = &floor
	}
	return err
}

// hold takes a chunk with the note that follows from it. state begins with the values of positionsSQL.
func (r *reader) hold(b *copystore.Batch, next note, state []string) error {
	shown, err := pglogrepl.ParseLSN(state[0])
	if err != nil {
		return err
	}
	next.writeTo(b)
	r.note, r.held = next, append(r.held, chunk{b, shown, r.clock.Now()})
	r.status.setRows(next.Rows)
	return r.release(state[1])
}

// release writes the chunks whose commits the source has flushed. Other WAL may stay in its buffers for long.
func (r *reader) release(flushedText string) error {
	flushed, err := pglogrepl.ParseLSN(flushedText)
	for err == nil && len(r.held) > 0 && (r.held[0].shown <= flushed || clock.Elapsed(r.held[0].at, r.clock.Now(), r.flushTime)) {
		err, r.held = r.held[0].batch.Commit(), slices.Delete(r.held, 0, 1)
	}
	return err
}
