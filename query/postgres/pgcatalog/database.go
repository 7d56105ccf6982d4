package pgcatalog

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// These OIDs are the same in every PostgreSQL database, except for those of the database, the
// extension and information_schema.
const (
	databaseOID      = 16383
	extensionOID     = 16382
	catalogSchemaOID = 11
	rootOID          = 10
	heapOID          = 2
	btreeOID         = 403
	internalOID      = 12
	tablespaceOID    = 1663
	defaultCollation = 100
	cCollation       = 950
	utf8Encoding     = 6
)

var schemaOIDs = map[string]uint32{pgCatalog: catalogSchemaOID, public: 2200, informationSchema: 13000}

func (s *snapshot) schemaOID(namespace string) uint32 {
	if oid, ok := schemaOIDs[s.Schema(namespace)]; ok {
		return oid
	}
	return hashedOID("schema", namespace)
}

func (s *snapshot) schemaOwner(namespace string) string {
	owner := s.ownerOf(rights.Object{Schema: namespace})
	return either(owner == rights.Root && s.Schema(namespace) == public, databaseOwner, owner)
}

func pgNamespace(s *snapshot, r *rows) {
	for _, n := range s.namespaces {
		r.add("oid", s.schemaOID(n), "nspname", s.Schema(n), "nspowner", RoleOID(s.schemaOwner(n)), "nspacl", s.schemaACL(n))
	}
}

func schemata(s *snapshot, r *rows) {
	for _, n := range s.namespaces {
		r.add("catalog_name", Database, "schema_name", s.Schema(n), "schema_owner", s.schemaOwner(n))
	}
}

func pgDatabase(s *snapshot, r *rows) {
	r.add("oid", databaseOID, "datname", Database, "datdba", rootOID, "encoding", utf8Encoding, "datlocprovider", "c", "datallowconn", true,
		"datconnlimit", -1, "dattablespace", tablespaceOID, "datcollate", "C", "datctype", "C", "datacl", s.databaseACL())
}

func catalogName(_ *snapshot, r *rows) { r.add("catalog_name", Database) }

func characterSets(_ *snapshot, r *rows) {
	r.add("character_set_name", "UTF8", "character_repertoire", "UCS", "form_of_use", "UTF8", "default_collate", standardName{pgCatalog, "C"})
}

func pgTablespace(_ *snapshot, r *rows) {
	r.add("oid", tablespaceOID, "spcname", "pg_default", "spcowner", rootOID)
}

func pgLanguage(_ *snapshot, r *rows) {
	r.add("oid", internalOID, "lanname", "internal", "lanowner", rootOID)
	for _, name := range []string{"sql", "plpgsql"} {
		r.add("oid", languageOIDs[name], "lanname", name, "lanowner", rootOID, "lanispl", name != "sql", "lanpltrusted", true)
	}
}

func pgAm(_ *snapshot, r *rows) {
	r.add("oid", heapOID, "amname", "heap", "amtype", "t")
	for _, name := range slices.Sorted(maps.Keys(indexMethods)) {
		r.add("oid", indexMethods[name], "amname", name, "amtype", "i")
	}
}

func pgCollation(_ *snapshot, r *rows) {
	for i, name := range []string{"default", "C", "POSIX"} {
		r.add("oid", either(i == 0, defaultCollation, cCollation+i-1), "collname", name, "collnamespace", catalogSchemaOID, "collowner", rootOID,
			"collprovider", either(i == 0, "d", "c"), "collisdeterministic", true, "collencoding", -1,
			"collcollate", when(i > 0, name), "collctype", when(i > 0, name))
	}
}

// description returns the comment on an object, or on one of its columns.
func (s *snapshot) description(oid uint32, column int16) (text, catalogTable string) {
	switch o := s.objects[oid].(type) {
	case *definedType:
		return when(column == 0, o.comment), "pg_type"
	case pgvalue.Type:
		if e := o.Held.Enum; e != nil && s.Catalog.Types().EnumOwner(e) != nil {
			return when(column == 0, s.Catalog.Types().EnumOwner(e).Comment), "pg_type"
		}
	case *constraint:
		return when(column == 0, o.comment), "pg_constraint"
	case *class:
		if column == 0 || o.table == nil {
			return when(column == 0, o.comment), "pg_class"
		}
		for id, text := range o.table.Comments {
			if o.table.Schema().ColumnByID(id) >= 0 && columnNumber(o.table.Schema(), id) == column {
				return text, "pg_class"
			}
		}
		return "", "pg_class"
	}
	if g := s.trigger(oid); g != nil {
		return when(column == 0, g.Object.Comment), "pg_trigger"
	}
	if f := s.routine(oid); f != nil {
		return when(column == 0, f.Comment), "pg_proc"
	}
	if o := s.Catalog.Objects().ByID(oid); o != nil && o.Kind == catalog.ExtensionObject {
		return when(column == 0, o.Comment), "pg_extension"
	}
	for _, o := range s.visibleObjects(catalog.SchemaObject) {
		if oid == s.schemaOID(o.Namespace) {
			return when(column == 0, o.Comment), "pg_namespace"
		}
	}
	for _, c := range s.tables() {
		for name, text := range c.table.PolicyComments {
			if oid == hashedOID("policy", c.oid, name) {
				return when(column == 0, text), "pg_policy"
			}
		}
	}
	return when(oid == schemaOIDs[public] && column == 0, "standard public schema"), "pg_namespace"
}

func pgDescription(s *snapshot, r *rows) {
	add := func(oid uint32, column int16) {
		if !r.wanted.is(oid, "") {
			return
		}
		if text, table := s.description(oid, column); text != "" {
			r.add("objoid", oid, "classoid", catalogOID(table), "objsubid", column, "description", text)
		}
	}
	for _, n := range s.namespaces {
		add(s.schemaOID(n), 0)
	}
	for _, o := range append(s.Catalog.Objects().OfKind(catalog.RoutineObject), s.Catalog.Objects().OfKind(catalog.TriggerObject)...) {
		add(o.ID, 0)
	}
	for _, o := range s.Catalog.Objects().OfKind(catalog.ExtensionObject) {
		add(o.ID, 0)
	}
	for _, e := range s.enums {
		add(enumType(e).OID, 0)
	}
	for _, t := range s.defined {
		add(t.DeclaredOID(), 0)
	}
	for _, c := range s.tables() {
		for name := range c.table.PolicyComments {
			add(hashedOID("policy", c.oid, name), 0)
		}
	}
	for _, k := range r.constraints() {
		add(k.oid, 0)
	}
	for _, c := range r.classes(allKinds) {
		add(c.oid, 0)
		if c.table != nil && len(c.table.Comments) > 0 {
			for _, a := range s.columnsOf(c) {
				add(c.oid, a.Number)
			}
		}
	}
}
