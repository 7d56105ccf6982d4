package pgcatalog

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/hosted"
)

// Relation resolves a name. Its error reveals nothing about objects that the caller may not know.
func (v *View) Relation(schema, name string) (*Relation, error) {
	for _, n := range v.searched(schema) {
		if d := declarationIn(n, name); d != nil {
			return &Relation{Namespace: n, Name: name, Query: sqlquote.Ident(hosted.Namespace) + "." + sqlquote.Ident(d.key), Columns: d.columns}, nil
		}
		if v.Catalog.Sequence(n, name) != nil && authorize.For(v.Catalog, v.Caller).SeesName(n, name) {
			return sequenceRelation(n, name), nil
		}
		if columns := v.columns(n, name); columns != nil {
			return &Relation{Namespace: n, Name: name, Columns: columns}, nil
		}
	}
	if table := cronTables[name]; table != "" && schema == "cron" {
		return &Relation{Namespace: schema, Name: name, Query: catalog.SystemNamespace + "." + table, Columns: v.columns(catalog.SystemNamespace, table)}, nil
	}
	return nil, v.missingRelation(schema, name)
}

// cronTables maps the tables of pg_cron to those of the schema system.
var cronTables = map[string]string{"job": "schedules", "job_run_details": "schedule_runs"}

// missingRelation returns the same error for a missing relation and a hidden one. Where it could be
// either, the error counts as a denial.
func (v *View) missingRelation(schema, name string) error {
	err := problem.New(problem.UnknownTable, "relation %q does not exist", dotted(schema, name))
	if n := v.Find(schema, name); isBuiltin(n) || authorize.For(v.Catalog, v.Caller).SeesSchema(n) {
		return err
	}
	if closed := v.RequireUsage(schema); closed != nil {
		return closed
	}
	return problem.New(problem.Forbidden, "%s", err.Message).WithState("42P01").
		WithHint("it is also hidden if %s has no privilege on it", v.Caller.Describe()).Because(authorize.ErrDenied)
}

// RequireUsage returns an error if a name is qualified with a schema on which the caller's USAGE was
// revoked. The search path skips such a schema.
func (v *View) RequireUsage(schema string) error {
	if schema == "" {
		return nil
	}
	return authorize.For(v.Catalog, v.Caller).RequireUsage(v.Namespace(schema))
}

func dotted(schema, name string) string { return strings.TrimPrefix(schema+"."+name, ".") }

// columns returns nil if the caller knows no such relation.
func (v *View) columns(namespace, name string) (all []Column) {
	if c := v.Computed(namespace, name); c != nil && !isBuiltin(namespace) && c.Applies(v.Catalog, v.Caller) {
		for _, f := range c.Columns {
			all = append(all, Column{Column: pgvalue.Column{Name: f.Name, Type: pgvalue.Of(f.Type)}})
		}
		return all
	}
	if !v.Catalog.HasName(namespace, name) || namespace != catalog.SystemNamespace && !authorize.For(v.Catalog, v.Caller).SeesName(namespace, name) {
		return nil
	}
	if stored := v.Catalog.StoredView(namespace, name); stored != nil {
		return v.viewColumns(stored)
	}
	if t, err := v.Catalog.Table(namespace, name); err == nil {
		return append(tableColumns(t), systemColumns()...)
	}
	return nil
}

// NoColumns names the hidden column that a relation gets from a query without columns, because Kalam's
// dialect has no such queries.
const NoColumns = "_no_columns"

func tableColumns(t *catalog.Table) (all []Column) {
	s, added := t.Schema(), t.AddedPrimaryKey()
	for i, c := range s.Columns {
		c.Hidden = c.Hidden || c.Name == NoColumns
		key := slices.Contains(s.Key, i) && t.Kind != catalog.Stream && c.Name != catalog.UserColumn
		if added != nil {
			key = !c.Hidden && added.Uses(s, i)
		}
		own := Column{Column: pgvalue.Column{Name: c.Name, Type: columnType(&c)}, Hidden: c.Hidden, NotNull: t.IsNotNull(i), Key: key, Trimmed: c.Trimmed}
		if !c.Hidden {
			own.Table, own.Number = tableOID(t), columnNumber(s, c.ID)
		}
		all = append(all, own)
	}
	return all
}

func columnType(c *row.Column) pgvalue.Type {
	if c.Spelling == "numeric" {
		return pgvalue.Of(unscaled(c.Type))
	}
	t := pgvalue.Of(c.Type.WithoutDomain())
	if c.Spelling != "" && c.Spelling != datum.Microseconds {
		t.OID = pgvalue.Named(when(t.IsArray(), "_") + c.Spelling).OID
	}
	return t
}

// unscaled marks the decimals in t as having no declared scale.
func unscaled(t datum.Type) datum.Type {
	if t.Elem != nil {
		return datum.ListType(unscaled(*t.Elem))
	}
	t.Width = 1
	return t
}

// columnNumber returns attnum, which has gaps for dropped columns but not for hidden ones.
func columnNumber(s *row.Schema, id uint32) int16 {
	if i := s.ColumnByID(id); i >= 0 {
		id = s.Columns[i].Number()
	}
	n := int16(id)
	for i := range s.Columns {
		if c := &s.Columns[i]; c.Hidden && c.ID < id {
			n--
		}
	}
	return n
}

func systemColumns() []Column {
	hidden := func(name string, oid uint32) Column {
		return Column{Column: pgvalue.Column{Name: name, Type: pgvalue.Builtin(oid)}, Hidden: true}
	}
	return []Column{hidden("_partition", pgvalue.Int4), hidden("_offset", pgvalue.Int8), hidden("_timestamp", pgvalue.TimestampTZ), hidden("_op", pgvalue.Text)}
}

func (v *View) viewColumns(stored *catalog.StoredView) (all []Column) {
	oid := hashedOID("view", stored.QualifiedName())
	for i, c := range stored.Columns {
		t := pgvalue.OfName(c.Type)
		switch {
		case c.Aliased != nil:
			t = pgvalue.Of(*c.Aliased)
		case strings.TrimRight(c.Type, "[]") == "NUMERIC": // as a column declares it, not as DuckDB reads it
			t = pgvalue.Of(t.Held.AsColumn())
		case c.Width != 0 && t.Held.Base().Kind == datum.Decimal:
			t = pgvalue.Of(unscaled(t.Held))
		}
		if c.Char {
			t.OID, t.Held.Width = pgvalue.BPChar, c.Width
		}
		if namespace, name, _ := strings.Cut(c.Enum, "."); v.Catalog.Enum(namespace, name) != nil {
			t = pgvalue.Of(t.Held.WithEnum(v.Catalog.Enum(namespace, name)))
		}
		all = append(all, Column{Column: pgvalue.Column{Name: c.Name, Type: t, Table: oid, Number: int16(i + 1)}, Hidden: c.Name == NoColumns})
	}
	return all
}

// standardDomains has the base types of the domains in information_schema.
var standardDomains = map[string]uint32{
	"sql_identifier": pgvalue.Name, "character_data": pgvalue.Varchar, "yes_or_no": pgvalue.Varchar, "cardinal_number": pgvalue.Int4,
}

// Type resolves a name of pg_type.
func (v *View) Type(schema, name string) (pgvalue.Type, error) {
	for _, n := range v.searched(schema) {
		if t := v.builtinType(n, name); t.OID != 0 {
			return t, nil
		}
		if oid, ok := standardDomains[name]; ok && n == informationSchema {
			return pgvalue.Builtin(oid), nil
		}
		if t := v.userType(n, name); t.OID != 0 {
			return t, nil
		}
		if t := v.userType(n, strings.TrimPrefix(name, "_")); t.OID != 0 && t.Domain == nil {
			return t.Array(), nil
		}
	}
	return pgvalue.Type{}, undefined("type", dotted(schema, name))
}

func undefined(kind, name string) error {
	return problem.New(problem.UnknownTable, "%s %q does not exist", kind, name).WithState("42704")
}

func (v *View) seesEnum(e *datum.Enum) bool {
	return authorize.For(v.Catalog, v.Caller).SeesEnum(e)
}

func enumType(e *datum.Enum) pgvalue.Type { return pgvalue.Of(datum.Type{Kind: datum.Text, Enum: e}) }

// TypeByOID resolves the declared type of a parameter.
func (v *View) TypeByOID(oid uint32) (pgvalue.Type, error) {
	if t := pgvalue.Builtin(oid); t.OID != 0 {
		return t, nil
	}
	for _, n := range v.userTypeNames() {
		if n.OID() != oid&^1 {
			continue
		}
		if t := v.userType(n.Namespace, n.Name); t.OID != 0 {
			return either(n.OID() == oid, t, t.Array()), nil
		}
	}
	return pgvalue.Type{}, problem.New(problem.UnknownTable, "type with OID %d does not exist", oid).WithState("42704")
}
