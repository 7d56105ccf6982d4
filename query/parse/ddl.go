package parse

import (
	"slices"
	"strconv"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// ddlTranslator translates the statements that define objects and grant privileges.
type ddlTranslator struct{ *translator }

func (t ddlTranslator) createSchema(s *pg.CreateSchemaStmt) (Statement, error) {
	if len(s.SchemaElts) > 0 {
		return nil, problem.New(problem.Unsupported, "CREATE SCHEMA takes only a name and an owner").At(1)
	}
	c := CreateSchema{Name: s.Schemaname, IfNotExists: s.IfNotExists}
	if s.Authrole != nil {
		c.Owner = roleOf(s.Authrole)
	}
	return c, nil
}

func (t ddlTranslator) drop(s *pg.DropStmt) (Statement, error) {
	if s.RemoveType == pg.ObjectType_OBJECT_SEQUENCE {
		return t.dropSequence(s)
	}
	if len(s.Objects) != 1 {
		return t.dropSeveral(s)
	}
	cascade := s.Behavior == pg.DropBehavior_DROP_CASCADE
	switch s.RemoveType {
	case pg.ObjectType_OBJECT_SCHEMA:
		return DropSchema{Name: s.Objects[0].GetString_().GetSval(), IfExists: s.MissingOk, Cascade: cascade}, nil
	case pg.ObjectType_OBJECT_TYPE:
		return DropType{Type: t.enumName(s.Objects[0].GetTypeName().GetNames()), IfExists: s.MissingOk, Cascade: s.Behavior == pg.DropBehavior_DROP_CASCADE}, nil
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_VIEW:
		path := names(s.Objects[0].GetList().GetItems())
		whole, err := t.lastTableIn(path[0], path[len(path)-1])
		if err != nil {
			return nil, err
		}
		name := TableName{Name: whole, Position: t.locate(whole)}
		if len(path) == 2 {
			name.Namespace = path[0]
		} else if len(path) > 2 {
			return nil, problem.New(problem.Unsupported, "a table name has at most two parts").At(1)
		}
		if s.RemoveType == pg.ObjectType_OBJECT_VIEW {
			return DropView{View: name, IfExists: s.MissingOk, Cascade: cascade}, nil
		}
		return DropTable{Table: name, IfExists: s.MissingOk, Cascade: cascade}, nil
	case pg.ObjectType_OBJECT_INDEX:
		return dropIndex(s)
	default:
		return nil, problem.New(problem.Unsupported, "this DROP is not supported").At(1).
			WithHint("the manual lists the supported DROP statements")
	}
}

func (t ddlTranslator) dropSeveral(s *pg.DropStmt) (Statement, error) {
	var all DropSeveral
	for _, o := range s.Objects {
		if path := names(o.GetList().GetItems()); len(path) == 2 && path[0] == topicSchema { // see lastTableIn
			return nil, problem.New(problem.Unsupported, "a topic must be dropped by itself").At(1)
		}
		one, err := t.drop(&pg.DropStmt{Objects: []*pg.Node{o}, RemoveType: s.RemoveType, Behavior: s.Behavior, MissingOk: s.MissingOk})
		if err != nil {
			return nil, err
		}
		all.Drops = append(all.Drops, one)
	}
	return all, nil
}

func (t ddlTranslator) truncate(s *pg.TruncateStmt) (_ Statement, err error) {
	tables := make([]TableName, len(s.Relations))
	for i, r := range s.Relations {
		if tables[i], err = t.tableName(r.GetRangeVar()); err != nil {
			return nil, err
		}
	}
	return Truncate{Table: tables[0], Others: tables[1:], Restart: s.RestartSeqs, Cascade: s.Behavior == pg.DropBehavior_DROP_CASCADE}, nil
}

func (t ddlTranslator) createTable(s *pg.CreateStmt) (Statement, error) {
	name, err := t.tableName(s.Relation)
	if err != nil {
		return nil, err
	}
	switch {
	case s.Partspec != nil || s.Partbound != nil:
		return nil, problem.New(problem.Unsupported, "PARTITION BY and PARTITION OF are not supported").At(1).
			WithHint("use one table: WITH (partitions = n) distributes its rows by key, and a stream with a ttl removes old rows")
	case len(s.InhRelations) > 0 || s.OfTypename != nil || len(s.Constraints) > 0:
		return nil, problem.New(problem.Unsupported, "inherited and typed tables are not supported").At(1).WithHint("list the columns")
	case s.Relation.Relpersistence != "p":
		return nil, problem.New(problem.Unsupported, "temporary and unlogged tables require PostgreSQL's dialect").At(1)
	}
	c := CreateTable{Table: name, IfNotExists: s.IfNotExists}
	for _, e := range s.TableElts {
		if err := t.tableElement(&c, e); err != nil {
			return nil, err
		}
	}
	for _, o := range s.Options {
		c.Options = append(c.Options, option(o.GetDefElem()))
	}
	return c, nil
}

func (t ddlTranslator) tableElement(c *CreateTable, n *pg.Node) error {
	switch e := n.GetNode().(type) {
	case *pg.Node_ColumnDef:
		return t.column(c, e.ColumnDef)
	case *pg.Node_Constraint:
		if e.Constraint.Contype == pg.ConstrType_CONSTR_CHECK {
			check, err := t.check(e.Constraint, "")
			c.Checks = append(c.Checks, check)
			return err
		}
		if isKey(e.Constraint) {
			return t.key(&c.Keys, e.Constraint)
		}
		if e.Constraint.Contype != pg.ConstrType_CONSTR_PRIMARY {
			return t.refuseConstraint(e.Constraint)
		}
		c.KeyName = e.Constraint.Conname
		return t.setKey(c, names(e.Constraint.Keys), e.Constraint.Location)
	}
	return problem.New(problem.Unsupported, "CREATE TABLE takes columns and constraints").At(1)
}

func (t ddlTranslator) setKey(c *CreateTable, key []string, location int32) error {
	if c.Key != nil {
		return problem.New(problem.InvalidDefinition, "table %q has more than one primary key", c.Table.Name).
			At(t.at(location)).WithHint("name all columns of the key in one PRIMARY KEY (a, b)")
	}
	c.Key = key
	return nil
}

func (t ddlTranslator) column(c *CreateTable, d *pg.ColumnDef) error {
	serial := serialType(d.TypeName)
	typ, err := t.columnType(d.TypeName)
	if problem.Is(err, problem.UnknownType) && (d.Colname == "key" || d.Colname == "index") {
		return t.unsupported(d.Location, "indexes are not part of CREATE TABLE").WithHint("write CREATE INDEX name ON table (columns)")
	}
	if err != nil {
		return err
	}
	if d.CollClause != nil {
		return t.unsupported(d.Location, "COLLATE is not supported: text is compared by its bytes")
	}
	col := ColumnDef{Name: d.Colname, Type: typ, Spelling: textSpelling(d.TypeName), Position: t.at(d.Location), Sequence: serial, NotNull: serial != nil}
	constraints, err := t.withAttributes(d.Constraints)
	if err != nil {
		return err
	}
	for _, k := range constraints {
		if err := t.columnConstraint(c, &col, k); err != nil {
			return err
		}
	}
	c.Columns = append(c.Columns, col)
	return nil
}

func (t ddlTranslator) columnConstraint(c *CreateTable, col *ColumnDef, k *pg.Constraint) error {
	switch k.Contype {
	case pg.ConstrType_CONSTR_NOTNULL:
		col.NotNull = true
	case pg.ConstrType_CONSTR_NULL:
	case pg.ConstrType_CONSTR_PRIMARY:
		c.KeyName = k.Conname
		return t.setKey(c, []string{col.Name}, k.Location)
	case pg.ConstrType_CONSTR_UNIQUE, pg.ConstrType_CONSTR_FOREIGN:
		return t.key(&c.Keys, k, col.Name)
	case pg.ConstrType_CONSTR_DEFAULT, pg.ConstrType_CONSTR_IDENTITY, pg.ConstrType_CONSTR_GENERATED:
		return t.columnSource(col, k)
	case pg.ConstrType_CONSTR_CHECK:
		check, err := t.check(k, col.Name)
		c.Checks = append(c.Checks, check)
		return err
	default:
		return t.refuseConstraint(k)
	}
	return nil
}

const generatedHint = "write name type GENERATED ALWAYS AS (expression) STORED"

func (t ddlTranslator) refuseConstraint(k *pg.Constraint) error {
	return t.unsupported(k.Location, "this constraint is not supported").WithHint("the supported constraints are PRIMARY KEY, UNIQUE, FOREIGN KEY, NOT NULL, CHECK and DEFAULT")
}

// option translates name = value in a WITH clause.
func option(d *pg.DefElem) Option {
	name := d.GetDefname()
	if ns := d.GetDefnamespace(); ns != "" {
		name = ns + "." + name
	}
	return Option{Name: strings.ToLower(name), Value: optionValue(d.GetArg())}
}

func optionValue(n *pg.Node) string {
	switch v := n.GetNode().(type) {
	case *pg.Node_String_:
		return v.String_.Sval
	case *pg.Node_Integer:
		return strconv.Itoa(int(v.Integer.Ival))
	case *pg.Node_Float:
		return v.Float.Fval
	case *pg.Node_Boolean:
		return strconv.FormatBool(v.Boolean.Boolval)
	case *pg.Node_TypeName: // a bare word
		path := names(v.TypeName.Names)
		return path[len(path)-1]
	}
	return "true"
}

// columnType translates the type of a column, with the length or digits in parentheses after it.
func (t *translator) columnType(n *pg.TypeName) (datum.Type, error) {
	if typ, ok := aliasedType(n); ok {
		return typ, nil
	}
	typ, err := t.typeName(n)
	if err != nil {
		return typ, err
	}
	if len(n.Typmods) == 0 {
		typ = typ.AsColumn()
	}
	// The grammar gives CHAR without a length the length 1.
	if digits := n.Typmods; len(digits) == 1 && digits[0].GetAConst().GetLocation() >= 0 {
		typ, err = typ.WithWidth(int(digits[0].GetAConst().GetIval().GetIval()))
	}
	if p := problem.As(err); p != nil {
		return typ, p.At(t.at(n.Location))
	}
	return typ, err
}

func textSpelling(n *pg.TypeName) string {
	switch name, modifiers := builtinName(n); {
	case name == "varchar" || name == "bpchar":
		return name
	case strings.HasPrefix(name, "time") && len(modifiers) == 1 && modifiers[0] >= 6:
		return datum.Microseconds
	}
	return ""
}

func builtinName(n *pg.TypeName) (name string, modifiers []int) {
	for _, m := range n.GetTypmods() {
		modifiers = append(modifiers, int(m.GetAConst().GetIval().GetIval()))
	}
	return strings.TrimPrefix(strings.Join(names(n.GetNames()), "."), "pg_catalog."), modifiers
}

// aliasedType translates the types of columns that need a datum.Alias, and have modifiers or a reserved name.
// It also translates plainNumeric.
func aliasedType(n *pg.TypeName) (typ datum.Type, ok bool) {
	switch name, modifiers := builtinName(n); {
	case name == "numeric" && (len(modifiers) == 1 || len(modifiers) == 2):
		typ, ok = datum.WideDecimal(modifiers[0], append(modifiers, 0)[1])
	case name == plainNumeric && len(modifiers) == 1:
		typ = datum.GrownTo(modifiers[0])
		ok = int(typ.Scale) == modifiers[0]
	case name == "interval" && modifiers != nil:
		fitted, err := datum.IntervalType(modifiers)
		typ, ok = fitted, err == nil
	case name == "oid" && modifiers == nil:
		typ, ok = datum.Type{Kind: datum.BigInt, Alias: &datum.Alias{Name: name}}, true
	case (name == "bit" || name == "varbit") && (modifiers == nil || len(modifiers) == 1 && modifiers[0] > 0), name == "timetz" && len(modifiers) <= 1:
		typ, ok = datum.Type{Kind: datum.Text, Alias: &datum.Alias{Name: name, Modifiers: modifiers}}, true
	}
	for range n.GetArrayBounds() {
		typ = datum.ListType(typ)
	}
	return typ, ok
}

// typeName translates a type in PostgreSQL's or DuckDB's spelling.
func (t *translator) typeName(n *pg.TypeName) (datum.Type, error) {
	path := names(n.GetNames())
	if n.GetSetof() || n.GetPctType() || len(path) == 0 {
		return datum.Type{}, t.unsupported(n.GetLocation(), "this type is not supported")
	}
	if len(path) == 2 && path[0] == "pg_catalog" {
		path = path[1:]
	}
	typ, err := datum.ParseType(strings.Join(path, ".") + typeArguments(path, n.Typmods) + strings.Repeat("[]", len(n.ArrayBounds)))
	if problem.Is(err, problem.UnknownType) && len(n.Typmods) == 0 && !datum.IsBuiltinType(path[len(path)-1]) {
		return t.enumType(n), nil
	}
	if path[0] == "interval" && len(n.Typmods) > 0 {
		return typ, t.unsupported(n.Location, "a cast to INTERVAL takes neither fields nor a precision")
	}
	if p := problem.As(err); p != nil {
		return typ, p.At(t.at(n.Location))
	}
	return typ, err
}

// typeArguments returns the precision and scale of a type as text, such as (10,2). It leaves out
// the length of a text and the digits of a timestamp's seconds: columnType and cast read those.
func typeArguments(path []string, mods []*pg.Node) string {
	if len(mods) == 0 || !slices.Contains([]string{"numeric", "decimal", "dec", "float"}, path[0]) {
		return ""
	}
	args := make([]string, len(mods))
	for i, m := range mods {
		args[i] = strconv.Itoa(int(m.GetAConst().GetIval().GetIval()))
	}
	return "(" + strings.Join(args, ",") + ")"
}

// Comment is COMMENT ON. An empty Text removes the comment.
type Comment struct {
	Noun string // in lower case
	Name TableName
	Part string // the column or constraint of the table Name
	Text string
}

func (Comment) statement() {}

func (t ddlTranslator) comment(s *pg.CommentStmt) (_ Statement, err error) {
	c := Comment{Text: s.Comment, Noun: map[pg.ObjectType]string{
		pg.ObjectType_OBJECT_TABLE: "table", pg.ObjectType_OBJECT_MATVIEW: "materialized view", pg.ObjectType_OBJECT_VIEW: "view",
		pg.ObjectType_OBJECT_COLUMN: "column", pg.ObjectType_OBJECT_TABCONSTRAINT: "constraint", pg.ObjectType_OBJECT_INDEX: "index",
		pg.ObjectType_OBJECT_SEQUENCE: "sequence", pg.ObjectType_OBJECT_POLICY: "policy",
	}[s.Objtype]}
	path := names(s.Object.GetList().GetItems())
	switch c.Noun {
	case "":
		return nil, problem.New(problem.Unsupported, "this kind of object cannot have a comment").At(1).
			WithHint("the manual lists the objects that COMMENT supports")
	case "column", "constraint", "policy":
		c.Part, path = path[len(path)-1], path[:len(path)-1]
	}
	c.Name, err = t.pathName(path)
	return c, err
}

// createSchema reads what follows CREATE SCHEMA if it has options.
func (n *native) createSchema() Statement {
	c := CreateSchema{IfNotExists: n.ifNotExists(), Name: n.identifier()}
	if n.accept("authorization") {
		c.Owner = n.roleName()
	}
	n.expect("with")
	c.Options = n.options()
	return n.finish(c)
}
