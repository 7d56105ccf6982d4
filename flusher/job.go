package flusher

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// JobState is where a job stands.
type JobState string

// The states. A job goes created, running, then one of the others.
const (
	Created   JobState = "created"
	Running   JobState = "running"
	Completed JobState = "completed"
	Failed    JobState = "failed"
	Cancelled JobState = "cancelled"
)

// Ended reports whether s is final.
func (s JobState) Ended() bool { return s == Completed || s == Failed || s == Cancelled }

// The kinds of job.
const (
	kindFlush   = "flush"
	kindCompact = "compact"
)

// task identifies the work of a job. A request for an active task gets its job.
type task struct {
	kind  string
	table log.TableID
	full  bool // a compaction that also does work of little benefit, or a repair that may lose data
}

// Status is a row of system.jobs. Times are in microseconds, 0 if not reached.
type Status struct {
	ID        string
	Kind      string
	Namespace string
	Table     string
	State     JobState
	Progress  float64 // 0 to 1
	Rows      int64   // changes written so far

	// Location is the table's folder, relative to the data directory. For a completed flush, it is the
	// folder of the files written, or empty if there were none.
	Location string

	Error    string
	Created  int64
	Started  int64
	Finished int64
	Node     uint64

	deposed bool // a change of leader has interrupted it; not stored
}

// job is one run of a task. The actor creates it; its own goroutine runs it.
type job struct {
	task
	id    string
	slice bounds // nil: all unflushed changes

	// of the job's work; kept because the job outlives the request that started it
	context context.Context

	cancel   context.CancelCauseFunc
	recorded chan struct{} // closed once the job is in system.jobs, or has failed to get there
	done     chan struct{} // closed after the last status
	status   Status        // the actor's copy, the newest it was told
	aside    atomic.Bool   // nobody waits for it

	// Only the actor uses these.
	purges    int  // that wait for it
	requested bool // by anything other than a purge
}

// newJobID returns the kind and a UUIDv7: ids of one kind sort by time of creation.
func newJobID(kind string, c clock.Clock) string {
	var u [16]byte
	_, _ = rand.Read(u[:]) // never fails
	ms := uint64(c.Now().UnixMilli())
	for i := range 6 {
		u[i] = byte(ms >> (40 - 8*i))
	}
	u[6], u[8] = u[6]&0x0f|0x70, u[8]&0x3f|0x80
	return fmt.Sprintf("%s-%x-%x-%x-%x-%x", kind, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

// The columns of system.jobs.
const (
	jobID = iota
	jobKind
	jobNamespace
	jobTable
	jobState
	jobProgress
	jobRows
	jobLocation
	jobError
	jobCreated
	jobStarted
	jobFinished
	jobNode
)

// mutation puts s into system.jobs.
func (s *Status) mutation(jobs *catalog.Table) (mutation.Mutation, error) {
	m, err := jobs.RowMutation(mutation.Upsert, []datum.Value{
		jobID: datum.TextOf(s.ID), jobKind: datum.TextOf(s.Kind), jobNamespace: datum.TextOf(s.Namespace), jobTable: datum.TextOf(s.Table),
		jobState: datum.TextOf(string(s.State)), jobProgress: datum.FloatOf(datum.Double, s.Progress), jobRows: datum.IntOf(datum.BigInt, s.Rows),
		jobLocation: textOrNull(s.Location), jobError: textOrNull(s.Error),
		jobCreated: timeOrNull(s.Created), jobStarted: timeOrNull(s.Started), jobFinished: timeOrNull(s.Finished),
		jobNode: datum.IntOf(datum.BigInt, int64(s.Node)),
	})
	if err != nil {
		return m, fmt.Errorf("encode job %s: %w", s.ID, err)
	}
	return m, nil
}

func textOrNull(s string) datum.Value {
	if s == "" {
		return datum.Value{}
	}
	return datum.TextOf(s)
}

func timeOrNull(micros int64) datum.Value {
	if micros == 0 {
		return datum.Value{}
	}
	return datum.IntOf(datum.TimestampTZ, micros)
}

// decodeStatus reads a row of system.jobs.
func decodeStatus(r row.Row) Status {
	text := func(i int) string {
		if v := r.Column(i); !v.IsNull() {
			return string([]byte(v.Str()))
		}
		return ""
	}
	number := func(i int) int64 {
		if v := r.Column(i); !v.IsNull() {
			return v.Int()
		}
		return 0
	}
	s := Status{
		ID: text(jobID), Kind: text(jobKind), Namespace: text(jobNamespace), Table: text(jobTable), State: JobState(text(jobState)),
		Rows: number(jobRows), Location: text(jobLocation), Error: text(jobError),
		Created: number(jobCreated), Started: number(jobStarted), Finished: number(jobFinished), Node: uint64(number(jobNode)),
	}
	if v := r.Column(jobProgress); !v.IsNull() {
		s.Progress = v.Float()
	}
	return s
}
