// Package job runs flushes, compactions and repairs as jobs. A single actor starts and cancels them,
// and every state of a job is written to system.jobs. The work itself is supplied by the caller.
package job

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// The causes with which a job's context is canceled.
var (
	ErrKilled  = errors.New("cancelled by KILL JOB")
	errStopped = errors.New("the server was shut down")
	errDeposed = errors.New("interrupted by a change of leader")
)

// endedJobs is how many jobs that have ended the actor remembers; older ones are in system.jobs.
const endedJobs = 128

// Options configures an Actor. All fields are required.
type Options struct {
	Mailbox   int                               // messages that wait for the actor
	Work      func(context.Context, *Run) error // does a job
	Ended     func(State, error)                // is told the outcome of each job
	KillPurge func(ctx context.Context, id string) error
}

// Actor owns the jobs. It is safe for concurrent use.
type Actor struct {
	node     *host.Node
	options  Options
	life     context.Context // kept because jobs outlive the requests that start them
	mailbox  chan func()     // the messages must not block
	stopped  chan struct{}
	watchers sync.WaitGroup
	lateEnds lateEnds
	redoing  sync.Mutex // prevents a job from being both killed and repeated

	// Only the goroutine of Loop uses these. It never waits for a job, the log or a disk.
	jobs   map[string]*Job
	active map[Task]*Job // not ended
	ended  []string      // IDs in jobs, oldest first
}

// NewActor returns an Actor whose jobs end with life. The caller runs its Loop.
func NewActor(life context.Context, n *host.Node, o Options) *Actor {
	return &Actor{
		node: n, options: o, life: life, mailbox: make(chan func(), o.Mailbox), stopped: make(chan struct{}),
		jobs: map[string]*Job{}, active: map[Task]*Job{},
	}
}

// Loop handles messages until life is cancelled and every job has ended.
func (a *Actor) Loop() {
	defer a.watchers.Wait()
	defer close(a.stopped)
	stop := a.life.Done()
	for stop != nil || len(a.active) > 0 {
		select {
		case handle := <-a.mailbox:
			handle()
		case <-stop:
			stop = nil
			for _, j := range a.active {
				j.cancel(errStopped)
			}
		}
	}
}

// ask calls handle in the actor's goroutine.
func ask[T any](ctx context.Context, a *Actor, handle func() T) (T, error) {
	var zero T
	reply := make(chan T, 1)
	select {
	case a.mailbox <- func() { reply <- handle() }:
	case <-a.stopped:
		return zero, errShuttingDown()
	case <-ctx.Done():
		return zero, WaitError(ctx)
	}
	select {
	case r := <-reply:
		return r, nil
	case <-a.stopped:
		return zero, errShuttingDown()
	case <-ctx.Done():
		return zero, WaitError(ctx)
	}
}

func errShuttingDown() error {
	return problem.New(problem.ShuttingDown, "the flusher has stopped").WithHint("retry after the server has restarted")
}

// WaitError returns the error of a wait for a job that ctx has ended.
func WaitError(ctx context.Context) error {
	code := problem.Cancelled
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		code = problem.Timeout
	}
	return problem.New(code, "waiting for a flush job ended").Because(context.Cause(ctx))
}

// Task identifies the work of a job. A request for an active task gets its job.
type Task struct {
	Kind  string
	Table log.TableID
	Full  bool // a compaction that also does work of little benefit, or a repair that may lose data
}

// Slice limits a flush to some partitions, and to the changes before an offset in each.
type Slice map[log.PartitionID]log.Offset

// Request asks for a job.
type Request struct {
	Kind       string
	Table      *catalog.Table
	Full       bool  // see Task
	Background bool  // no caller waits for the job
	Slice      Slice // set for a flush that frees space, which also runs on a full disk

	purge bool // a purge waits for the job
}

// Job is one run of a task. The actor creates it; its own goroutine runs it.
type Job struct {
	id string

	// of the job's work; kept because the job outlives the request that started it
	context context.Context

	cancel     context.CancelCauseFunc
	recorded   chan struct{} // closed once the job is in system.jobs, or has failed to get there
	done       chan struct{} // closed after the last status
	status     Status        // the actor's copy, the newest it was told
	background atomic.Bool   // no caller waits for it

	// Only the actor uses these.
	purges    int  // that wait for it
	requested bool // by anything other than a purge
}

// Background reports whether no caller waits for j.
func (j *Job) Background() bool { return j.background.Load() }

// Canceled is closed when j is told to stop, or has ended.
func (j *Job) Canceled() <-chan struct{} { return j.context.Done() }

// Await waits until j has ended.
func (j *Job) Await(ctx context.Context) error {
	select {
	case <-j.done:
		return nil
	case <-ctx.Done():
		return WaitError(ctx)
	}
}

// Start starts a job, and returns its id once it is in system.jobs.
func (a *Actor) Start(ctx context.Context, q Request) (string, error) {
	j, err := a.Submit(ctx, q)
	if err != nil {
		return "", err
	}
	select {
	case <-j.recorded:
		return j.id, nil
	case <-ctx.Done():
		return "", WaitError(ctx)
	}
}

// Submit returns a new job, or the active one that does the same work.
func (a *Actor) Submit(ctx context.Context, q Request) (*Job, error) {
	if t := q.Table; t.ID < catalog.FirstUserTable {
		return nil, problem.New(problem.Unsupported, "%s is a system table: it is not flushed", t.QualifiedName())
	}
	if err := a.node.Room(); err != nil && q.Slice == nil {
		return nil, err
	}
	return ask(ctx, a, func() *Job { return a.join(q) })
}

func (a *Actor) join(q Request) *Job {
	work := Task{Kind: q.Kind, Table: q.Table.ID, Full: q.Full}
	j := a.active[work]
	// A killed job will not do the work, and a running compaction does not cover the changes since its start.
	if j != nil && (errors.Is(context.Cause(j.context), ErrKilled) || q.Full && j.status.State != Created) {
		a.active[Task{Kind: j.id}], j = j, nil
	}
	if j == nil {
		j = a.launch(work, q.Table, q.Slice)
		j.background.Store(q.Background)
	} else if !q.Background {
		j.background.Store(false)
	}
	if q.purge {
		j.purges++
	} else {
		j.requested = true
	}
	return j
}

func (a *Actor) launch(work Task, t *catalog.Table, slice Slice) *Job {
	ctx, cancel := context.WithCancelCause(context.Background())
	if a.life.Err() != nil {
		cancel(errStopped)
	}
	s := NewStatus(a.node, work.Kind, t)
	j := &Job{id: s.ID, status: s, context: ctx, cancel: cancel, recorded: make(chan struct{}), done: make(chan struct{})}
	a.jobs[s.ID], a.active[work] = j, j
	go (&Run{Task: work, Slice: slice, Status: s, node: a.node, actor: a, job: j}).run()
	return j
}

// leave notes that a purge no longer waits for j. If the purge was killed, so is a job that nothing
// else needs.
func (j *Job) leave(killed bool) {
	j.purges--
	if killed && j.purges == 0 && !j.requested {
		j.cancel(ErrKilled)
	}
}

// RunForPurge submits a job and waits for its end. Only administrators can kill the job meanwhile.
func (a *Actor) RunForPurge(ctx context.Context, q Request) (Status, error) {
	q.purge = true
	// The reply must arrive, or the job would count this purge forever.
	j, err := a.Submit(context.WithoutCancel(ctx), q)
	if err != nil {
		return Status{}, err
	}
	s, err := a.Wait(ctx, j.id)
	killed := errors.Is(context.Cause(ctx), ErrKilled)
	select {
	case a.mailbox <- func() { j.leave(killed) }:
	case <-a.stopped:
	}
	return s, err
}

// update takes a status from the job's goroutine.
func (a *Actor) update(j *Job, s Status) {
	j.status = s
	if !s.State.Ended() {
		return
	}
	j.cancel(nil)
	maps.DeleteFunc(a.active, func(_ Task, other *Job) bool { return other == j })
	if a.ended = append(a.ended, s.ID); len(a.ended) > endedJobs {
		delete(a.jobs, a.ended[0])
		a.ended = a.ended[1:]
	}
	close(j.done)
}

// Kill cancels a job and returns when it has ended: cancelled, or completed if it was just about to
// be. The error is a *problem.Error UnknownJob if no such job is active. A restricted caller, which is
// any but an administrator, gets Forbidden for a job for which a purge is waiting.
func (a *Actor) Kill(ctx context.Context, id string, restricted bool) error {
	var killed *Job
	forbidden, err := ask(ctx, a, func() bool {
		switch j := a.jobs[id]; {
		case j == nil || j.status.State.Ended():
		case restricted && j.purges > 0:
			return true
		default:
			j.cancel(ErrKilled)
			killed = j
		}
		return false
	})
	switch {
	case err != nil:
		return err
	case forbidden:
		return problem.New(problem.Forbidden, "permission denied for job %q: a purge is waiting for it", id).
			WithHint("the owner of the purged table can kill the purge")
	case killed == nil:
		return a.killStored(ctx, id)
	}
	return killed.Await(ctx)
}

// killStored cancels a job that the actor does not run: a purge, or one that has yet to be repeated.
func (a *Actor) killStored(ctx context.Context, id string) error {
	a.redoing.Lock()
	defer a.redoing.Unlock()
	s, err := Load(a.node, id)
	switch {
	case err != nil:
		return err
	case s.State == Failed:
		return problem.New(problem.UnknownJob, "there is no active job %q", id).WithHint("it has failed: %s", s.Error)
	case !s.needsActor():
		return a.options.KillPurge(ctx, id)
	}
	s.State, s.Error, s.Finished = Cancelled, ErrKilled.Error(), a.node.Now()
	return Record(ctx, a.node, &s)
}

// Wait returns the final status of a job once it has ended.
func (a *Actor) Wait(ctx context.Context, id string) (Status, error) {
	j, err := a.Find(ctx, id)
	if j != nil {
		err = j.Await(ctx)
	}
	if err != nil {
		return Status{}, err
	}
	return a.Status(ctx, id)
}

// Find returns a job that is active or has ended recently on this node, or nil.
func (a *Actor) Find(ctx context.Context, id string) (*Job, error) {
	return ask(ctx, a, func() *Job { return a.jobs[id] })
}

// Active returns the ID of the active job of a task, or "".
func (a *Actor) Active(ctx context.Context, work Task) (string, error) {
	j, err := ask(ctx, a, func() *Job { return a.active[work] })
	if j == nil {
		return "", err
	}
	return j.id, nil
}

// ownStatus returns nil for a job that the actor does not know.
func (a *Actor) ownStatus(ctx context.Context, id string) (*Status, error) {
	return ask(ctx, a, func() *Status {
		if j := a.jobs[id]; j != nil {
			return new(j.status)
		}
		return nil
	})
}

// Status returns the status of a job, whether it is active or ended. The error is a *problem.Error
// UnknownJob.
func (a *Actor) Status(ctx context.Context, id string) (Status, error) {
	s, err := a.ownStatus(ctx, id)
	if err != nil {
		return Status{}, err
	}
	if s != nil {
		return *s, nil
	}
	return Load(a.node, id)
}
