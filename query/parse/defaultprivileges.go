package parse

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
)

// DefaultPrivileges is ALTER DEFAULT PRIVILEGES FOR ROLE Creators IN SCHEMA Schemas, followed by a
// GRANT or REVOKE that names no objects.
type DefaultPrivileges struct {
	Creators []string // empty: the caller
	Schemas  []string // empty: all
	Action   Grant
}

func (DefaultPrivileges) statement() {}

func (t *translator) defaultPrivileges(s *pg.AlterDefaultPrivilegesStmt) (Statement, error) {
	var d DefaultPrivileges
	for _, n := range s.Options {
		o := n.GetDefElem()
		items := o.GetArg().GetList().GetItems()
		if o.GetDefname() == "schemas" {
			d.Schemas = append(d.Schemas, names(items)...)
		} else {
			d.Creators = append(d.Creators, roles(items)...)
		}
	}
	switch s.Action.Objtype {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_SEQUENCE:
	case pg.ObjectType_OBJECT_FUNCTION: // none can be created, so there is nothing to store
		return d, nil
	default:
		return nil, problem.New(problem.Unsupported, "default privileges apply only to tables and sequences").At(1).
			WithHint("USAGE of schemas and types needs no grant")
	}
	action, err := t.grant(s.Action)
	d.Action, _ = action.(Grant)
	if err == nil && len(d.Action.Columns) > 0 {
		err = problem.New(problem.InvalidDefinition, "default privileges cannot be set for columns").At(d.Action.Columns[0].Position)
	}
	return d, err
}
