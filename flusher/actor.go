package flusher

import (
	"context"
	"errors"
	"maps"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// Why a job's context is cancelled.
var (
	errKilled  = errors.New("cancelled by KILL JOB")
	errStopped = errors.New("the server was shut down")
	errDropped = problem.New(problem.UnknownTable, "the table was dropped")
	errDeposed = errors.New("interrupted by a change of leader")
)

// endedJobs is how many jobs that have ended the actor remembers; older ones are in system.jobs.
const endedJobs = 128

// actor owns the jobs. Everything in it belongs to the goroutine of loop, which takes one message
// at a time and never waits for a job, the log or a disk.
type actor struct {
	flusher *Flusher
	mailbox chan message
	jobs    map[string]*job
	active  map[task]*job // not ended
	ended   []string      // ids in jobs, oldest first
}

// message is one request to the actor. It must not block.
type message interface{ handle(a *actor) }

// loop handles messages until life is cancelled and every job has ended.
func (a *actor) loop(life context.Context) {
	defer close(a.flusher.ended)
	stop := life.Done()
	for stop != nil || len(a.active) > 0 {
		select {
		case m := <-a.mailbox:
			m.handle(a)
		case <-stop:
			stop = nil
			for _, j := range a.active {
				j.cancel(errStopped)
			}
		}
	}
}

// startJob asks for a job; the reply is a new one, or the one that is active already.
type startJob struct {
	kind  string
	full  bool
	table *catalog.Table
	aside bool // nobody waits for it
	purge bool // a purge waits for it, and sends leaveJob afterward
	slice bounds
	reply chan<- *job
}

func (m startJob) handle(a *actor) {
	work := task{kind: m.kind, table: m.table.ID, full: m.full}
	j := a.active[work]
	// A killed job will not do the work, and a running compaction does not cover the changes since its start.
	if j != nil && (errors.Is(context.Cause(j.context), errKilled) || m.full && j.status.State != Created) {
		a.active[task{kind: j.id}], j = j, nil
	}
	if j == nil {
		j = a.start(work, m.table, m.slice)
		j.aside.Store(m.aside)
	} else if !m.aside {
		j.aside.Store(false)
	}
	if m.purge {
		j.purges++
	} else {
		j.requested = true
	}
	m.reply <- j
}

func (a *actor) start(work task, t *catalog.Table, slice bounds) *job {
	f := a.flusher
	ctx, cancel := context.WithCancelCause(context.Background())
	if f.life.Err() != nil {
		cancel(errStopped)
	}
	id := newJobID(work.kind, f.options.Clock)
	j := &job{
		id: id, task: work, slice: slice, context: ctx, cancel: cancel, recorded: make(chan struct{}), done: make(chan struct{}),
		status: Status{
			ID: id, Kind: work.kind, Namespace: t.Namespace, Table: t.Name, State: Created, Location: manifest.TableFolder(t),
			Created: clock.Micros(f.options.Clock), Node: f.options.Node,
		},
	}
	a.jobs[id], a.active[work] = j, j
	go (&runner{flusher: f, job: j, status: j.status}).run()
	return j
}

// findJob asks for a job by its id; the reply is nil if the actor does not know it.
type findJob struct {
	id    string
	reply chan<- *job
}

func (m findJob) handle(a *actor) { m.reply <- a.jobs[m.id] }

// readStatus asks for the newest status of a job that the actor knows.
type readStatus struct {
	id    string
	reply chan<- *Status
}

func (m readStatus) handle(a *actor) {
	if j := a.jobs[m.id]; j != nil {
		s := j.status
		m.reply <- &s
		return
	}
	m.reply <- nil
}

// cancelJob cancels an active job.
type cancelJob struct {
	id         string
	restricted bool // see Flusher.Kill
	reply      chan<- cancellation
}

// cancellation is the reply to cancelJob. It is zero if there is no such job.
type cancellation struct {
	job     *job
	refusal error
}

func (m cancelJob) handle(a *actor) {
	switch j := a.jobs[m.id]; {
	case j == nil || j.status.State.Ended():
		m.reply <- cancellation{}
	case m.restricted && j.purges > 0:
		m.reply <- cancellation{refusal: problem.New(problem.Forbidden, "permission denied for job %q: a purge is waiting for it", m.id).
			WithHint("the owner of the purged table can kill the purge")}
	default:
		j.cancel(errKilled)
		m.reply <- cancellation{job: j}
	}
}

// leaveJob says that a purge no longer waits for a job. If the purge was killed, so is a job that
// nothing else needs.
type leaveJob struct {
	job    *job
	killed bool
}

func (m leaveJob) handle(*actor) {
	if m.job.purges--; m.killed && m.job.purges == 0 && !m.job.requested {
		m.job.cancel(errKilled)
	}
}

// jobStatus tells the actor how a job stands. The job's goroutine sends it; after a final state it
// ends.
type jobStatus struct {
	job    *job
	status Status
}

func (m jobStatus) handle(a *actor) {
	m.job.status = m.status
	if !m.status.State.Ended() {
		return
	}
	m.job.cancel(nil)
	maps.DeleteFunc(a.active, func(_ task, j *job) bool { return j == m.job })
	if a.ended = append(a.ended, m.status.ID); len(a.ended) > endedJobs {
		delete(a.jobs, a.ended[0])
		a.ended = a.ended[1:]
	}
	close(m.job.done)
}

// ask sends the message that build makes of a reply channel and returns the reply.
func ask[T any](ctx context.Context, f *Flusher, build func(reply chan<- T) message) (T, error) {
	var zero T
	reply := make(chan T, 1)
	select {
	case f.actor.mailbox <- build(reply):
	case <-f.ended:
		return zero, errShuttingDown()
	case <-ctx.Done():
		return zero, ended(ctx)
	}
	select {
	case r := <-reply:
		return r, nil
	case <-f.ended:
		return zero, errShuttingDown()
	case <-ctx.Done():
		return zero, ended(ctx)
	}
}

func errShuttingDown() error {
	return problem.New(problem.ShuttingDown, "the flusher has stopped").WithHint("retry after the server has restarted")
}

func ended(ctx context.Context) error {
	code := problem.Cancelled
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		code = problem.Timeout
	}
	return problem.New(code, "waiting for a flush job ended").Because(context.Cause(ctx))
}
