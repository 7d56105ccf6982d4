package load

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/history"
)

const (
	streams = 4
	stall   = 1300 * time.Millisecond // longer than the lease

	// Jobs and their results share a table, because a transaction writes to one Raft group.
	createQueue = `CREATE TABLE IF NOT EXISTS tasks (stream TEXT, version BIGINT, job TEXT, done BOOLEAN,
			PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE QUEUE IF NOT EXISTS jobs WITH (lease = '1s', attempts = 1000000, ordered_by = 'stream') AS
			SELECT stream, job FROM tasks WHERE NOT done`
)

func appendTask(op *history.Op) string {
	return fmt.Sprintf("INSERT INTO tasks (stream, job, done) VALUES ('%s', '%s', %t)", op.Key, op.Value, op.Kind == history.Complete)
}

func (w *writer) enqueue(ctx context.Context) {
	op := &history.Op{Kind: history.Enqueue, Key: strconv.Itoa(w.rnd.IntN(streams)), Value: strconv.Itoa(w.seq)}
	w.commit(ctx, op, appendTask(op))
}

// work completes jobs until there are none. It has no idempotency key, so only the lease prevents
// duplicates.
func (w *writer) work(ctx context.Context) {
	for {
		take := w.begin(&history.Op{Kind: history.Take})
		results, err := w.attempt(ctx, take, wire.SQLRequest{SQL: "TAKE 2 FROM jobs WAIT '1s'"}, nil)
		w.end(take, verdict(err), err)
		if err != nil || len(results[0].Rows) == 0 {
			w.node = w.rnd.IntN(len(w.load.targets))
			return
		}
		if w.rnd.IntN(12) == 0 && !w.load.isCalm() {
			pause(ctx, stall)
		}
		for _, job := range results[0].Rows { // stream, job, _job, _due, _attempts, _offset
			op := w.begin(&history.Op{Kind: history.Complete, Key: text(job[0]), Value: text(job[1])})
			sql := fmt.Sprintf("BEGIN; DELETE FROM jobs WHERE _job = %s AND _offset = %s; %s; COMMIT", job[2], job[5], appendTask(op))
			_, err := w.attempt(ctx, op, wire.SQLRequest{SQL: sql}, nil)
			w.end(op, verdict(err), err)
		}
	}
}

// ReadTasks waits until the workers have emptied the queue, and returns the jobs and results that
// one node has, ordered by stream and version. It must follow Quiesce.
func (l *Load) ReadTasks(ctx context.Context, node int) (tasks []history.Task, err error) {
	if !l.hasViews {
		return nil, nil
	}
	const read = "SELECT stream, job, done FROM tasks ORDER BY stream, version;"
	r, err := l.await(ctx, l.targets[node], read+"SELECT job FROM jobs;"+read, func(r []wire.Result) bool {
		return len(r[1].Rows) == 0 && len(r[0].Rows) == len(r[2].Rows)
	})
	if err != nil {
		return nil, fmt.Errorf("read tasks at node %d: %w", l.targets[node].ID, err)
	}
	for _, row := range r[0].Rows {
		tasks = append(tasks, history.Task{Stream: text(row[0]), Job: text(row[1]), Done: text(row[2]) == "true"})
	}
	return tasks, nil
}
