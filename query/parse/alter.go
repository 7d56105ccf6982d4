package parse

import (
	"slices"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// AlterTable is ALTER TABLE [IF EXISTS] Table with one or more actions, applied in order as one
// change.
type AlterTable struct {
	Table    TableName
	IfExists bool
	Noun     string // "view" or "index" in place of TABLE, else empty
	Actions  []Alteration

	CreatesIndex bool // the statement is CREATE UNIQUE INDEX
}

// AlterationKind says what an Alteration does.
type AlterationKind int

// The kinds of Alteration, with the fields that they use beside Name.
const (
	AddColumn          AlterationKind = iota + 1 // Column, Checks, Keys
	DropColumn                                   //
	RenameColumn                                 // To
	SetType                                      // Column.Type, Using
	SetDefault                                   // Column.Default
	AddIdentity                                  // Column.Sequence
	SetIdentity                                  // Column.Sequence
	DropIdentity                                 //
	DropExpression                               //
	SetNotNull                                   //
	DropNotNull                                  //
	AddConstraint                                // Checks
	AddKey                                       // Keys
	DropConstraint                               //
	RenameConstraint                             // To
	ValidateConstraint                           //
	SetOptions                                   // Options
	ResetOptions                                 // Options without values
	RenameTable                                  // To
	SetRowSecurity                               // To: "enabled", "disabled", Forced or Unforced
	AlterConstraint                              // Keys, of which only Deferrable and Deferred are set
	TuneStorage                                  // Tunes; it has no effect on the rows
)

// The values of Alteration.Tunes. It is empty for the clauses that the catalog does not show.
const (
	Logged          = "logged"
	Unlogged        = "unlogged"
	ReplicaIdentity = "replica identity" // To is the letter of relreplident, and Name may be an index
)

// The values of Alteration.To for [NO] FORCE ROW LEVEL SECURITY.
const (
	Forced   = "forced"
	Unforced = "unforced"
)

// Alteration is one action of an AlterTable.
type Alteration struct {
	Kind     AlterationKind
	Name     string // of the column or constraint
	To       string
	Tunes    string
	Column   ColumnDef
	Using    expr.Node
	Checks   []Check
	Keys     []Key
	Cascade  bool
	Options  []Option
	Lenient  bool // IF EXISTS, IF NOT EXISTS
	Position int  // of Name
}

func (AlterTable) statement() {}

// Check is a CHECK constraint.
type Check struct {
	Name     string // empty if it was not given
	Column   string // the column that it is declared with, empty for a table constraint
	Expr     expr.Node
	Source   *expr.Source
	NotValid bool // existing rows need not satisfy it
	Position int
}

func (t ddlTranslator) alterTable(s *pg.AlterTableStmt) (Statement, error) {
	if slices.ContainsFunc(s.Cmds, changesOwner) {
		return t.alterOwner(s)
	}
	if s.Objtype == pg.ObjectType_OBJECT_VIEW && len(s.Cmds) == 1 && s.Cmds[0].GetAlterTableCmd().GetDef().GetList() != nil {
		return t.alterView(s)
	}
	if s.Objtype != pg.ObjectType_OBJECT_TABLE && s.Objtype != pg.ObjectType_OBJECT_MATVIEW {
		return nil, problem.New(problem.Unsupported, "this ALTER is not supported").At(1)
	}
	table, err := t.tableName(s.Relation)
	if err != nil {
		return nil, err
	}
	a := AlterTable{Table: table, IfExists: s.MissingOk}
	for _, n := range s.Cmds {
		action, err := t.alteration(n.GetAlterTableCmd())
		if err != nil {
			return nil, err
		}
		a.Actions = append(a.Actions, action)
	}
	return a, nil
}

func (t ddlTranslator) alteration(c *pg.AlterTableCmd) (Alteration, error) {
	a := Alteration{Name: c.Name, Lenient: c.MissingOk, Cascade: c.Behavior == pg.DropBehavior_DROP_CASCADE, Position: t.locate(c.Name)}
	var err error
	switch c.Subtype {
	case pg.AlterTableType_AT_AddColumn:
		a.Kind = AddColumn
		err = t.addedColumn(&a, c.Def.GetColumnDef())
	case pg.AlterTableType_AT_DropColumn:
		a.Kind = DropColumn
	case pg.AlterTableType_AT_AlterColumnType:
		a.Kind = SetType
		err = t.changedType(&a, c.Def.GetColumnDef())
	case pg.AlterTableType_AT_ColumnDefault:
		a.Kind, a.Column.Source = SetDefault, takeSource(c.Def)
		a.Column.Default, err = t.optional(c.Def)
	case pg.AlterTableType_AT_SetStatistics, pg.AlterTableType_AT_SetStorage, pg.AlterTableType_AT_SetCompression,
		pg.AlterTableType_AT_ClusterOn, pg.AlterTableType_AT_DropCluster,
		pg.AlterTableType_AT_SetOptions, pg.AlterTableType_AT_ResetOptions, pg.AlterTableType_AT_DropOids:
		a.Kind = TuneStorage
	case pg.AlterTableType_AT_SetLogged:
		a.Kind, a.Tunes = TuneStorage, Logged
	case pg.AlterTableType_AT_SetUnLogged:
		a.Kind, a.Tunes = TuneStorage, Unlogged
	case pg.AlterTableType_AT_ReplicaIdentity:
		identity := c.Def.GetReplicaIdentityStmt()
		a.Kind, a.Tunes, a.To, a.Name = TuneStorage, ReplicaIdentity, identity.IdentityType, identity.Name
	case pg.AlterTableType_AT_SetNotNull:
		a.Kind = SetNotNull
	case pg.AlterTableType_AT_DropNotNull:
		a.Kind = DropNotNull
	default:
		return t.generatedAlteration(a, c)
	}
	return a, err
}

func (t ddlTranslator) constraintAlteration(a Alteration, c *pg.AlterTableCmd) (Alteration, error) {
	switch c.Subtype {
	case pg.AlterTableType_AT_AddConstraint:
		k := c.Def.GetConstraint()
		if isKey(k) || k.Contype == pg.ConstrType_CONSTR_PRIMARY {
			a.Kind = AddKey
			err := t.key(&a.Keys, k)
			return a, err
		}
		if k.GetContype() != pg.ConstrType_CONSTR_CHECK {
			return a, t.refuseConstraint(k)
		}
		a.Kind = AddConstraint
		check, err := t.check(k, "")
		a.Checks = []Check{check}
		return a, err
	case pg.AlterTableType_AT_AlterConstraint:
		k := c.Def.GetConstraint()
		a.Kind, a.Name, a.Keys = AlterConstraint, k.Conname, []Key{{Deferrable: k.Deferrable, Deferred: k.Initdeferred}}
	case pg.AlterTableType_AT_DropConstraint:
		a.Kind = DropConstraint
	case pg.AlterTableType_AT_ValidateConstraint:
		a.Kind = ValidateConstraint
	case pg.AlterTableType_AT_SetRelOptions, pg.AlterTableType_AT_ResetRelOptions:
		if a.Kind = SetOptions; c.Subtype == pg.AlterTableType_AT_ResetRelOptions {
			a.Kind = ResetOptions
		}
		for _, o := range c.Def.GetList().GetItems() {
			a.Options = append(a.Options, option(o.GetDefElem()))
		}
	case pg.AlterTableType_AT_ForceRowSecurity:
		a.Kind, a.To = SetRowSecurity, Forced
	case pg.AlterTableType_AT_NoForceRowSecurity:
		a.Kind, a.To = SetRowSecurity, Unforced
	case pg.AlterTableType_AT_EnableRowSecurity, pg.AlterTableType_AT_DisableRowSecurity:
		if a.Kind, a.To = SetRowSecurity, "enabled"; c.Subtype == pg.AlterTableType_AT_DisableRowSecurity {
			a.To = "disabled"
		}
	default:
		return a, problem.New(problem.Unsupported, "this ALTER TABLE is not supported").At(1).
			WithHint("ALTER TABLE supports ADD, DROP and RENAME of COLUMN and CONSTRAINT, ALTER COLUMN with TYPE, DEFAULT and NOT NULL, SET (option = value) and RENAME TO")
	}
	return a, nil
}

func (t ddlTranslator) changedType(a *Alteration, d *pg.ColumnDef) (err error) {
	a.Column.Spelling = textSpelling(d.TypeName)
	if a.Column.Type, err = t.columnType(d.TypeName); err == nil {
		a.Using, err = t.optional(d.RawDefault)
	}
	return err
}

// addedColumn translates ADD COLUMN like a column of CREATE TABLE.
func (t ddlTranslator) addedColumn(a *Alteration, d *pg.ColumnDef) error {
	var c CreateTable
	if err := t.column(&c, d); err != nil {
		return err
	}
	if len(c.Key) > 0 {
		c.Keys = append(c.Keys, Key{Name: c.KeyName, Parts: []expr.Node{expr.Column{Name: d.Colname}}, Primary: true})
	}
	a.Column, a.Checks, a.Keys = c.Columns[0], c.Checks, c.Keys
	a.Name, a.Position = a.Column.Name, a.Column.Position
	return nil
}

// check translates a CHECK constraint.
func (t ddlTranslator) check(k *pg.Constraint, column string) (Check, error) {
	source := takeSource(k.RawExpr)
	n, err := t.node(k.RawExpr)
	err = ExplainSelectOnly(expr.InCheck, t.text, err)
	return Check{Name: k.Conname, Column: column, Expr: n, Source: source, NotValid: k.SkipValidation, Position: t.at(k.Location)}, err
}

func (t ddlTranslator) rename(s *pg.RenameStmt) (Statement, error) {
	a := Alteration{Name: s.Subname, To: s.Newname, Position: t.locate(s.Subname)}
	switch s.RenameType {
	case pg.ObjectType_OBJECT_COLUMN:
		a.Kind = RenameColumn
	case pg.ObjectType_OBJECT_SEQUENCE:
		name, err := t.tableName(s.Relation)
		return AlterSequence{Sequence: name, IfExists: s.MissingOk, Options: SequenceOptions{Name: TableName{Name: s.Newname}}}, err
	case pg.ObjectType_OBJECT_TABCONSTRAINT:
		a.Kind = RenameConstraint
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_MATVIEW, pg.ObjectType_OBJECT_VIEW, pg.ObjectType_OBJECT_INDEX:
		whole, err := t.lastTableIn(s.GetRelation().GetSchemaname(), s.Newname)
		if err != nil {
			return nil, err
		}
		a.Kind, a.To = RenameTable, whole
	default:
		return nil, problem.New(problem.Unsupported, "this RENAME is not supported").At(1)
	}
	table, err := t.tableName(s.Relation)
	noun := map[pg.ObjectType]string{pg.ObjectType_OBJECT_VIEW: "view", pg.ObjectType_OBJECT_INDEX: "index"}[s.RenameType]
	return AlterTable{Table: table, IfExists: s.MissingOk, Noun: noun, Actions: []Alteration{a}}, err
}
