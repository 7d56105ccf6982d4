package pgcatalog

import (
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
)

func pgStatStatements(s *snapshot, r *rows) {
	if s.Activity == nil {
		return
	}
	// The name of the default schema is a reserved word in PostgreSQL's dialect.
	schema := either(s.Namespace(public) == catalog.DefaultNamespace, public, Identifier(catalog.DefaultNamespace))
	respell := strings.NewReplacer(" ON "+catalog.DefaultNamespace+".", " ON "+schema+".")
	for _, t := range s.Activity.Totals(&s.Caller) {
		r.add("userid", RoleOID(t.Owner.Name), "dbid", databaseOID, "toplevel", true, "queryid", t.QueryID, "query", t.Query, "calls", t.Calls,
			"total_exec_time", t.Time, "min_exec_time", t.Min, "max_exec_time", t.Max, "mean_exec_time", t.Mean(), "stddev_exec_time", t.Deviation(),
			"rows", t.Rows, "errors", t.Errors, "rows_read", when[any](t.Usage.Path != "", t.Usage.Rows), "access_path", t.Usage.Path,
			"scan_reason", t.Usage.Reason, "missing_index", respell.Replace(t.Usage.MissingIndex))
	}
}
