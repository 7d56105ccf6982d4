package duck

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/cputime"
)

// interruptGrace is how long QueryInTime waits for an interrupted query to end.
const interruptGrace = 100 * time.Millisecond

// queried is what Conn.Query has returned.
type queried struct {
	rows *Rows
	err  error
	cost time.Duration // processor time of the calling thread
}

// QueryInTime is Query, but keeps the deadline of ctx even while DuckDB is in one long call of a
// function, which cannot be interrupted. The query then goes on until that call ends, and keeps its
// connection and its part of the user's share. After an error the snapshot may only be closed.
func (s *Snapshot) QueryInTime(ctx context.Context, sql string, params []datum.Value) (*Rows, error) {
	if _, timed := ctx.Deadline(); !timed {
		return s.Query(ctx, sql, params)
	}
	done := make(chan queried, 1)
	go func() {
		var q queried
		q.cost = cputime.OfGoroutine(func() { q.rows, q.err = s.Query(ctx, sql, params) })
		done <- q
	}()
	select {
	case q := <-done:
		s.meter.add(q.cost)
		return q.rows, q.err
	case <-ctx.Done():
	}
	select {
	case q := <-done:
		s.meter.add(q.cost)
		return q.rows, q.err
	case <-time.After(interruptGrace):
		s.abandoned = done
		return nil, ctx.Err()
	}
}

// closeLater closes s when its abandoned query has ended. DB.Close waits for that.
func (s *Snapshot) closeLater() {
	if q := <-s.abandoned; q.rows != nil {
		q.rows.Close()
	}
	s.db.dead.end(s.number) // first: DB.Close frees the sets once the connection is back
	s.release()
}
