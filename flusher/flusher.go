package flusher

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Flusher runs the jobs that write data files. It is safe for concurrent use.
type Flusher struct {
	options Options
	metrics *metrics
	actor   *actor
	slots   *slots // a running flush holds one

	compacting *slots // a running compaction holds one
	locks      tableLocks
	requested  tableLocks // serializes CompactForReader

	purgesChanged chan struct{} // wakes runPurges
	erasures      erasures

	// closed once the first recovery has succeeded; this node's jobs run from then on
	recovered chan struct{}

	life     context.Context // ends with Close; kept because the actor outlives the call of New
	stop     context.CancelFunc
	ended    chan struct{} // closed by the actor
	owned    sync.WaitGroup
	obsolete obsoleteFiles
	lateEnds lateEnds
	redoing  sync.Mutex // prevents a job from being both killed and repeated

	// a flush has run out of space, or retention has yet to free more: see relief.go
	starved atomic.Bool
}

// New starts a Flusher. Once this node leads, it first cleans up in the background after an earlier
// run or another leader: it removes files that no manifest names, and runs interrupted jobs again.
// Jobs that are started meanwhile wait for that.
func New(o Options) (*Flusher, error) {
	o.setDefaults()
	if err := o.validate(); err != nil {
		return nil, err
	}
	o.Writer = reserveWriter{o.Writer}
	m, err := newMetrics(o.Registerer)
	if err != nil {
		return nil, err
	}
	f := &Flusher{
		options: o, metrics: m, slots: &slots{size: o.Jobs}, recovered: make(chan struct{}), ended: make(chan struct{}),
		compacting: &slots{size: 1},
	}
	f.actor = &actor{flusher: f, mailbox: make(chan message, o.Mailbox), jobs: map[string]*job{}, active: map[task]*job{}}
	f.life, f.stop = context.WithCancel(context.Background())
	f.owned.Go(func() { f.actor.loop(f.life) })
	f.owned.Go(func() { f.lead(f.life) })
	f.owned.Go(func() { newTopicCompactor(f).run(f.life) })
	if o.Purges != nil {
		f.purgesChanged = make(chan struct{}, 1)
		f.erasures = erasures{queue: make(chan *erasureRun, o.Mailbox), runs: map[string]*erasureRun{}}
		f.owned.Go(func() { f.runPurges(f.life) })
		f.owned.Go(func() { f.runErasures(f.life) })
	}
	return f, nil
}

// Close cancels all jobs and returns when they have ended. It is idempotent. Close it before the
// log.
func (f *Flusher) Close() error {
	f.stop()
	f.owned.Wait()
	return nil
}

// Flush starts a flush of t, or answers with the one that is active. It returns the job's id once
// the job is in system.jobs.
func (f *Flusher) Flush(ctx context.Context, t *catalog.Table) (string, error) {
	return f.start(ctx, startJob{kind: kindFlush, table: t})
}

// Compact is like Flush for a full compaction of t.
func (f *Flusher) Compact(ctx context.Context, t *catalog.Table) (string, error) {
	return f.start(ctx, startJob{kind: kindCompact, full: true, table: t})
}

// start starts a job, and returns its id once it is in system.jobs.
func (f *Flusher) start(ctx context.Context, m startJob) (string, error) {
	j, err := f.submit(ctx, m)
	if err != nil {
		return "", err
	}
	select {
	case <-j.recorded:
		return j.id, nil
	case <-ctx.Done():
		return "", ended(ctx)
	}
}

// submit returns a new job, or the active one that does the same work.
func (f *Flusher) submit(ctx context.Context, m startJob) (*job, error) {
	if t := m.table; t.ID < catalog.FirstUserTable {
		return nil, problem.New(problem.Unsupported, "%s is a system table: it is not flushed", t.QualifiedName())
	}
	if err := f.options.Room(); err != nil {
		return nil, err
	}
	return ask(ctx, f, func(reply chan<- *job) message {
		m.reply = reply
		return m
	})
}

// Kill cancels a job and returns when it has ended: cancelled, or completed if it was just about to
// be. The error is a *problem.Error UnknownJob if no such job is active. A restricted caller, which is
// any but an administrator, gets Forbidden for a job for which a purge is waiting.
func (f *Flusher) Kill(ctx context.Context, id string, restricted bool) error {
	c, err := ask(ctx, f, func(reply chan<- cancellation) message { return cancelJob{id, restricted, reply} })
	switch {
	case err != nil:
		return err
	case c.refusal != nil:
		return c.refusal
	case c.job == nil:
		return f.killStored(ctx, id)
	}
	return f.await(ctx, c.job)
}

// killStored cancels a job that the actor does not run: a purge, or one that has yet to be repeated.
func (f *Flusher) killStored(ctx context.Context, id string) error {
	f.redoing.Lock()
	defer f.redoing.Unlock()
	s, err := f.storedStatus(id)
	switch {
	case err != nil:
		return err
	case s.State == Failed:
		return problem.New(problem.UnknownJob, "there is no active job %q", id).WithHint("it has failed: %s", s.Error)
	case s.State.Ended(), s.Kind != kindFlush && s.Kind != kindCompact && s.Kind != kindRepair:
		return f.killPurge(ctx, id)
	}
	s.State, s.Error, s.Finished = Cancelled, errKilled.Error(), clock.Micros(f.options.Clock)
	return f.record(ctx, &s)
}

// Wait returns the final status of a job once it has ended.
func (f *Flusher) Wait(ctx context.Context, id string) (Status, error) {
	j, err := ask(ctx, f, func(reply chan<- *job) message { return findJob{id: id, reply: reply} })
	if err != nil {
		return Status{}, err
	}
	if j != nil {
		if err := f.await(ctx, j); err != nil {
			return Status{}, err
		}
	}
	return f.Status(ctx, id)
}

func (f *Flusher) await(ctx context.Context, j *job) error {
	select {
	case <-j.done:
		return nil
	case <-ctx.Done():
		return ended(ctx)
	}
}

// Status returns how a job stands, whether it is active or ended. The error is a *problem.Error
// UnknownJob.
func (f *Flusher) Status(ctx context.Context, id string) (Status, error) {
	s, err := ask(ctx, f, func(reply chan<- *Status) message { return readStatus{id: id, reply: reply} })
	if err != nil {
		return Status{}, err
	}
	if s != nil {
		return *s, nil
	}
	return f.storedStatus(id)
}

// storedStatus reads system.jobs.
func (f *Flusher) storedStatus(id string) (s Status, err error) {
	v, err := f.options.State.View()
	if err != nil {
		return Status{}, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(id)})
	if err != nil {
		return Status{}, fmt.Errorf("encode job id: %w", err)
	}
	row, err := v.Row(v.Catalog().TableByID(catalog.SystemJobs), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return Status{}, unknownJob(id)
	}
	if err != nil {
		return Status{}, fmt.Errorf("read job %s: %w", id, err)
	}
	return decodeStatus(row.Row), nil
}

func unknownJob(id string) error {
	return problem.New(problem.UnknownJob, "there is no active job %q", id).WithHint("SELECT * FROM system.jobs lists the jobs that you may see")
}
