package pgdriver

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// checkExport refuses a query that reads a whole user table with ONLY but omits the owners of its rows.
// It applies if row_security is off, with which a backup asks for an error instead of incomplete data.
func checkExport(text string, v *pgcatalog.View) error {
	tree, err := pgsql.Parse(text)
	st := tree.GetSelectStmt()
	if len(st.GetFromClause()) != 1 || st.WhereClause != nil {
		return err
	}
	r, hasOwner := st.FromClause[0].GetRangeVar(), false
	pgsql.Visit(st, func(s *pg.String) { hasOwner = hasOwner || s.Sval == catalog.UserColumn })
	if r == nil || r.Inh || hasOwner {
		return nil
	}
	if t, err := v.Catalog.Table(v.Find(r.Schemaname, r.Relname), r.Relname); err == nil && t.Kind == catalog.User && authorize.For(v.Catalog, v.Caller).Sees(t) {
		return problem.New(problem.Unsupported, "a dump of the user table %q would lose the owners of its rows", t.Name).
			WithHint("run pg_dump as a user who sees all rows, and with the options of tables; or pass --exclude-table-data")
	}
	return nil
}
