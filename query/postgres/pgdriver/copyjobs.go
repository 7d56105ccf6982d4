package pgdriver

import (
	"context"
	"errors"
	"fmt"
	"io"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/write"
)

// copyJobs runs COPY cron.job FROM, with which a dump restores its schedules.
func (t *CopyFrom) copyJobs(ctx context.Context, p *processor, columns []pgvalue.Column, out result.Sink) error {
	if p.terms.Interactive() == nil {
		return write.ErrNeedsTransaction
	}
	next, err := t.Open(ctx, columns)
	if err != nil {
		return err
	}
	for count := int64(0); ; count++ {
		values, line, err := next()
		if errors.Is(err, io.EOF) {
			return result.Table{}.Send(out, result.Summary{RowCount: count, Warnings: p.warnings, Position: p.driver.Log.Position()})
		}
		if err == nil {
			err = p.restoreJob(ctx, columns, values)
		}
		if err != nil {
			t.Failure = &write.CopyError{Err: err, Line: line}
			return t.Failure
		}
	}
}

func (p *processor) restoreJob(ctx context.Context, columns []pgvalue.Column, values []datum.Value) error {
	job := map[string]datum.Value{}
	for i, c := range columns {
		job[c.Name] = values[i].Clone()
	}
	if database := orEmpty(job["database"]); database != "" && database != pgcatalog.Database { // pg_cron has the jobs of all databases
		job["active"] = datum.BoolOf(false)
		p.warnings = append(p.warnings, fmt.Sprintf("job %q is inactive, because it belongs to the database %q", orEmpty(job["jobname"]), database))
	}
	_, err := p.cron(ctx, "cron.schedule_in_database", []datum.Value{
		datum.TextOf(orEmpty(job["jobname"])), job["schedule"], job["command"], datum.TextOf(pgcatalog.Database), job["username"], job["active"], job["jobid"],
	})
	return err
}
