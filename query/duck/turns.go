package duck

import (
	"context"
	"time"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/system/clock"
)

// taskPause is how long a query waits if DuckDB's own threads have all of its tasks. The C API has no
// function that waits for a task.
const taskPause = time.Millisecond

// takesTurns reports whether the queries of c wait for the processors. Work on the mirrors holds locks,
// a nested query runs in the turn of the outer one, and a query on remote files mostly waits.
func (c *Conn) takesTurns() bool { return c.slotted && c.unread == nil }

// openInTurns is open. While the processors are busy, it first runs the tasks of the statement one by one,
// until only its output remains to be computed.
func (r *Rows) openInTurns() (err error) {
	if !r.conn.takesTurns() {
		return r.open()
	}
	finish := func() { err = r.open() }
	admission.Offload(r.ctx, func() bool {
		switch capi.PendingExecuteTask(r.pending) {
		case capi.PendingStateResultNotReady:
			return false
		case capi.PendingStateNoTasksAvailable:
			clock.Sleep(context.Background(), taskPause)
			return false
		case capi.PendingStateError:
			err = r.conn.failed(r.ctx, capi.PendingError(r.pending))
		case capi.PendingStateResultReady:
			finish()
		}
		return true
	}, finish)
	return err
}

// fetchInTurn is fetch for the chunks after the first. DuckDB computes them as they are read.
func (r *Rows) fetchInTurn() (more bool, err error) {
	if !r.conn.takesTurns() {
		return r.fetch()
	}
	finish := func() { more, err = r.fetch() }
	admission.Offload(r.ctx, func() bool {
		finish()
		return true
	}, finish)
	return more, err
}
