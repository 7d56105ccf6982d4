package pgsource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/system/clock"
)

// A table without a usable key is read by ranges of pages. They must share one snapshot, or a row that moves could be
// missed or read twice.

// horizon tells which transactions that snapshot shows.
type horizon struct {
	Snapshot snapshot      `json:"snapshot"`
	Position pglogrepl.LSN `json:"position,omitempty"` // takes the place of Snapshot, which a standby cannot print
}

func (h *horizon) shows(commit pglogrepl.LSN, xid uint32) bool {
	if h.Position != 0 {
		return commit < h.Position
	}
	return h.Snapshot.shows(xid)
}

// exported is a snapshot that a connection without locks keeps for the chunks.
type exported struct {
	*source
	horizon
	name string

	mu    sync.Mutex // guards the connection and ended
	ended error      // why the snapshot is gone
}

// exportSnapshot returns a snapshot that must be closed. The source ends it after ten seconds without a check.
func (s *settings) exportSnapshot(ctx context.Context, isStandby bool) (_ *exported, err error) {
	e := new(exported)
	if e.source, err = s.connect(ctx, isStandby); err != nil {
		return nil, err
	}
	if isStandby {
		var created pglogrepl.CreateReplicationSlotResult
		created, err = pglogrepl.CreateReplicationSlot(ctx, e.conn, newSlotName("copy"), plugin,
			pglogrepl.CreateReplicationSlotOptions{Temporary: true, SnapshotAction: "EXPORT_SNAPSHOT"})
		e.name = created.SnapshotName
		if err == nil {
			e.Position, err = pglogrepl.ParseLSN(created.ConsistentPoint)
		}
	} else {
		var rows [][]string
		rows, err = e.try(ctx, `BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ;
			SET idle_in_transaction_session_timeout = '10s'; SELECT pg_export_snapshot(), pg_current_snapshot()`)
		if err == nil {
			e.name, e.Snapshot = rows[0][0], parseSnapshot(rows[0][1])
		}
	}
	if err != nil {
		e.close(ctx)
		return nil, err
	}
	return e, nil
}

var errYielded = errors.New("a statement such as CREATE INDEX CONCURRENTLY has waited for its snapshot")

// check returns an error if e has ended. It ends e if a statement waits for that. None can in a standby, where a
// query would end e.
func (e *exported) check(ctx context.Context) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.isStandby || e.ended != nil {
		return e.ended
	}
	rows, err := e.try(ctx, `SELECT FROM pg_locks WHERE locktype = 'virtualxid' GROUP BY virtualxid HAVING bool_or(pid = pg_backend_pid()) AND bool_or(NOT granted)`)
	e.ended = err
	if len(rows) > 0 {
		e.ended = errYielded
		e.close(ctx)
	}
	return e.ended
}

// watch checks e until stop is called, because a chunk can take long on a slow network.
func (e *exported) watch(ctx context.Context) (stop func()) {
	const interval = 100 * time.Millisecond
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ctx.Err() == nil && e.check(ctx) == nil {
			clock.Sleep(ctx, interval)
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// readByPage reads all rows. Nothing counts before its last note.
func (r *reader) readByPage(ctx context.Context, s *source) error {
	t, sel, next := r.target, r.selection, r.note
	if s.isStandby {
		r.status.setObstacle(s.slotObstacle(), nil)
	}
	e, err := r.exportSnapshot(ctx, s.isStandby)
	if err != nil {
		return err
	}
	r.status.setObstacle("", nil)
	defer e.close(ctx)
	defer e.watch(ctx)()
	rows, err := s.try(ctx, "SELECT coalesce(max(pg_relation_size(leaf)), 0) / current_setting('block_size')::int FROM unnest('{"+t.leafOIDs()+"}'::oid[]) leaf")
	if err != nil {
		return err
	}
	pages, _ := strconv.Atoi(rows[0][0]) // the source has printed it
	next.Rows, next.After, next.Horizon, next.Read, r.size = 0, nil, &e.horizon, true, 1
	b, places := r.spool.NewBatch(t.OID, false), t.keyPlaces()
	b.ClearRows()
	for first := 0; ; {
		end := first + r.size
		if s.release() < 14 { // it would scan the table for each range
			end = pages
		}
		query := fmt.Sprintf("SELECT %s FROM %s WHERE ctid >= '(%d,0)' AND ctid < '(%d,0)' AND %s AND %s",
			strings.Join(sel.columns, ", "), sel.from, first, end, sel.leaves, cmp.Or(sel.filter, "true"))
		begin := "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT " + sqlquote.String(e.name)
		positions, err := r.fetch(ctx, s, begin, query, func(row [][]byte) (err error) {
			next.Rows++
			r.put(b, row, places, next.Rows)
			if b.Size() > chunkBytes {
				err, b = b.Commit(), r.spool.NewBatch(t.OID, false)
			}
			return err
		})
		if err != nil {
			return cmp.Or(e.check(ctx), err)
		}
		if first = end; first >= pages {
			return r.hold(b, next, positions)
		}
		r.status.setRows(next.Rows)
	}
}

// leafOIDs returns the OIDs of the relations that have the rows of t, with commas.
func (t *table) leafOIDs() string {
	oids := make([]string, len(t.leaves))
	for i, leaf := range t.leaves {
		oids[i] = formatOID(leaf.OID)
	}
	return strings.Join(oids, ",")
}
