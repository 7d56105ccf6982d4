package job

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// State is the state of a job.
type State string

// The states. A job goes created, running, then one of the others.
const (
	Created   State = "created"
	Running   State = "running"
	Completed State = "completed"
	Failed    State = "failed"
	Cancelled State = "cancelled"
)

// Ended reports whether s is final.
func (s State) Ended() bool { return s == Completed || s == Failed || s == Cancelled }

// The kinds of job.
const (
	Flush   = "flush"
	Compact = "compact"
	Repair  = "repair"
	Purge   = "purge" // package purge runs these, outside the Actor
)

// Status is a row of system.jobs. Times are in microseconds, 0 if not reached.
type Status struct {
	ID        string
	Kind      string
	Namespace string
	Table     string
	State     State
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

// NewStatus returns the status of a new job.
func NewStatus(n *host.Node, kind string, t *catalog.Table) Status {
	return Status{
		ID: NewID(kind, n.Clock), Kind: kind, Namespace: t.Namespace, Table: t.Name, State: Created, Location: manifest.TableFolder(t),
		Created: n.Now(), Node: n.ID,
	}
}

// needsActor reports whether s is an active job of a kind that an Actor runs.
func (s *Status) needsActor() bool {
	return !s.State.Ended() && (s.Kind == Flush || s.Kind == Compact || s.Kind == Repair)
}

// NewID returns the kind and a UUIDv7: ids of one kind sort by time of creation.
func NewID(kind string, c clock.Clock) string {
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

// Mutation puts s into system.jobs.
func (s *Status) Mutation(jobs *catalog.Table) (mutation.Mutation, error) {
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

// Decode reads a row of system.jobs.
func Decode(r row.Row) Status {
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
		ID: text(jobID), Kind: text(jobKind), Namespace: text(jobNamespace), Table: text(jobTable), State: State(text(jobState)),
		Rows: number(jobRows), Location: text(jobLocation), Error: text(jobError),
		Created: number(jobCreated), Started: number(jobStarted), Finished: number(jobFinished), Node: uint64(number(jobNode)),
	}
	if v := r.Column(jobProgress); !v.IsNull() {
		s.Progress = v.Float()
	}
	return s
}

// Load reads a job from system.jobs.
func Load(n *host.Node, id string) (Status, error) {
	return host.Read(n, func(v *materializer.View) (Status, error) {
		stored, err := host.SystemRow(v, catalog.SystemJobs, id)
		if problem.Is(err, problem.KeyNotFound) {
			return Status{}, Unknown(id)
		}
		if err != nil {
			return Status{}, fmt.Errorf("read job %s: %w", id, err)
		}
		return Decode(stored.Row), nil
	})
}

// TableOf returns the table of a job, or 0 if either does not exist.
func TableOf(n *host.Node, id string) log.TableID {
	table, _ := host.Read(n, func(v *materializer.View) (log.TableID, error) {
		stored, err := host.SystemRow(v, catalog.SystemJobs, id)
		if err != nil {
			return 0, err
		}
		return idOf(manifest.ReadJob(v.Catalog(), stored.Row.Column).Table(v.Catalog())), nil
	})
	return table
}

func idOf(t *catalog.Table) log.TableID {
	if t == nil {
		return 0
	}
	return t.ID
}

// Unknown returns the error for a job that is not active.
func Unknown(id string) error {
	return problem.New(problem.UnknownJob, "there is no active job %q", id).WithHint("SELECT * FROM system.jobs lists the jobs that you may see")
}

// Record writes s to system.jobs, unless the job has ended there. A former leader must not revive it.
func Record(ctx context.Context, n *host.Node, s *Status) error {
	m, err := s.Mutation(n.State.Catalog().TableByID(catalog.SystemJobs))
	if err == nil {
		m.Where, m.Miss = expr.Binary{Op: "OR", L: inState(Created), R: inState(Running)}, mutation.Skip
		_, err = n.WriteAsRoot(ctx, m)
	}
	return err
}

func inState(s State) expr.Node {
	return expr.Binary{Op: "=", L: expr.Column{Name: "state"}, R: expr.Literal{Value: datum.TextOf(string(s))}}
}

// Purges returns the table of each unfinished purge, by the ID of its job.
func Purges(n *host.Node) (map[string]log.TableID, error) {
	const purgeJob, purgeTable = 0, 1
	return host.ReadTable(n, catalog.SystemPurges, func(v *materializer.View, purges *catalog.Table) (map[string]log.TableID, error) {
		all := map[string]log.TableID{}
		for r, err := range v.Scan(purges, 0, storage.Range{}) {
			if err != nil {
				return nil, err
			}
			all[string([]byte(r.Row.Column(purgeJob).Str()))] = log.TableID(r.Row.Column(purgeTable).Int())
		}
		return all, nil
	})
}

// Purging reports whether a table has an unfinished purge.
func Purging(n *host.Node, table log.TableID) (bool, error) {
	purges, err := Purges(n)
	return slices.Contains(slices.Collect(maps.Values(purges)), table), err
}

// Redo ends the jobs of this node's tables that an earlier run or another leader left active, and starts
// each again if its table still exists. A deposed leader may still be running one: of the two commits,
// one is rejected.
func (a *Actor) Redo(ctx context.Context) error {
	a.redoing.Lock()
	defer a.redoing.Unlock()
	interrupted, err := host.Read(a.node, a.interrupted)
	if err != nil || len(interrupted) == 0 {
		return err
	}
	duties := a.node.Duties() // after the jobs, which may be those of a newer leader
	for _, s := range interrupted {
		if !duties.Has(idOf(s.table)) {
			continue
		}
		s.State, s.Finished, s.Error = Failed, a.node.Now(), "interrupted by a restart or a change of leader"
		if s.table == nil {
			s.Error += "; its table is gone"
		} else if id, err := a.Start(ctx, Request{Kind: s.Kind, Full: s.Kind == Compact, Table: s.table}); err == nil {
			s.Error += "; redone as job " + id
		} else if !problem.Is(err, problem.DiskFull) { // that must not keep retention from running
			return err
		}
		if err := Record(ctx, a.node, &s.Status); err != nil {
			return err
		}
	}
	return nil
}

// interruptedJob is an active job that no node runs.
type interruptedJob struct {
	Status
	table *catalog.Table // nil if it was dropped
}

// interrupted lists the jobs that system.jobs has as active although this node does not run them.
func (a *Actor) interrupted(v *materializer.View) (list []interruptedJob, err error) {
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemJobs), 0, storage.Range{}) {
		if err != nil {
			return nil, fmt.Errorf("read system.jobs: %w", err)
		}
		s := Decode(r.Row)
		if !s.needsActor() {
			continue
		}
		own, err := a.ownStatus(a.life, s.ID)
		if err != nil {
			return nil, errors.Join(err, context.Cause(a.life))
		}
		if own == nil || own.deposed {
			list = append(list, interruptedJob{s, manifest.ReadJob(v.Catalog(), r.Row.Column).Table(v.Catalog())})
		}
	}
	return list, nil
}
