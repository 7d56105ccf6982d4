// Package cron implements the functions of pg_cron, which define schedules.
package cron

import (
	"cmp"
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/routine/schedule"
)

// These bound the schedules.
const (
	maxJobs       = 1000
	maxJobsOfUser = 100 // does not apply to administrators
	maxJobBytes   = 64 << 10
)

// Declarations has the overloads of each function.
var Declarations = map[string][]string{
	"cron.schedule":             {"schedule(text, text) int8", "schedule(text, text, text) int8"},
	"cron.schedule_in_database": {"schedule_in_database(text, text, text, text, text?, bool?) int8"},
	"cron.alter_job":            {"alter_job(int8, text?, text?, text?, text?, bool?) void"},
	"cron.unschedule":           {"unschedule(int8) bool", "unschedule(text) bool"},
}

// arguments are those of any of the functions. NULL stands for an omitted one.
type arguments struct{ job, schedule, command, database, user, active, id datum.Value }

// editor plans one call.
type editor struct {
	*object.Statement
	arguments
	edit  *ddl.Editor
	state *materializer.View
	jobs  []schedule.Job
}

// Call runs one of Declarations. A further argument of schedule_in_database is the preferred ID of a new job.
func Call(ctx context.Context, s *object.Statement, name string, args []datum.Value) (answer datum.Value, _ error) {
	if name == "cron.schedule" && len(args) == 2 {
		args = []datum.Value{datum.TextOf(""), args[0], args[1]}
	}
	a := slices.Concat(args, make([]datum.Value, 6))
	if !a[1].IsNull() && schedule.RunsAtStart(a[1].Str()) {
		if err := s.Writer.Require(ctx, feature.Conversions, "the schedule "+a[1].Str()); err != nil {
			return answer, err
		}
	}
	err := s.Edit(ctx, func(d *ddl.Editor) (err error) {
		e := editor{Statement: s, arguments: arguments{a[0], a[1], a[2], a[3], a[4], a[5], a[6]}, edit: d}
		if e.state, err = s.Materializer.View(); err != nil {
			return err
		}
		defer e.state.Close()
		if e.jobs, err = schedule.Jobs(d.Catalog, e.state); err == nil {
			answer, err = e.call(name)
		}
		return err
	})
	return answer, err
}

// DropJobs removes the jobs that match, with a notice for each. The caller must own them.
func DropJobs(s *object.Statement, d *ddl.Editor, matches func(*catalog.Object) bool) error {
	for _, o := range d.Catalog.Objects().OfKind(catalog.ScheduleObject) {
		if !matches(o) {
			continue
		}
		if s.Caller.Login.Scope != nil || !s.Checker().OwnsObject(o) {
			return problem.New(problem.Forbidden, "permission denied to remove the jobs of role %q", o.Owner)
		}
		s.Noticef("drop cascades to job %s", cmp.Or(o.Name, o.Detail))
		d.DropObject(o, false)
	}
	return d.Err()
}

func (e *editor) call(name string) (none datum.Value, _ error) {
	owner, err := e.Owner()
	switch {
	case e.Caller.Login.Scope != nil || !e.Caller.May(identity.Create) && name != "cron.unschedule":
		return none, problem.New(problem.Forbidden, "permission denied for function %s", name).
			WithHint("schedules require CREATE on any schema, and cannot be changed with a limited token")
	case err != nil:
		return none, err
	case e.job.IsNull():
		return none, problem.New(problem.InvalidValue, "the name or ID of a job cannot be NULL").WithState("22004")
	case name != "cron.unschedule" && name != "cron.alter_job":
		return e.create(textOr(e.user, owner))
	}
	j := e.find(owner)
	switch {
	case j == nil:
		return none, object.Missing("could not find valid entry for job %s", e.job)
	case name == "cron.unschedule":
		return datum.BoolOf(true), e.edit.DropObject(j.Object, false).Err()
	}
	return datum.TextOf(""), e.put(*j.Object, j.Definition)
}

// find returns the job with an ID if the caller owns it, or that of owner with a name, or nil.
func (e *editor) find(owner string) *schedule.Job {
	for _, j := range e.jobs {
		byName := e.job.Kind() == datum.Text
		if (byName && (j.Name != "" || e.restores(j)) && j.Name == e.job.Str() && j.Owner == owner || !byName && j.JobID == e.job.Int()) && e.Checker().OwnsObject(j.Object) {
			return &j
		}
	}
	return nil
}

// restores reports whether the call comes from a dump of j, which identifies a job that has no name.
func (e *editor) restores(j schedule.Job) bool {
	return !e.id.IsNull() && e.id.Int() == j.JobID && textOr(e.schedule, "") == j.Schedule && textOr(e.command, "") == j.Command
}

// create adds a job, or changes the owner's job of the same name.
func (e *editor) create(owner string) (id datum.Value, _ error) {
	if e.schedule.IsNull() || e.command.IsNull() {
		return id, problem.New(problem.InvalidValue, "the schedule and the command cannot be NULL").WithState("22004")
	}
	if j := e.find(owner); j != nil {
		return datum.IntOf(datum.BigInt, j.JobID), e.put(*j.Object, j.Definition)
	}
	last, err := schedule.LastRun(e.state, math.MaxInt64) // the history of a dropped job keeps its ID
	d, own := schedule.Definition{JobID: last.JobID + 1}, 0
	for _, j := range e.jobs {
		if d.JobID = max(d.JobID, j.JobID+1); j.Owner == owner {
			own++
		}
	}
	if len(e.jobs) >= maxJobs || own >= maxJobsOfUser && !e.Caller.Admin {
		return id, problem.New(problem.Unsupported, "a cluster can have %d schedules, and a user %d", maxJobs, maxJobsOfUser).
			WithState("54000").WithHint("use a queue for work that belongs to single rows")
	}
	if !e.id.IsNull() && e.id.Int() <= math.MaxInt32 {
		d.JobID = max(d.JobID, e.id.Int())
	}
	if e.active.IsNull() {
		e.active = datum.BoolOf(true)
	}
	o := catalog.Object{Kind: catalog.ScheduleObject, Name: e.job.Str(), Detail: strconv.FormatInt(d.JobID, 10), Owner: owner}
	return datum.IntOf(datum.BigInt, d.JobID), cmp.Or(err, e.put(o, d))
}

// put stores a job with the arguments that were given.
func (e *editor) put(o catalog.Object, old schedule.Definition) (err error) {
	d := old
	o.Owner, d.Schedule, d.Command = textOr(e.user, o.Owner), textOr(e.schedule, d.Schedule), textOr(e.command, d.Command)
	if !e.active.IsNull() {
		d.Active = e.active.Bool()
	}
	if d.Schedule != old.Schedule || !old.Active {
		d.Since = e.Now
	}
	if d.Copy, err = schedule.CopyOf(e.state); err != nil {
		return err
	}
	return cmp.Or(e.check(&o, d), e.edit.PutObject(o, d, e.Now).Err())
}

func (e *editor) check(o *catalog.Object, d schedule.Definition) error {
	c := e.edit.Catalog
	switch {
	case o.Owner != e.Caller.Name && !e.Caller.Admin:
		return problem.New(problem.Forbidden, "only administrators define the jobs of other roles")
	case textOr(e.database, pgcatalog.Database) != pgcatalog.Database:
		return problem.New(problem.UnknownNamespace, "database %q does not exist", e.database.Str()).WithState("3D000")
	case len(o.Name)+len(d.Schedule)+len(d.Command) > maxJobBytes:
		return problem.New(problem.InvalidValue, "a job can have at most %d KiB of text", maxJobBytes>>10).WithHint("call a procedure")
	case o.Name != "" && slices.ContainsFunc(e.jobs, func(j schedule.Job) bool { return j.ID != o.ID && j.Name == o.Name && j.Owner == o.Owner }):
		return problem.New(problem.DuplicateObject, "role %q already has a job %q", o.Owner, o.Name)
	}
	_, err := schedule.Next(d.Schedule, time.UnixMicro(e.Now), time.Time{})
	return cmp.Or(e.MayOwn(c, o.Owner), e.mayRunAsGroups(o.Owner), err)
}

// mayRunAsGroups checks a role and those that its job can choose, free of the limits of the caller's token.
func (e *editor) mayRunAsGroups(role string) error {
	err := e.MayRunAs(e.edit.Catalog, role)
	for _, group := range e.edit.Catalog.Rights().Groups(role) {
		err = cmp.Or(err, e.mayRunAsGroups(group))
	}
	return err
}

func textOr(v datum.Value, otherwise string) string {
	if v.IsNull() {
		return otherwise
	}
	return v.Str()
}
