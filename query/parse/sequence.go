package parse

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// SequenceOptions are the options of a sequence that a statement gives.
type SequenceOptions struct {
	Type datum.Type // zero if not given

	// Numbers has "increment", "minvalue", "maxvalue", "start", "restart" and "cache". The value is nil
	// for NO MINVALUE, NO MAXVALUE and RESTART without a number.
	Numbers map[string]*int64

	Cycle    *bool
	OwnedBy  *ColumnName // with an empty Column for NONE
	Name     TableName   // SEQUENCE NAME or RENAME TO
	Identity string      // "ALWAYS" or "BY DEFAULT"
}

// ColumnName is the name of a column with its table.
type ColumnName struct {
	Table  TableName
	Column string
}

// CreateSequence is CREATE SEQUENCE.
type CreateSequence struct {
	Sequence    TableName
	IfNotExists bool
	Options     SequenceOptions
}

// AlterSequence is ALTER SEQUENCE with options or RENAME TO.
type AlterSequence struct {
	Sequence TableName
	IfExists bool
	Options  SequenceOptions
}

// DropSequence is DROP SEQUENCE.
type DropSequence struct {
	Sequences         []TableName
	IfExists, Cascade bool
}

func (CreateSequence) statement() {}
func (AlterSequence) statement()  {}
func (DropSequence) statement()   {}

func (t ddlTranslator) createSequence(s *pg.CreateSeqStmt) (Statement, error) {
	if s.Sequence.Relpersistence != "p" {
		return nil, problem.New(problem.Unsupported, "temporary and unlogged sequences are not supported").At(1)
	}
	name, nameErr := t.tableName(s.Sequence)
	o, err := t.sequenceOptions(s.Options, "sequence_name")
	return CreateSequence{Sequence: name, IfNotExists: s.IfNotExists, Options: o}, cmp.Or(nameErr, err)
}

func (t ddlTranslator) alterSequence(s *pg.AlterSeqStmt) (Statement, error) {
	name, nameErr := t.tableName(s.Sequence)
	o, err := t.sequenceOptions(s.Options, "sequence_name")
	return AlterSequence{Sequence: name, IfExists: s.MissingOk, Options: o}, cmp.Or(nameErr, err)
}

func (t ddlTranslator) dropSequence(s *pg.DropStmt) (Statement, error) {
	d := DropSequence{IfExists: s.MissingOk, Cascade: s.Behavior == pg.DropBehavior_DROP_CASCADE}
	for _, o := range s.Objects {
		name, err := t.pathName(names(o.GetList().GetItems()))
		if err != nil {
			return nil, err
		}
		d.Sequences = append(d.Sequences, name)
	}
	return d, nil
}

// pathName translates name or schema.name.
func (t ddlTranslator) pathName(path []string) (TableName, error) {
	switch len(path) {
	case 1:
		return TableName{Name: path[0], Position: t.locate(path[0])}, nil
	case 2:
		return TableName{Namespace: path[0], Name: path[1], Position: t.locate(path[1])}, nil
	}
	return TableName{}, problem.New(problem.SyntaxError, "a qualified name has too few or too many parts")
}

// sequenceOptions translates a list in which the option called refused is not allowed.
func (t ddlTranslator) sequenceOptions(list []*pg.Node, refused string) (SequenceOptions, error) {
	o, seen := SequenceOptions{Numbers: map[string]*int64{}}, []string{refused}
	for _, n := range list {
		d := n.GetDefElem()
		if slices.Contains(seen, d.Defname) {
			return o, problem.New(problem.SyntaxError, "this option is repeated or not allowed here").At(t.at(d.Location))
		}
		seen = append(seen, d.Defname)
		if err := t.sequenceOption(&o, d); err != nil {
			return o, err
		}
	}
	return o, nil
}

func (t ddlTranslator) sequenceOption(o *SequenceOptions, d *pg.DefElem) (err error) {
	switch path := names(d.Arg.GetList().GetItems()); d.Defname {
	case "as":
		o.Type, err = t.typeName(d.Arg.GetTypeName())
	case "cycle":
		o.Cycle = new(d.Arg.GetBoolean().GetBoolval())
	case "generated":
		o.Identity = identityKind(string(d.Arg.GetInteger().GetIval()))
	case "sequence_name":
		o.Name, err = t.pathName(path)
	case "owned_by":
		if o.OwnedBy = new(ColumnName); !slices.Equal(path, []string{"none"}) {
			o.OwnedBy.Column = path[len(path)-1]
			o.OwnedBy.Table, err = t.pathName(path[:len(path)-1])
		}
	case "increment", "minvalue", "maxvalue", "start", "restart", "cache":
		if o.Numbers[d.Defname] = nil; d.Arg != nil {
			n, err := strconv.ParseInt(optionValue(d.Arg), 10, 64)
			if err != nil {
				return problem.New(problem.OutOfRange, "%s is not a BIGINT", optionValue(d.Arg)).At(t.at(d.Location))
			}
			o.Numbers[d.Defname] = &n
		}
	default:
		return t.unsupported(d.Location, "this option of a sequence is not supported")
	}
	return err
}

func identityKind(when string) string {
	if when == "a" {
		return "ALWAYS"
	}
	return "BY DEFAULT"
}

// serialType replaces a SERIAL type with its integer type and returns options for its sequence. For
// other types it returns nil.
func serialType(n *pg.TypeName) *SequenceOptions {
	integer, ok := map[string]string{
		"smallserial": "int2", "serial2": "int2", "serial": "int4", "serial4": "int4", "bigserial": "int8", "serial8": "int8",
	}[strings.Join(names(n.GetNames()), ".")]
	if !ok || len(n.ArrayBounds) > 0 {
		return nil
	}
	n.Names = []*pg.Node{pg.MakeStrNode(integer)}
	return new(SequenceOptions)
}

// columnSource translates DEFAULT or GENERATED.
func (t ddlTranslator) columnSource(col *ColumnDef, k *pg.Constraint) (err error) {
	switch {
	case col.Sequence != nil || col.Generated != nil || col.Default != nil && k.Contype != pg.ConstrType_CONSTR_DEFAULT:
		return problem.New(problem.SyntaxError, "column %q can have only one of SERIAL, DEFAULT and GENERATED", col.Name).At(t.at(k.Location))
	case k.Contype == pg.ConstrType_CONSTR_IDENTITY:
		o, err := t.sequenceOptions(k.Options, "owned_by")
		o.Identity, col.Sequence, col.NotNull = identityKind(k.GeneratedWhen), &o, true
		return err
	case k.Contype == pg.ConstrType_CONSTR_GENERATED:
		col.Source = takeSource(k.RawExpr)
		col.Generated, err = t.node(k.RawExpr)
		return err
	}
	col.Source = takeSource(k.RawExpr)
	col.Default, err = t.node(k.RawExpr)
	return ExplainSelectOnly(expr.InDefault, t.text, err)
}

// generatedAlteration translates the actions for identity and generated columns.
func (t ddlTranslator) generatedAlteration(a Alteration, c *pg.AlterTableCmd) (_ Alteration, err error) {
	switch c.Subtype {
	case pg.AlterTableType_AT_AddIdentity:
		a.Kind, err = AddIdentity, t.columnSource(&a.Column, c.Def.GetConstraint())
	case pg.AlterTableType_AT_SetIdentity:
		a.Kind, a.Column.Sequence = SetIdentity, new(SequenceOptions)
		*a.Column.Sequence, err = t.sequenceOptions(c.Def.GetList().GetItems(), "sequence_name")
	case pg.AlterTableType_AT_DropIdentity:
		a.Kind = DropIdentity
	case pg.AlterTableType_AT_DropExpression:
		a.Kind = DropExpression
	default:
		return t.constraintAlteration(a, c)
	}
	return a, err
}

// grantOnSequences completes a GRANT or REVOKE on sequences. USAGE becomes identity.Insert.
func (t ddlTranslator) grantOnSequences(g Grant, s *pg.GrantStmt) (Statement, error) {
	for _, o := range s.Objects {
		if g.InAll {
			g.Schemas = append(g.Schemas, o.GetString_().GetSval())
			continue
		}
		name, err := t.tableName(o.GetRangeVar())
		if err != nil {
			return nil, err
		}
		g.Tables = append(g.Tables, name)
	}
	if g.Sequences, g.InAll = true, false; len(s.Privileges) == 0 {
		g.Access = identity.Select | identity.Insert | identity.Update
	}
	for _, n := range s.Privileges {
		p := n.GetAccessPriv()
		a := map[string]identity.Access{"usage": identity.Insert, "select": identity.Select, "update": identity.Update}[p.PrivName]
		if a == 0 || len(p.Cols) > 0 {
			return nil, problem.New(problem.Unsupported, "the privileges of a sequence are USAGE, SELECT and UPDATE").At(t.locate(p.PrivName))
		}
		g.Access |= a
	}
	return g, nil
}
