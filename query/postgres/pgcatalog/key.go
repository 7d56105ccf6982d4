package pgcatalog

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call/hosted"
)

// keys lists the columns that have the OID or the name of an object, for the relations that grow with the
// catalog. A lookup by such a column generates only the rows that rows.wanted concerns.
var keys = map[string]string{
	"pg_attrdef": "adrelid", "pg_attribute": "attrelid", "pg_class": "oid relname", "pg_constraint": "oid conname conrelid confrelid",
	"pg_description": "objoid", "pg_enum": "enumtypid", "pg_index": "indexrelid indrelid", "pg_policy": "polrelid", "pg_proc": "oid proname",
	"pg_rewrite": "ev_class", "pg_sequence": "seqrelid", "pg_trigger": "tgrelid", "pg_type": "oid typname", "pg_depend": "objid refobjid",

	"pg_indexes": "tablename indexname", "pg_matviews": "matviewname", "pg_policies": "tablename", "pg_sequences": "sequencename",
	"pg_settings": "name", "pg_tables": "tablename", "pg_timezone_names": "name", "pg_views": "viewname",
	"pg_stat_all_tables": "relid relname", "pg_stat_user_tables": "relid relname", "pg_statio_all_tables": "relid relname",
	"pg_statio_user_tables": "relid relname", "pg_stat_all_indexes": "relid indexrelid", "pg_stat_user_indexes": "relid indexrelid",

	"check_constraints": "constraint_name", "column_privileges": "table_name", "columns": "table_name",
	"constraint_column_usage": "table_name constraint_name", "key_column_usage": "table_name constraint_name",
	"referential_constraints": "constraint_name", "role_table_grants": "table_name", "sequences": "sequence_name",
	"table_constraints": "table_name constraint_name", "table_privileges": "table_name", "tables": "table_name",
	"triggers": "event_object_table", "views": "table_name",
}

// selective lists further columns in which few rows have the same value. A lookup indexes all rows.
var selective = map[string]string{
	"pg_attrdef": "oid", "pg_class": "reltype", "pg_constraint": "conindid contypid", "pg_rewrite": "oid",
	"pg_trigger": "oid tgname tgconstraint", "pg_type": "typrelid typelem typarray",
}

func unqualified(relation string) string { return strings.TrimPrefix(relation, informationSchema+".") }

// narrows reports whether a generator can find all rows of k from the objects that k may mean.
func (in *inventory) narrows(d *declaration, k *lookupKey) bool {
	switch {
	case d.key == "pg_depend" && len(in.meant(k)) == 0: // only the neighbors of classes are known
		return false
	case k.column == "confrelid" && k.oid == 0: // most constraints reference no table
		return false
	}
	return slices.Contains(strings.Fields(keys[unqualified(d.key)]), k.column)
}

var relations = sync.OnceValue(func() map[string]*hosted.Relation {
	all := map[string]*hosted.Relation{}
	for key, d := range declarations() {
		all[key] = d.describe()
	}
	return all
})

// describe returns the relation for a planner. The estimates only need to rank the orders of a join.
func (d *declaration) describe() *hosted.Relation {
	name := unqualified(d.key)
	few := strings.Fields(keys[name] + " " + selective[name])
	all, perKey, perOther := 30.0, 1.0, 1.0
	switch {
	case generatorOf(d.key) == nil:
		all = 1
	case name == "pg_attribute" || name == "pg_depend" || name == "columns" || name == "column_privileges":
		all, perKey, perOther = 10_000, 5, 1000
	case len(few) > 0:
		all, perKey, perOther = 1000, 2, 100
	}
	relation := &hosted.Relation{Name: d.key, Rows: all}
	for _, c := range d.columns {
		relation.Fields = append(relation.Fields, datum.Field{Name: c.Name, Type: c.Type.Held})
		rows := either(slices.Contains(few, c.Name), either(c.Key, 1, perKey), perOther)
		relation.RowsPerValue = append(relation.RowsPerValue, rows)
	}
	return relation
}

// lookupKey is the value of a lookup in one of keys. A nil key concerns all objects.
type lookupKey struct {
	column string
	oid    uint32
	name   string // empty for an OID
}

// is reports whether k may mean an object.
func (k *lookupKey) is(oid uint32, name string) bool {
	return k == nil || either(k.name == "", oid == k.oid, name == k.name)
}

// meant returns the classes that k may mean.
func (in *inventory) meant(k *lookupKey) []*class {
	switch {
	case k == nil:
		return in.classes
	case k.name != "":
		return filtered(in.classes, func(c *class) bool { return c.name == k.name })
	}
	c, ok := in.objects[k.oid].(*class)
	return when(ok, []*class{c})
}

// allKinds has each relkind.
const allKinds = "rvmiSc"

// classes returns the wanted classes whose relkind is one of the given letters.
func (r *rows) classes(kinds string) []*class {
	return filtered(r.of.meant(r.wanted), func(c *class) bool { return strings.Contains(kinds, c.kind) })
}

// tables returns the wanted classes that are tables in Kalam.
func (r *rows) tables() []*class {
	return filtered(r.of.meant(r.wanted), func(c *class) bool { return c.table != nil })
}

// indexes returns the wanted indexes, or those of the wanted tables.
func (r *rows) indexes() (all []*class) {
	if r.wanted == nil || r.wanted.column == "indexrelid" || r.wanted.column == "indexname" {
		return r.classes("i")
	}
	for _, c := range r.tables() {
		all = append(all, c.indexes...)
	}
	return all
}

// constraints returns the wanted constraints, or those of the wanted tables.
func (r *rows) constraints() (all []*constraint) {
	switch k := r.wanted; {
	case k == nil:
		return r.of.constraints
	case k.column == "oid" || k.column == "objoid":
		c, ok := r.of.objects[k.oid].(*constraint)
		return when(ok, []*constraint{c})
	case k.column == "conname" || k.column == "constraint_name":
		return filtered(r.of.constraints, func(c *constraint) bool { return c.name == k.name })
	case k.column == "confrelid" || unqualified(r.key) == "constraint_column_usage":
		return filtered(r.of.constraints, func(c *constraint) bool {
			t := either(c.kind == "f", c.target.Table, c.of.table)
			return k.is(tableOID(t), t.Name)
		})
	}
	for _, c := range r.tables() {
		all = append(all, c.constraints...)
	}
	return all
}
