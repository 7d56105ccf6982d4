package admin

import (
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/session/activity"
)

// KillQuery runs KILL QUERY.
func KillQuery(t *activity.Tracker, caller identity.Caller, id string) (result.Summary, error) {
	n, err := strconv.ParseInt(id, 10, 64)
	if err != nil || !t.Kill(&caller, func(r activity.Running) bool { return r.ID == n }) {
		return result.Summary{}, problem.New(problem.NotFound, "there is no running statement %q on this node", id).
			WithHint("system.running_statements lists the statements that you can cancel")
	}
	return result.Summary{RowCount: 1}, nil
}

// ClearStatistics runs CLEAR STATISTICS or pg_stat_statements_reset. The optional arguments are a
// user, a database and a query ID, for each of which 0 selects all.
func ClearStatistics(t *activity.Tracker, caller identity.Caller, args ...datum.Value) error {
	if !caller.Admin {
		return problem.New(problem.Forbidden, "only administrators can clear the statement statistics")
	}
	t.Reset(func(total *activity.Total) bool {
		own := [...]int64{int64(pgcatalog.RoleOID(total.Owner.Name)), pgcatalog.DatabaseOID, total.QueryID}
		for i, arg := range args {
			if arg.Int() != 0 && arg.Int() != own[i] {
				return false
			}
		}
		return true
	})
	return nil
}
