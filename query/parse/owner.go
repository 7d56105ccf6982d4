package parse

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// SetOwner is ALTER TABLE, VIEW or SCHEMA ... OWNER TO Owner. It has either a Schema or a Table,
// which may be a view.
type SetOwner struct {
	Schema   string
	Table    TableName
	IfExists bool
	Owner    string
	Type     *datum.Enum // set instead of Schema and Table by ALTER TYPE
}

func (SetOwner) statement() {}

// alterOwner translates ALTER TABLE and ALTER VIEW with the only action OWNER TO.
func (t *translator) alterOwner(s *pg.AlterTableStmt) (Statement, error) {
	if len(s.Cmds) != 1 {
		return nil, problem.New(problem.Unsupported, "OWNER TO stands alone in an ALTER TABLE").At(1)
	}
	name, err := t.tableName(s.Relation)
	owner := roleOf(s.Cmds[0].GetAlterTableCmd().GetNewowner())
	return SetOwner{Table: name, IfExists: s.MissingOk, Owner: owner}, err
}

func (t *translator) alterSchemaOwner(s *pg.AlterOwnerStmt) (Statement, error) {
	owner := roleOf(s.Newowner)
	if s.ObjectType == pg.ObjectType_OBJECT_TYPE {
		return SetOwner{Type: t.enumName(s.Object.GetList().GetItems()), Owner: owner}, nil
	}
	if s.ObjectType != pg.ObjectType_OBJECT_SCHEMA {
		return nil, problem.New(problem.Unsupported, "tables, views and schemas have owners, nothing else").At(1)
	}
	return SetOwner{Schema: s.Object.GetString_().GetSval(), Owner: owner}, nil
}

func changesOwner(cmd *pg.Node) bool {
	return cmd.GetAlterTableCmd().GetSubtype() == pg.AlterTableType_AT_ChangeOwner
}
