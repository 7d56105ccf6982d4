package admin

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
)

// flusher returns whom FLUSH TABLE and KILL JOB speak to.
func (e *Engine) flusher() (Jobs, error) {
	jobs := e.jobs.Load()
	if jobs == nil {
		return nil, problem.New(problem.Unsupported, "this server runs no jobs")
	}
	return *jobs, nil
}

// StartJob starts a job on the files of a table, and answers with its id.
func (e *Engine) StartJob(
	ctx context.Context, st call.Statement, name parse.TableName, start func(Jobs, context.Context, *catalog.Table) (string, error),
) (none result.Table, err error) {
	t, _, err := st.Writable(e.Materializer.Catalog(), name, identity.Flush)
	if err != nil {
		return none, err
	}
	jobs, err := e.flusher()
	if err != nil {
		return none, err
	}
	id, err := start(jobs, ctx, t)
	if err != nil {
		return none, err
	}
	return JobResult(id), nil
}

// JobResult returns the result of a statement that has started a job.
func JobResult(id string) result.Table {
	return result.Table{Columns: []result.Column{{Name: "job_id", Type: datum.Text.String()}}, Rows: [][]datum.Value{{datum.TextOf(id)}}}
}

// KillJob ends a job for who may flush its table.
func (e *Engine) KillJob(ctx context.Context, st call.Statement, x parse.KillJob) (result.Summary, error) {
	jobs, err := e.flusher()
	if err == nil {
		err = e.mayKill(st, x.ID)
	}
	if err == nil {
		err = jobs.Kill(ctx, x.ID, !st.Caller.Admin)
	}
	return result.Summary{RowCount: 1}, err
}

// mayKill returns nil if the caller may end a job. Those who cannot see it are told that there is none.
func (e *Engine) mayKill(st call.Statement, id string) error {
	if st.Caller.Admin {
		return nil
	}
	unknown := problem.New(problem.UnknownJob, "there is no active job %q", id).WithHint("SELECT * FROM system.jobs lists the jobs that you may see")
	t := e.Materializer.Catalog().TableByID(catalog.SystemJobs)
	partition, key, err := access.AddressOf(t, []datum.Value{datum.TextOf(id)})
	if err != nil {
		return unknown
	}
	row, _, err := e.Materializer.Row(t, partition, key)
	if problem.Is(err, problem.KeyNotFound) {
		return unknown
	}
	if err != nil {
		return err
	}
	switch c := e.Materializer.Catalog(); {
	case manifest.ReadJob(c, row.Row.Column).MayBeManagedBy(c, st.Caller):
		return nil
	case authorize.Watches(st.Caller):
		return problem.New(problem.Forbidden, "permission denied for job %q", id).
			WithHint("KILL JOB needs the FLUSH privilege on the job's table, or ownership for a purge")
	}
	return unknown
}
