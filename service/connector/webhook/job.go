package webhook

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

// leaseMargin is the part of a lease that must remain for the acknowledgment.
const leaseMargin = 5 * time.Second

// job is a job that was taken.
type job struct {
	queue         *catalog.Table
	number, lease datum.Value // _job and _offset
	attempt       int
	data          []byte // the columns of the query as a JSON object
}

// id is the same in all attempts. It depends on the data, because a restored queue uses its numbers again.
func (j *job) id() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%d %d %s %s", j.queue.ID, j.queue.Created, j.number, j.data))
	return fmt.Sprintf("msg_%x", sum[:16])
}

// taken is the sink of TAKE.
type taken struct {
	result.Rows
	queue   *catalog.Table
	columns []result.Column
	jobs    []*job
}

func (t *taken) Begin(columns []result.Column) error {
	t.columns = columns
	return nil
}

func (t *taken) Row(values []datum.Value) error {
	own := slices.IndexFunc(t.columns, func(c result.Column) bool { return c.Name == catalog.JobColumn }) // then _due, _attempts and _offset
	j := &job{queue: t.queue, number: values[own], attempt: int(values[own+2].Int()), lease: values[len(values)-1], data: []byte{'{'}}
	for i, v := range values[:own] {
		if i > 0 {
			j.data = append(j.data, ',')
		}
		j.data = datum.AppendJSON(append(datum.AppendJSON(j.data, datum.TextOf(t.columns[i].Name)), ':'), v)
	}
	j.data, t.jobs = append(j.data, '}'), append(t.jobs, j)
	return nil
}

func (d *deliverer) take(ctx context.Context, most int) (_ []*job, err error) {
	var out taken
	if out.queue, err = d.queue(); err == nil {
		err = d.run(ctx, "TAKE $1 FROM {queue} WAIT '30 seconds'", &out, datum.IntOf(datum.Integer, int64(most)))
	}
	return out.jobs, err
}

// deliver makes one attempt, and records its outcome in the queue.
func (d *deliverer) deliver(ctx context.Context, j *job) error {
	if d.throttle.paused() { // the pause began while TAKE was waiting
		return unlessOvertaken(d.postpone(ctx, j, 0, j.attempt-1, nil))
	}
	if needed := d.client.Timeout + leaseMargin; time.Duration(j.queue.Derived.Queue.Lease) < needed {
		if err := d.postpone(ctx, j, needed, j.attempt, nil); err != nil {
			return unlessOvertaken(err)
		}
	}
	body := fmt.Appendf(nil, `{"type":%s,"data":%s}`, datum.AppendJSON(nil, datum.TextOf(cmp.Or(d.Option("type"), j.queue.Name))), j.data)
	failure := d.send(ctx, j.id(), body, d.Clock.Now())
	interrupted := ctx.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaseMargin)
	defer cancel()
	refused, _ := errors.AsType[*refusal](failure)
	switch {
	case failure == nil:
		d.throttle.succeed()
		d.Count(1)
		d.Enter(connectordef.Running)
		return unlessOvertaken(d.run(ctx, "DELETE FROM {queue} WHERE _job = $1 AND _offset = $2", new(result.Buffer), j.number, j.lease))
	case interrupted:
		return unlessOvertaken(d.postpone(ctx, j, 0, j.attempt-1, nil))
	case refused != nil && refused.status == http.StatusGone:
		_ = d.postpone(ctx, j, 0, j.attempt-1, failure) // otherwise the lease ends
		return connector.Stopf("%v", failure).WithHint("it wants no further messages; correct the url, or run ALTER WEBHOOK ... ENABLE")
	}
	d.NoteError(failure)
	if refused.reportsOverload() && !d.throttle.slowDown(refused.retryAfter) { // a pause costs only one attempt
		return unlessOvertaken(d.postpone(ctx, j, refused.retryAfter, j.attempt-1, failure))
	}
	return unlessOvertaken(d.postpone(ctx, j, d.delayAfter(j, refused), j.attempt, failure))
}

// delayAfter returns the pause after a failed attempt. refused may be nil.
func (d *deliverer) delayAfter(j *job, refused *refusal) time.Duration {
	if j.attempt >= j.queue.Derived.Queue.Attempts {
		return 0 // parks the job
	}
	delay := d.delays[min(j.attempt, len(d.delays))-1]
	delay += rand.N(delay/10 + 1)
	if refused != nil {
		return max(delay, refused.retryAfter)
	}
	return delay
}

// postpone sets when a job is due again, and its attempts. It records failure unless that is nil.
func (d *deliverer) postpone(ctx context.Context, j *job, delay time.Duration, attempts int, failure error) error {
	set := "_due = $3, _attempts = $4"
	params := []datum.Value{j.number, j.lease, datum.IntOf(datum.TimestampTZ, d.Clock.Now().Add(delay).UnixMicro()), datum.IntOf(datum.Integer, int64(attempts))}
	if columns := j.queue.Schema().Columns; failure != nil && columns[len(columns)-1].Name == catalog.ErrorColumn {
		set, params = set+", _error = $5", append(params, datum.TextOf(fmt.Sprintf("%.500s", failure)))
	}
	renew := result.Rows(func(row []datum.Value) error {
		j.lease = row[0]
		return nil
	})
	return d.run(ctx, "UPDATE {queue} SET "+set+" WHERE _job = $1 AND _offset = $2 RETURNING _offset", renew, params...)
}

// unlessOvertaken ignores that somebody else has changed or deleted a job.
func unlessOvertaken(err error) error {
	if problem.Is(err, problem.VersionConflict) {
		return nil
	}
	return err
}
