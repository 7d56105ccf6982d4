package link

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

const (
	quickJob        = 100 * time.Millisecond // a job that ends sooner needs no request for its lease
	shortestRenewal = time.Second
	extendedAfter   = 2    // renewals after which the time that the handler has set is past
	longestError    = 2000 // characters that are recorded with a job
)

// lease is a worker's hold on a job. Every update of the job changes its offset, but only TAKE
// counts an attempt, so the worker holds the job for as long as the number of attempts is the same.
type lease struct {
	Job      int64     `json:"_job"`
	Offset   int64     `json:"_offset"`
	Attempts int       `json:"_attempts"`
	Due      time.Time `json:"_due"`

	length    time.Duration // of the lease, if the handler has used a notable part of it
	updated   error         // the conflict that has revealed an update by the handler
	distant   bool          // the last update has set a time at least half a lease away
	outlasted int           // renewals since a distant update
	queue     string        // quoted
	exec      func(sql string, options ...Option) ([]wire.Result, error)
}

func (l *lease) held() string {
	return fmt.Sprintf("WHERE _job = %d AND _attempts = %d", l.Job, l.Attempts)
}

func (l *lease) unchanged() string {
	return fmt.Sprintf("WHERE _job = %d AND _offset = %d", l.Job, l.Offset)
}

func isConflict(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && refusal.Code == "version_conflict"
}

// during renews the lease while handle runs. It returns the error of the last renewal.
func (l *lease) during(ctx context.Context, handle func()) (err error) {
	ctx, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- l.renew(ctx) }()
	defer func() {
		stop()
		err = <-ended
	}()
	handle()
	return nil
}

// renew extends the lease whenever less than 45 % of it remains, until ctx ends. It does not
// shorten a lease that the handler has extended, and compares times only on the server.
func (l *lease) renew(ctx context.Context) (err error) {
	var length time.Duration
	waited := time.Duration(0)
	for pause := quickJob; wait(ctx, pause) == nil; {
		waited += pause
		if length == 0 {
			var now int64
			pause = shortestRenewal
			if err = l.scan([]*int64{&now}, "SELECT epoch_ms(now())"); err == nil {
				left := l.Due.Sub(time.UnixMilli(now))
				length = max(left+waited, shortestRenewal)
				pause = length / 10
			}
			continue
		}
		pause, l.length = length/5, length
		err = l.whileHeld(func() error { return l.extend(length, length/20*9) })
		if err == nil && l.distant {
			l.outlasted++
		}
	}
	if isConflict(err) {
		return nil
	}
	return err
}

// extend restores the length of the lease if less than a minimum remains, or returns a conflict.
func (l *lease) extend(length, minimum time.Duration) error {
	return l.scan([]*int64{&l.Offset}, "UPDATE "+l.queue+" SET _due = now() + $1::INTERVAL "+l.unchanged()+" AND _due < now() + $2::INTERVAL RETURNING _offset",
		Params(interval(length), interval(minimum)))
}

// whileHeld repeats a write for as long as it conflicts with an update by the handler.
func (l *lease) whileHeld(write func() error) error {
	for {
		err := write()
		tried := l.Offset
		if !isConflict(err) {
			return err
		}
		var distant int64
		sql := "SELECT _offset, CASE WHEN _due >= _timestamp + $1::INTERVAL THEN 1 ELSE 0 END FROM " + l.queue + " " + l.held()
		if err := l.scan([]*int64{&l.Offset, &distant}, sql, Params(interval(l.length/2)), AtLeast("latest")); err != nil {
			return err
		}
		if l.Offset == tried {
			return err
		}
		l.updated, l.distant, l.outlasted = err, distant == 1, 0
	}
}

// acknowledge deletes the job and commits the effect, unless another worker has taken the job. A
// handler that updates its job and returns no effect has postponed it, unless the update was a mere
// extension: it set a distant time, and the handler was still running at that time.
func (l *lease) acknowledge(effect Effect) error {
	return l.whileHeld(func() error {
		if l.updated != nil && effect.SQL == "" && l.outlasted < extendedAfter {
			return l.updated
		}
		if effect.SQL != "" && l.length > 0 { // a later renewal would invalidate the transaction
			_ = l.extend(l.length, l.length/10*9) // the transaction reports a lasting error
		}
		_, err := l.exec(fmt.Sprintf("BEGIN; DELETE FROM %s %s; %s\n; COMMIT", l.queue, l.unchanged(), effect.SQL), Params(effect.Params...))
		return err
	})
}

// postpone makes the job due after a delay and records the cause, unless the lease is lost or the
// handler has updated it.
func (l *lease) postpone(delay time.Duration, cause error) error {
	if l.updated != nil {
		return nil //nolint:nilerr // the update of the handler remains
	}
	update, text := "UPDATE "+l.queue+" SET _due = now() + $1::INTERVAL", []rune(cause.Error())
	_, err := l.exec(update+", _error = $2 "+l.unchanged(), Params(interval(delay), string(text[:min(len(text), longestError)])))
	if err != nil && !isConflict(err) && !mayPass(err) { // the queue may lack the column, or the user the privilege
		_, err = l.exec(update+" "+l.unchanged(), Params(interval(delay)))
	}
	if isConflict(err) {
		return nil
	}
	return err
}

// scan sets values to the integers that a statement returns, if it returns a row.
func (l *lease) scan(values []*int64, sql string, options ...Option) error {
	results, err := l.exec(sql, options...)
	if err != nil || len(results) == 0 || len(results[0].Rows) == 0 {
		return err
	}
	for i, n := range values {
		if *n, err = strconv.ParseInt(string(results[0].Rows[0][i]), 10, 64); err != nil {
			return err
		}
	}
	return nil
}

func interval(d time.Duration) string { return fmt.Sprintf("%d milliseconds", d.Milliseconds()) }
