package describe

import (
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/routine/schedule"
)

func (s *System) objectTables() []*duck.Computed {
	text, number, instant := datum.Text, datum.BigInt, datum.TimestampTZ
	return []*duck.Computed{
		{Namespace: "system", Name: "objects", Live: true, Private: true, RowsFor: s.fromState(objects), Columns: fields(
			"kind", text, "namespace", text, "name", text, "table", text, "owner", text, "definition", text)},
		{Namespace: "system", Name: "schedules", Live: true, Private: true, RowsFor: s.fromState(schedules), Columns: fields(
			"jobid", number, "schedule", text, "command", text, "nodename", text, "nodeport", datum.Integer, "database", text, "username", text,
			"active", datum.Bool, "jobname", text)},
		{Namespace: "system", Name: "schedule_runs", Live: true, Private: true, RowsFor: s.fromState(scheduleRuns), Columns: fields(
			"jobid", number, "runid", number, "job_pid", datum.Integer, "database", text, "username", text, "command", text, "status", text,
			"return_message", text, "start_time", instant, "end_time", instant, "node", number)},
	}
}

// stateReader computes rows from the catalog of a transaction and the committed state.
type stateReader func(*catalog.Catalog, *materializer.View, identity.Caller) ([][]datum.Value, error)

// fromState returns a duck.Computed.RowsFor that reads the committed state, and logs its errors.
func (s *System) fromState(read stateReader) func(*catalog.Catalog, identity.Caller) [][]datum.Value {
	return func(c *catalog.Catalog, caller identity.Caller) (rows [][]datum.Value) {
		v, err := s.Materializer.View()
		if err == nil {
			defer v.Close()
			rows, err = read(c, v, caller)
		}
		if err != nil {
			s.Logger.Error("a table of the server cannot be read", "error", err)
		}
		return rows
	}
}

func objects(c *catalog.Catalog, _ *materializer.View, caller identity.Caller) (rows [][]datum.Value, _ error) {
	for _, o := range c.Objects().All() {
		if o.IsConnector() || o.Kind == catalog.ScheduleObject || o.Kind == catalog.SchemaObject || o.Kind == catalog.EnumObject || !authorize.For(c, caller).ListsObject(o) {
			continue
		}
		script, kind := dump.Script{Catalog: c}, string(o.Kind)
		script.Object(o)
		if o.Kind == catalog.RoutineObject {
			r, err := routinedef.Decode(o)
			if err != nil {
				return nil, err
			}
			kind = r.Noun()
		}
		_, table, _ := c.Used(catalog.Use{Table: o.Table})
		rows = append(rows, []datum.Value{
			datum.TextOf(kind), nonEmpty(o.Namespace), datum.TextOf(o.Name), nonEmpty(table + o.View), nonEmpty(o.Owner),
			datum.TextOf(strings.Join(script.Statements, ";\n")),
		})
	}
	return rows, nil
}

// seesJobsOf reports whether a caller may read the commands and errors of an owner.
func seesJobsOf(caller identity.Caller, owner string) bool {
	return caller.Admin || caller.Name == owner && !caller.Login.Foreign && caller.Login.Scope == nil
}

func schedules(c *catalog.Catalog, v *materializer.View, caller identity.Caller) (rows [][]datum.Value, _ error) {
	var null datum.Value
	jobs, err := schedule.Jobs(c, v)
	all := caller.AllRows && caller.Login.Scope == nil && c.Rights().HasStandard(&caller, rights.ReadAllData) // as in pg_cron
	for _, j := range jobs {
		if all || seesJobsOf(caller, j.Owner) {
			rows = append(rows, []datum.Value{
				bigint(j.JobID), datum.TextOf(j.Schedule), datum.TextOf(j.Command), null, null, datum.TextOf("kalam"), datum.TextOf(j.Owner),
				datum.BoolOf(j.Active), nonEmpty(j.Name),
			})
		}
	}
	return rows, err
}

func scheduleRuns(_ *catalog.Catalog, v *materializer.View, caller identity.Caller) (rows [][]datum.Value, _ error) {
	for r, err := range schedule.Runs(v) {
		if err != nil {
			return nil, err
		}
		if !seesJobsOf(caller, r.Owner) || !caller.Admin && r.Start < caller.Login.Since { // an earlier user had the name
			continue
		}
		var null, end datum.Value
		if r.End != 0 {
			end = datum.IntOf(datum.TimestampTZ, r.End)
		}
		rows = append(rows, []datum.Value{
			bigint(r.JobID), bigint(r.Start), null, datum.TextOf("kalam"), datum.TextOf(r.Owner), datum.TextOf(r.Command), datum.TextOf(r.Status),
			nonEmpty(r.Message), datum.IntOf(datum.TimestampTZ, r.Start), end, bigint(int64(r.Node)),
		})
	}
	return rows, nil
}
