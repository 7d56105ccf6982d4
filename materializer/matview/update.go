package matview

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/slab"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
)

// DefaultBudget is the default of catalog.Generation.Budget.
const DefaultBudget = 2000

// The limits that follow from the budget of a generation. They decide what log entries do.
const (
	deltasPerBudget  = 50   // this many source deltas add one budget to the work for their batch
	maxBudgets       = 500  // for one batch
	atomicPerBudget  = 5    // changed rows that are always published in one entry
	backlogPerBudget = 5000 // pending units of work at which a plan of version 1 stops
)

// update is the work of one generation for one batch.
type update struct {
	feature    *feature
	view       *view
	generation *generation
	store      *apply.Ordered
	status     Status
	deltas     []delta.Delta
	trails     bool // a new horizon needs a transaction

	// These are set only by feature.resume.
	announced []delta.Delta // changes of the tables that the generation does not process now
	frozen    *Status       // of the generation that this one continues
}

// reset makes u zero, but keeps its memory.
func (u *update) reset() { *u = update{status: Status{Progress: u.status.Reset()}} }

func (u *update) run(out log.Appender) (err error) {
	s, task := &u.status, u.task()
	if err = s.read(u.store); err != nil || s.Stopped || s.Role == Retired || !s.Started && task == nil {
		return err
	}
	if !s.Started {
		if err := u.start(); err != nil {
			return err
		}
	}
	u.borrowMemory()
	defer u.releaseMemory()
	if err := u.collect(); err != nil {
		return err
	}
	if task == nil && len(u.deltas) == 0 {
		return u.followHorizons(out)
	}
	return u.advance(task, out)
}

// task returns the task of the batch if it is for the generation, and otherwise nil.
func (u *update) task() *Task {
	if k := u.feature.task; k != nil && k.table == u.view.ID && k.Generation == u.generation.Number {
		return k
	}
	return nil
}

// advance handles the deltas and the task, which may be nil, and stores the status.
func (u *update) advance(task *Task, out log.Appender) error {
	f, s := u.feature, &u.status
	wasCurrent, wasTorn, wasWhole, due := s.Current(), s.Torn(), s.Whole(), s.Due()
	if err := u.work(task, out); errors.Is(err, dataflow.ErrFailed) {
		u.stop(err.Error())
	} else if err != nil {
		return err
	} else if !s.Extended() && s.Backlog > u.generation.Budget*backlogPerBudget && !u.view.IsQueue() { // a queue cannot be rebuilt
		u.stop("it has fallen too far behind its sources")
	}
	if wasTorn {
		s.WholeAt = f.step.Entry().Index
	}
	s.write(u.store)
	if err := u.recordSpan(wasWhole); err != nil {
		return err
	}
	if task == nil && !u.trails && wasCurrent && s.Current() && s.Whole() == wasWhole && s.Due() == due {
		return nil
	}
	f.wake(u.view.Table, u.generation.Generation, s)
	return f.schedule(f.step.Catalog().Readers(u.view.ID)...) // they may have waited for this view
}

// Reused memory is in the processor's cache, which new memory is not.
var (
	valueChunks sync.Pool
	deltaLists  slab.Lists[delta.Delta]
	changeLists slab.Lists[row.Change]
)

func (u *update) borrowMemory() {
	u.deltas = deltaLists.Take()
	for i := range u.generation.inputs {
		u.generation.inputs[i].memory.values.Pool = &valueChunks
	}
}

func (u *update) releaseMemory() {
	deltaLists.Release(u.deltas)
	for i := range u.generation.inputs {
		u.generation.inputs[i].memory.values.Release()
		u.generation.inputs[i].memory = inputMemory{}
	}
}

// collect converts the changes of the batch to deltas.
func (u *update) collect() (err error) {
	for i := range u.generation.inputs {
		in := &u.generation.inputs[i]
		if !in.Direct {
			continue
		}
		if u.deltas, err = u.appendFormer(u.deltas, in, &u.status.Cursors[i]); err != nil {
			return err
		}
		changes := u.changesOf(in)
		if err := u.status.Cursors[i].list.follow(in, changes, u.store); err != nil {
			return err
		}
		u.deltas = slices.Grow(u.deltas, len(changes))
		for j := range changes {
			if u.deltas, err = in.AppendChange(u.deltas, &changes[j], &u.status.Cursors[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// work applies the task, which may be nil, and runs the dataflow.
func (u *update) work(task *Task, out log.Appender) error {
	g, s := u.generation, &u.status
	to := &sink{Output: u.view.output, step: u.feature.step, out: out, lastJob: &s.LastJob, muted: s.Role == Waiting, layout: g.layout}
	run, budget, submit := g.program.Begin(&s.Progress, u.store, to), g.Budget, u.trails
	defer run.Release()
	run.Merges = !u.view.IsQueue() // a row that is in the result only briefly is a job too
	run.Predecessor = u.predecessor()
	u.attachTables(run, &to.err)
	if task != nil {
		var err error
		if submit, err = u.applyTask(task, run); err != nil || s.Stopped {
			return err
		}
		budget = task.Budget
	} else if s.Busy() {
		budget = 0 // a writer pays for its own changes, and the leader for the backlog
	}
	more, err := u.isIncomplete()
	if err != nil {
		return err
	}
	announces := more && u.frozen != nil && (len(u.announced) > 0 || s.Received == 0) // the joins take them from their queues
	if submit || announces || len(u.deltas) > 0 || !more && !s.Busy() && s.Unfinished(u.view.Table, g.Generation) {
		t, err := u.transaction(u.deltas, more)
		if err != nil {
			return err
		}
		run.Submit(u.backdated(t))
	}
	run.Announce(u.announced)
	budget, run.ForInput = u.budget(budget)
	run.Followed, run.PausedTTL, run.Frontier = u.isFollowed(), s.PausedTTL, g.Frontier
	err = run.Work(budget, g.Budget*atomicPerBudget)
	return cmp.Or(to.err, err)
}

// isIncomplete is Status.Incomplete during apply.
func (u *update) isIncomplete() (bool, error) {
	g := u.generation
	if g.layout != nil {
		return u.awaitsReplaced(), nil
	}
	if u.frozen != nil && u.frozen.Role != Retired {
		return true, nil
	}
	return u.status.Incomplete(g.Generation, g.inputs, u.feature.step, u.feature.activeStatus)
}

// transaction returns the transaction of the batch.
func (u *update) transaction(deltas []delta.Delta, more bool) (dataflow.Transaction, error) {
	entry := u.feature.step.Entry()
	held := more || !u.status.publishes(u.view.Table, u.generation.Generation)
	horizons, err := u.horizons()
	return dataflow.Transaction{Deltas: deltas, Time: entry.Timestamp, Index: int64(entry.Index), Partial: held, More: more, Horizons: horizons}, err
}

// budget returns the units of work for this batch, and the part of them that its deltas add to base.
func (u *update) budget(base int64) (total, forInput int64) {
	if u.isSuspended() {
		return 0, 0
	}
	if base <= 0 && len(u.deltas) < deltasPerBudget && u.status.Extended() { // not worth resuming the work
		return base, 0
	}
	g := u.generation
	total = min(base+g.Budget*int64(len(u.deltas))/deltasPerBudget, g.Budget*maxBudgets)
	return total, total - base
}

func (u *update) isSuspended() bool { return IsSuspended(u.feature.step, u.generation.inputs) }

func (f *feature) activeStatus(t *catalog.Table) (Status, error) {
	return ReadStatus(f.step.Ordered(statekey.Feature(t.ID, t.Derived.Active.Number)))
}

// Unfinished reports whether a generation of t needs another transaction once its inputs are complete.
func (s *Status) Unfinished(t *catalog.Table, g *catalog.Generation) bool {
	return !s.Settled() || s.publishes(t, g) && !s.Current()
}

// Incomplete reports whether the inputs of a generation do not show one moment, so that it must not
// publish. statusOf returns the status of the active generation of another view.
func (s *Status) Incomplete(g *catalog.Generation, inputs []Input, spans apply.Spans, statusOf func(*catalog.Table) (Status, error)) (bool, error) {
	if s.Feeding || !s.Filled(g) {
		return true, nil
	}
	return awaitsSources(g, inputs, spans, statusOf)
}

// awaitsSources reports whether a direct source of g is within a large transaction or a publication.
func awaitsSources(g *catalog.Generation, inputs []Input, spans apply.Spans, statusOf func(*catalog.Table) (Status, error)) (bool, error) {
	if isHeld(spans, inputs) {
		return true, nil
	}
	for _, in := range inputs {
		if in.Direct && in.Table.IsMaterialized() && in.Table.Derived.Active != nil {
			if source, err := statusOf(in.Table); err != nil || source.Delays(g) {
				return true, err
			}
		}
	}
	return false, nil
}

// Delays reports whether reader, which has this generation as a source, must wait for it.
func (s *Status) Delays(reader *catalog.Generation) bool {
	return !s.Whole() || !s.Current() && len(reader.Sources) > 1
}

// applyTask reports whether the task requires a transaction even if there are no deltas.
func (u *update) applyTask(k *Task, run *dataflow.Run) (submit bool, err error) {
	s, now := &u.status, u.feature.step.Entry().Timestamp
	if k.Kind.isSequenced() {
		s.Sequence, s.Feeding = s.Sequence+1, k.More
	}
	if (k.Kind == BeginRefresh || k.Kind == Fail) && s.Staged > 0 {
		u.store.Clear()
		s.Staged = 0
	}
	switch k.Kind {
	case Work:
		return !s.Busy() && s.Due() != 0 && s.Due() <= now, u.backfill(k.Budget)
	case Feed:
		return true, u.feed(k)
	case BeginRefresh, Refresh:
		for _, d := range k.deltas {
			run.Stage(d)
		}
		if !k.More {
			s.Rows, s.Refreshed, s.Message, s.FedAt = k.Rows, now, "", k.Position
		}
		return !k.More, nil
	case Follow:
		s.Followed = !s.Followed
	case PauseTTL, ResumeTTL:
		s.PausedTTL = k.Kind == PauseTTL
	case Fail:
		s.Refreshed, s.Message = now, k.Message
	case Stop:
		u.stop(k.Message)
	}
	return false, nil
}

// feed takes the deltas and the cursors of a Feed task.
func (u *update) feed(k *Task) (err error) {
	s := &u.status
	if u.deltas, err = u.withoutDeleted(k.deltas); err != nil {
		return err
	}
	if !s.Filled(u.generation.Generation) {
		s.Scanned += int64(len(u.deltas))
	}
	for i := range min(len(k.Cursors), len(s.Cursors)) {
		if in := &u.generation.inputs[i]; !in.Scans() || in.Replays(&s.Cursors[i]) {
			s.Cursors[i] = k.Cursors[i]
		}
	}
	s.FedAt = k.Position
	return nil
}

// stop discards the operator state. The table keeps its rows until another generation replaces them.
func (u *update) stop(why string) {
	u.store.Clear()
	u.status = Status{Started: true, Stopped: true, Message: why}
}
