package flusher

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// gatedLog is a Log whose reads wait until the gate opens.
type gatedLog struct {
	host.Log
	entered chan struct{} // gets one value for each read that waits
	gate    chan struct{}
}

func newGate(l host.Log) *gatedLog {
	return &gatedLog{Log: l, entered: make(chan struct{}, 100), gate: make(chan struct{})}
}

func (g *gatedLog) Read(p log.Partition, from log.Offset, maxBytes int) ([]log.Record, error) {
	g.entered <- struct{}{}
	<-g.gate
	return g.Log.Read(p, from, maxBytes)
}

func TestSecondStartAnswersWithTheActiveJob(t *testing.T) {
	t.Parallel()
	var gate *gatedLog
	r := newRig(t, vfs.NewMem(), func(o *Options) { gate = newGate(o.Log); o.Log = gate })
	table := r.createTable(people(1))
	other := people(1)
	other.Name = "other"
	second := r.createTable(other)
	r.mustWrite(person(r, table, "ada", 1), person(r, second, "bob", 1))
	r.withFlusher(func(f *Flusher) {
		ctx := shortContext(t)
		first, err := f.Flush(ctx, table)
		if err != nil {
			t.Fatal(err)
		}
		<-gate.entered
		again, err := f.Flush(ctx, table)
		if err != nil || again != first {
			t.Errorf("second start answers with %q, %v, want %q", again, err, first)
		}
		// One job runs at a time: the other table's waits.
		waiting, err := f.Flush(ctx, second)
		if err != nil || waiting == first {
			t.Fatalf("start of another table answers with %q, %v", waiting, err)
		}
		for id, want := range map[string]job.State{first: job.Running, waiting: job.Created} {
			if s, err := f.jobs.Status(ctx, id); err != nil || s.State != want {
				t.Errorf("status of %s is %+v, %v, want %s", id, s, err, want)
			}
		}
		for _, s := range r.jobs() {
			if want := map[string]job.State{first: job.Running, waiting: job.Created}[s.ID]; s.State != want {
				t.Errorf("system.jobs has %+v, want %s", s, want)
			}
		}
		close(gate.gate)
		for _, id := range []string{first, waiting} {
			if s, err := f.Wait(ctx, id); err != nil || s.State != job.Completed || s.Rows != 1 {
				t.Errorf("job ended as %+v, %v", s, err)
			}
		}
		third, err := f.Flush(ctx, table)
		if err != nil || third == first {
			t.Errorf("start after the end answers with %q, %v", third, err)
		}
		if _, err := f.Wait(ctx, third); err != nil {
			t.Fatal(err)
		}
	})
}

// A flush that the server started by itself takes its time until somebody asks for it.
func TestScheduledFlushHurriesWhenAskedFor(t *testing.T) {
	t.Parallel()
	var gate *gatedLog
	r := newRig(t, vfs.NewMem(), func(o *Options) { gate = newGate(o.Log); o.Log = gate })
	table := r.createTable(people(1))
	r.mustWrite(person(r, table, "ada", 1))
	r.withFlusher(func(f *Flusher) {
		ctx := shortContext(t)
		if _, err := f.jobs.Start(ctx, job.Request{Kind: job.Flush, Table: table, Background: true}); err != nil { // as the scheduler does
			t.Fatal(err)
		}
		<-gate.entered
		unhurried := func() bool {
			j, err := f.jobs.Submit(ctx, job.Request{Kind: job.Flush, Table: table, Background: true})
			return err == nil && j.Background()
		}
		if !unhurried() {
			t.Error("the scheduler's flush does not leave the processors to others")
		}
		id, err := f.Flush(ctx, table)
		if err != nil || unhurried() {
			t.Errorf("it still does when somebody waits for it, %v", err)
		}
		close(gate.gate)
		if s, err := f.Wait(ctx, id); err != nil || s.State != job.Completed {
			t.Errorf("it ended as %+v, %v", s, err)
		}
	})
}

func TestKill(t *testing.T) {
	t.Parallel()
	var gate *gatedLog
	r := newRig(t, vfs.NewMem(), func(o *Options) { gate = newGate(o.Log); o.Log = gate })
	table := r.createTable(people(1))
	r.mustWrite(person(r, table, "ada", 1))
	r.withFlusher(func(f *Flusher) {
		ctx := shortContext(t)
		if err := f.Kill(ctx, "flush-x", true); !problem.Is(err, problem.UnknownJob) {
			t.Errorf("kill of an unknown job: %v", err)
		}
		id, err := f.Flush(ctx, table)
		if err != nil {
			t.Fatal(err)
		}
		<-gate.entered
		killed := make(chan error, 1)
		go func() { killed <- f.Kill(ctx, id, true) }()
		j, err := f.jobs.Find(ctx, id)
		if err != nil || j == nil {
			t.Fatal(j, err)
		}
		// The read that the job waits in cannot be interrupted; let it go on once the kill has
		// reached the job.
		<-j.Canceled()
		close(gate.gate)
		if err := <-killed; err != nil {
			t.Fatal(err)
		}
		if s := r.jobs()[0]; s.State != job.Cancelled || s.Finished == 0 || !strings.Contains(s.Error, "KILL") {
			t.Errorf("system.jobs has %+v", s)
		}
		if err := f.Kill(ctx, id, true); !problem.Is(err, problem.UnknownJob) {
			t.Errorf("kill of a job that has ended: %v", err)
		}
		if m := r.check(table); m.Flush != 0 {
			t.Errorf("a cancelled job committed flush %d", m.Flush)
		}
		r.flush(f, table)
		r.check(table)
	})
}

func TestKillOfAWaitingJob(t *testing.T) {
	t.Parallel()
	var gate *gatedLog
	r := newRig(t, vfs.NewMem(), func(o *Options) { gate = newGate(o.Log); o.Log = gate })
	table := r.createTable(people(1))
	other := people(1)
	other.Name = "other"
	second := r.createTable(other)
	r.mustWrite(person(r, table, "ada", 1), person(r, second, "bob", 1))
	r.withFlusher(func(f *Flusher) {
		ctx := shortContext(t)
		first, err := f.Flush(ctx, table)
		if err != nil {
			t.Fatal(err)
		}
		<-gate.entered
		waiting, err := f.Flush(ctx, second)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Kill(ctx, waiting, true); err != nil {
			t.Fatal(err)
		}
		if s, err := f.jobs.Status(ctx, waiting); err != nil || s.State != job.Cancelled || s.Started != 0 {
			t.Errorf("status is %+v, %v", s, err)
		}
		close(gate.gate)
		if s, err := f.Wait(ctx, first); err != nil || s.State != job.Completed {
			t.Errorf("the running job ended as %+v, %v", s, err)
		}
	})
}

func TestCloseCancelsJobs(t *testing.T) {
	t.Parallel()
	var gate *gatedLog
	r := newRig(t, vfs.NewMem(), func(o *Options) { gate = newGate(o.Log); o.Log = gate })
	table := r.createTable(people(1))
	r.mustWrite(person(r, table, "ada", 1))
	f := r.open()
	id, err := f.Flush(shortContext(t), table)
	if err != nil {
		t.Fatal(err)
	}
	<-gate.entered
	running, err := f.jobs.Find(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	closed := make(chan error, 1)
	go func() { closed <- f.Close() }()
	<-running.Canceled()
	close(gate.gate)
	if err := <-closed; err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if s := r.jobs()[0]; s.ID != id || s.State != job.Cancelled {
		t.Errorf("system.jobs has %+v", s)
	}
	if _, err := f.Flush(t.Context(), table); !problem.Is(err, problem.ShuttingDown) {
		t.Errorf("flush after Close: %v", err)
	}
	if m := r.check(table); m.Flush != 0 {
		t.Errorf("a cancelled job committed flush %d", m.Flush)
	}
}

func TestInterruptedJobIsRedone(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table := r.createTable(people(1))
	r.mustWrite(person(r, table, "ada", 1))
	jobs := r.m.Catalog().TableByID(catalog.SystemJobs)
	for _, s := range []job.Status{
		{ID: "flush-1", Kind: job.Flush, Namespace: "default", Table: "people", State: job.Running, Created: 1, Started: 2, Node: 1},
		{ID: "flush-2", Kind: job.Flush, Namespace: "default", Table: "gone", State: job.Created, Created: 1, Node: 1},
		{ID: "flush-3", Kind: job.Flush, Namespace: "default", Table: "people", State: job.Completed, Created: 1, Node: 1},
		{ID: "flush-4", Kind: job.Flush, Namespace: "default", Table: "people", State: job.Running, Created: 1, Node: 2},
		{ID: "load-5", Kind: "load", Namespace: "default", Table: "people", State: job.Running, Created: 1, Node: 1},
	} {
		m, err := s.Mutation(jobs)
		if err != nil {
			t.Fatal(err)
		}
		r.mustWrite(m)
	}
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		var lines []string
		var redone string
		for _, s := range r.jobs() {
			if after, ok := strings.CutPrefix(s.Error, "interrupted by a restart or a change of leader; redone as job "); ok {
				redone = after
				s.Error = strings.Replace(s.Error, redone, "X", 1)
			}
			if strings.HasPrefix(s.ID, "flush-0") { // a UUID of our time
				continue
			}
			lines = append(lines, fmt.Sprintf("%s %s %q", s.ID, s.State, s.Error))
		}
		want := []string{
			`flush-1 failed "interrupted by a restart or a change of leader; redone as job X"`,
			`flush-2 failed "interrupted by a restart or a change of leader; its table is gone"`,
			`flush-3 completed ""`,
			// of a node that leads no more
			`flush-4 failed "interrupted by a restart or a change of leader; redone as job X"`,
			`load-5 running ""`,
		}
		if got := strings.Join(lines, "\n"); got != strings.Join(want, "\n") {
			t.Errorf("system.jobs has\n%s", got)
		}
		if s, err := f.Wait(shortContext(t), redone); err != nil || s.State != job.Completed || s.Rows != 1 {
			t.Errorf("the job was redone as %+v, %v", s, err)
		}
		r.check(table)
	})
}

func TestEndedJobsAreForgottenButStored(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table := r.createTable(people(1))
	r.withFlusher(func(f *Flusher) {
		first := r.flush(f, table)
		for range 128 + 5 { // more than the actor remembers
			r.flush(f, table)
		}
		j, err := f.jobs.Find(t.Context(), first.ID)
		if err != nil || j != nil {
			t.Errorf("the actor still knows %v, %v", j, err)
		}
		if s, err := f.Wait(t.Context(), first.ID); err != nil || s != first {
			t.Errorf("status is %+v, %v, want %+v", s, err, first)
		}
		if _, err := f.jobs.Status(t.Context(), "flush-x"); !problem.Is(err, problem.UnknownJob) {
			t.Errorf("status of an unknown job: %v", err)
		}
	})
}

func TestOldJobsArePruned(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), func(o *Options) { o.KeepJobs = 3 })
	jobs := r.m.Catalog().TableByID(catalog.SystemJobs)
	for i := range 8 {
		s := job.Status{ID: fmt.Sprint("flush-", i), Kind: job.Flush, Namespace: "default", Table: "gone", State: job.Completed, Node: 1}
		if i == 2 {
			s.Kind = "load"
		}
		m, err := s.Mutation(jobs)
		if err != nil {
			t.Fatal(err)
		}
		r.mustWrite(m)
	}
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		var ids []string
		for _, s := range r.jobs() {
			ids = append(ids, s.ID)
		}
		if got, want := strings.Join(ids, " "), "flush-2 flush-5 flush-6 flush-7"; got != want {
			t.Errorf("jobs left are %s, want %s", got, want)
		}
	})
}

// TestOldEntriesArePruned has entries of the audit log that are a day apart. What was refused pushes
// out nothing that was done.
func TestOldEntriesArePruned(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), func(o *Options) { o.AuditAge, o.AuditRows = limit.Duration(100*time.Hour), 3 })
	for day := 9; day >= 0; day-- {
		for _, outcome := range []string{audit.Done, audit.Refused, audit.Refused} {
			e := audit.Entry{At: time.Now().Add(-time.Duration(day) * 24 * time.Hour).UnixMicro(), Object: strconv.Itoa(day), Outcome: outcome}
			m, err := e.Mutation(r.m.Catalog())
			if err != nil {
				t.Fatal(err)
			}
			r.mustWrite(m)
		}
	}
	r.withFlusher(func(f *Flusher) {
		<-f.recovered
		v := r.view()
		var left []string
		for row, err := range v.Scan(r.m.Catalog().TableByID(catalog.SystemAuditLog), 0, storage.Range{}) {
			if err != nil {
				t.Fatal(err)
			}
			left = append(left, row.Row.Column(5).Str()+row.Row.Column(6).Str()[:1])
		}
		if got, want := strings.Join(left, " "), "2d 1d 1r 0d 0r 0r"; got != want {
			t.Errorf("the log has %s, want %s", got, want)
		}
	})
}

func TestFlushWhileWriting(t *testing.T) {
	t.Parallel()
	r := newRig(t, vfs.NewMem(), nil)
	table := r.createTable(people(4))
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	for i := range 3 {
		writers.Go(func() {
			rng := rand.New(rand.NewPCG(uint64(i), 3))
			for ctx.Err() == nil {
				r.scribble(rng, table, 10)
			}
		})
	}
	defer writers.Wait()
	defer stop()
	r.withFlusher(func(f *Flusher) {
		for range 15 {
			r.flush(f, table)
		}
		stop()
		writers.Wait()
		r.flush(f, table)
		m := r.check(table)
		v := r.view()
		for p, end := range m.Flushed {
			if want, err := v.End(log.Partition{Table: table.ID, ID: p}); err != nil || end != want {
				t.Errorf("partition %d is flushed up to %d of %d, %v", p, end, want, err)
			}
		}
	})
}

func TestFlushDoesNotJoinAKilledJob(t *testing.T) {
	t.Parallel()
	var gate *gatedLog
	r := newRig(t, vfs.NewMem(), func(o *Options) { gate = newGate(o.Log); o.Log = gate })
	table := r.createTable(people(1))
	r.mustWrite(person(r, table, "ada", 1))
	r.withFlusher(func(f *Flusher) {
		ctx := shortContext(t)
		first, err := f.jobs.Submit(ctx, job.Request{Kind: job.Flush, Table: table})
		if err != nil {
			t.Fatal(err)
		}
		<-gate.entered
		killed := r.jobs()[0].ID
		var killing sync.WaitGroup
		defer killing.Wait()
		killing.Go(func() { _ = f.Kill(ctx, killed, false) })
		<-first.Canceled()
		id, err := f.Flush(ctx, table)
		close(gate.gate)
		if s, failed := f.Wait(ctx, id); s.State != job.Completed || s.Rows != 1 {
			t.Errorf("the second flush ended as %+v: %v, %v", s, err, failed)
		}
	})
}
