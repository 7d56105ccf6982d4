package pgcatalog

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call/hosted"
)

// layout describes the rows of a projection. It is immutable.
type layout struct {
	*declaration
	shown    map[string]int // the position of each column in a row, or -1 if the projection omits it
	fields   []datum.Field
	defaults []datum.Value // zero for a column that is NOT NULL
}

// rows collects the contents of a built-in relation.
type rows struct {
	*layout
	of     *inventory
	wanted *lookupKey // a generator may omit the rows that it does not concern
	all    [][]datum.Value
	err    error
}

// standardName stands for the three columns x_catalog, x_schema and x_name of information_schema.
type standardName struct{ schema, name string }

// generators fill the relations whose rows follow from the catalog and the viewpoint, and are cached.
var generators = map[string]func(*snapshot, *rows){
	"pg_db_role_setting": pgDBRoleSetting, "pg_event_trigger": pgEventTrigger,

	"pg_am": pgAm, "pg_attrdef": pgAttrdef, "pg_attribute": pgAttribute, "pg_auth_members": pgAuthMembers, "pg_authid": pgRoles,
	"pg_class": pgClass, "pg_collation": pgCollation, "pg_constraint": pgConstraint, "pg_database": pgDatabase, "pg_depend": pgDepend,
	"pg_description": pgDescription, "pg_enum": pgEnum, "pg_extension": pgExtension, "pg_group": pgGroup, "pg_index": pgIndex,
	"pg_indexes": pgIndexes, "pg_language": pgLanguage, "pg_matviews": pgMatviews, "pg_namespace": pgNamespace, "pg_opclass": pgOpclass,
	"pg_cast": pgCast, "pg_policies": pgPolicies, "pg_policy": pgPolicy, "pg_proc": pgProc, "pg_rewrite": pgRewrite, "pg_roles": pgRoles,
	"pg_range": pgRange, "pg_default_acl": pgDefaultACL,
	"pg_sequence": pgSequence, "pg_tables": pgTables, "pg_tablespace": pgTablespace, "pg_type": pgType,
	"pg_trigger": pgTrigger, "triggers": standardTriggers, "pg_user": pgUser, "pg_views": pgViews,

	"pg_stat_all_tables": tableStatistics, "pg_stat_user_tables": tableStatistics, "pg_statio_all_tables": tableStatistics,
	"pg_statio_user_tables": tableStatistics, "pg_stat_all_indexes": indexStatistics, "pg_stat_user_indexes": indexStatistics,

	"pg_available_extensions": pgAvailableExtensions, "pg_available_extension_versions": pgExtensionVersions, "pg_ts_config": pgTSConfig,

	"character_sets": characterSets, "check_constraints": checkConstraints, "column_privileges": columnPrivileges, "columns": standardColumns,
	"constraint_column_usage": constraintColumnUsage, "enabled_roles": enabledRoles, "information_schema_catalog_name": catalogName,
	"key_column_usage": keyColumnUsage, "referential_constraints": referentialConstraints, "role_table_grants": tablePrivileges,
	"schemata": schemata, "domains": standardDomainRows, "sequences": standardSequences, "table_constraints": tableConstraints, "table_privileges": tablePrivileges,
	"tables": standardTables, "view_table_usage": viewTableUsage, "views": standardViews,
	"routines": standardRoutines, "parameters": standardParameters,
}

// liveGenerators fill the relations that can change without the catalog. They run for each read.
var liveGenerators = map[string]func(*snapshot, *rows){
	"pg_cursors": sessionRows, "pg_locks": pgLocks, "pg_prepared_statements": sessionRows, "pg_sequences": pgSequences, "pg_settings": sessionRows,
	"pg_stat_activity": sessionRows, "pg_stat_statements": pgStatStatements, "pg_timezone_names": pgTimezoneNames,
}

// generatorOf returns nil for a relation that is always empty.
func generatorOf(relation string) func(*snapshot, *rows) {
	if fill := liveGenerators[relation]; fill != nil {
		return fill
	}
	return generators[unqualified(relation)]
}

func newLayout(p *hosted.Projection) *layout {
	d := declarations()[p.Name]
	l := &layout{declaration: d, shown: make(map[string]int, len(d.columns))}
	for _, c := range d.columns {
		l.shown[c.Name] = -1
	}
	for i, place := range p.Places {
		l.shown[d.columns[place].Name] = i
		l.fields, l.defaults = append(l.fields, p.Fields[place]), append(l.defaults, d.zero(d.columns[place]))
	}
	return l
}

func (d *declaration) zero(c Column) datum.Value {
	switch kind := c.Type.Held.Kind; {
	case c.Hidden:
		return valueOf(d.oid, &c.Type.Held)
	case !c.NotNull || kind == datum.Blob:
		return datum.Value{}
	case kind == datum.Bool:
		return datum.BoolOf(false)
	case kind == datum.Text:
		return datum.TextOf("")
	case kind == datum.List:
		return datum.ListOf(nil)
	}
	return valueOf(0, &c.Type.Held)
}

// add appends a row, and calls set.
func (r *rows) add(pairs ...any) {
	r.all = append(r.all, slices.Clone(r.defaults))
	r.set(pairs...)
}

// set changes the last row. Its arguments are column names, each followed by a value. nil and empty
// strings and slices leave the default.
func (r *rows) set(pairs ...any) {
	for i := 0; i < len(pairs); i += 2 {
		column, _ := pairs[i].(string)
		if n, ok := pairs[i+1].(standardName); ok {
			r.set(column+"_catalog", Database, column+"_schema", n.schema, column+"_name", n.name)
		} else if place, ok := r.shown[column]; !ok {
			r.err = fmt.Errorf("%s has no column %s", r.key, column)
		} else if place < 0 {
			continue
		} else if v := valueOf(r.forced(pairs[i+1]), &r.fields[place].Type); !v.IsNull() {
			r.all[len(r.all)-1][place] = v
		}
	}
}

// lazy is a value that is computed only if the query names its column.
type lazy func() (any, error)

func lazyOf(f func(*class) (any, error), c *class) lazy { return func() (any, error) { return f(c) } }

func (r *rows) forced(value any) any {
	f, ok := value.(lazy)
	if !ok {
		return value
	}
	if f == nil {
		return nil
	}
	return r.checked(f())
}

// checked returns value, and records err.
func (r *rows) checked(value any, err error) any {
	r.err = cmp.Or(r.err, err)
	return value
}

func valueOf(x any, t *datum.Type) datum.Value {
	if v, ok := x.(datum.Value); ok || x == nil || x == "" {
		return v
	}
	switch v := reflect.ValueOf(x); {
	case v.Kind() == reflect.String:
		return datum.TextOf(v.String())
	case v.Kind() == reflect.Bool && t.Kind == datum.Text:
		return datum.TextOf(either(v.Bool(), "YES", "NO"))
	case v.Kind() == reflect.Bool:
		return datum.BoolOf(v.Bool())
	case t.Kind == datum.List:
		list := make([]datum.Value, v.Len())
		for i := range list {
			list[i] = valueOf(v.Index(i).Interface(), t.Elem)
		}
		return when(len(list) > 0, datum.ListOf(list))
	case t.Kind == datum.Text:
		return datum.TextOf(fmt.Sprint(x))
	case t.Kind == datum.Real:
		return datum.FloatOf(t.Kind, v.Convert(reflect.TypeFor[float32]()).Float())
	case t.Kind == datum.Double:
		return datum.FloatOf(t.Kind, v.Convert(reflect.TypeFor[float64]()).Float())
	case v.CanUint():
		return datum.IntOf(t.Kind, int64(v.Uint()))
	default:
		return datum.IntOf(t.Kind, v.Int())
	}
}

func sessionRows(s *snapshot, r *rows) {
	if s.SessionRows == nil {
		return
	}
	for _, texts := range s.SessionRows(r.key) {
		if !r.wanted.is(0, texts["name"]) {
			continue
		}
		r.add()
		for column, text := range texts {
			r.set(column, r.checked(pgvalue.ParseText(text, r.columns[r.places[column]].Type, s.Zone)))
		}
	}
}
