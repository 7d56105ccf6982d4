package session

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
)

// MaintenanceDatabase is the database to which tools connect to list databases and to create roles. It is
// another name for the only database. A tool may take it for a scratch database, so its sessions can
// change only what all databases of PostgreSQL share.
const MaintenanceDatabase = "postgres"

// RestrictToMaintenance marks a session of MaintenanceDatabase. It must precede Do.
func (s *Session) RestrictToMaintenance() { s.block.local.Maintenance = true }

// checkMaintenance refuses a change that a session of MaintenanceDatabase must not make.
func checkMaintenance(piece parse.Piece) error {
	if tree, err := pg.Parse(piece.Text()); err == nil && len(tree.Stmts) == 1 && changesCluster(tree.Stmts[0].Stmt) {
		return nil
	}
	return problem.New(problem.ReadOnlyTransaction, "a connection to database %q can change only roles", MaintenanceDatabase).
		WithHint("it shows the data of the only database, %s; connect to that one", pgcatalog.Database)
}

func changesCluster(n *pg.Node) bool {
	switch n.Node.(type) {
	case *pg.Node_CreateRoleStmt, *pg.Node_AlterRoleStmt, *pg.Node_AlterRoleSetStmt, *pg.Node_DropRoleStmt, *pg.Node_GrantRoleStmt, *pg.Node_AlterDatabaseSetStmt:
		return true
	}
	return n.GetGrantStmt().GetObjtype() == pg.ObjectType_OBJECT_DATABASE
}
