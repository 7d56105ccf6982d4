package admin

import (
	"context"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// RepairColumns are the result columns of REPAIR TABLE.
var RepairColumns = []result.Column{{Name: "job_id", Type: datum.Text.String()}, {Name: "lost", Type: datum.Text.String()}}

// RepairTable runs REPAIR TABLE. It needs ownership, because its messages count the rows of all users.
func (e *Engine) RepairTable(ctx context.Context, st call.Statement, x parse.RepairTable) (none result.Table, _ error) {
	t, err := st.Table(e.Materializer.Catalog(), x.Table, identity.Own)
	if err != nil {
		return none, err
	}
	jobs, err := e.flusher()
	if err != nil {
		return none, err
	}
	if x.AcceptLoss {
		e.Audit.Write(ctx, audit.By(&st.Caller, "REPAIR TABLE", t.QualifiedName()))
	}
	id, lost, err := jobs.Repair(ctx, t, x.AcceptLoss)
	values := []datum.Value{datum.TextOf(id), {}}
	if lost != "" {
		values[1] = datum.TextOf(lost)
	}
	return result.Table{Columns: RepairColumns, Rows: [][]datum.Value{values}}, err
}
