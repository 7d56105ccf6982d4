package pgcatalog

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
)

// Extension is an extension that is built into the server. Installing it makes its functions visible.
type Extension struct {
	Name, Version, Comment string
	Fixed                  bool // it belongs to pg_catalog
}

// The extensions that work without being installed.
const (
	LanguageExtension   = "plpgsql"
	StatementsExtension = "pg_stat_statements"
)

// CitextExtension has the type citext and its operators.
const CitextExtension = "citext"

// builtinType returns a built-in type if a namespace has it, or the zero Type. citext is listed in pg_catalog, and
// also belongs to the schema of its extension.
func (v *View) builtinType(namespace, name string) pgvalue.Type {
	t := pgvalue.Named(name)
	if pgfunc.IsCitext(t) {
		o := v.Installed(CitextExtension)
		return when(o != nil && (namespace == pgCatalog || namespace == o.Namespace), t)
	}
	return when(namespace == pgCatalog, t)
}

// Extensions lists the available extensions.
var Extensions = []Extension{
	{Name: "btree_gin", Version: "1.3", Comment: "scalar columns in gin indexes"},
	{Name: "btree_gist", Version: "1.7", Comment: "scalar columns in gist indexes"},
	{Name: CitextExtension, Version: "1.6", Comment: "texts that are compared without regard to case"},
	{Name: "moddatetime", Version: "1.0", Comment: "a trigger that records the time of an update"},
	{Name: cronExtension, Version: "1.6", Comment: "scheduled statements", Fixed: true},
	{Name: StatementsExtension, Version: "1.10", Comment: "statistics of statements", Fixed: true},
	{Name: "pg_trgm", Version: "1.6", Comment: "similarity of texts by their trigrams"},
	{Name: "pgcrypto", Version: "1.3", Comment: "hashes, passwords and encryption"},
	{Name: LanguageExtension, Version: "1.0", Comment: "the language PL/pgSQL", Fixed: true},
	{Name: "unaccent", Version: "1.1", Comment: "removal of accents"},
	{Name: "uuid-ossp", Version: "1.1", Comment: "UUIDs of versions 1, 3, 4 and 5"},
}

// Installed returns the object of an extension, or nil. Its namespace is empty for pg_catalog.
func (v *View) Installed(extension string) *catalog.Object {
	const languageOID = 16381 // pg_dump skips an extension with such a low one
	switch extension {
	case "":
		return nil
	case LanguageExtension:
		return &catalog.Object{ID: languageOID, Kind: catalog.ExtensionObject, Name: extension, Owner: rights.Root}
	}
	for _, o := range v.Catalog.Objects().OfKind(catalog.ExtensionObject) {
		if o.Name == extension {
			return o
		}
	}
	return nil
}

// extensionFunctions returns the overloads that an installed extension has, whatever its schema.
func (v *View) extensionFunctions(name string) []pgfunc.Signature {
	if v.Installed(pgfunc.ExtensionOf(name)) == nil {
		return nil
	}
	return pgfunc.OfExtension(name, v.Search)
}

// HasExtensionFunction reports whether an extension in a schema has a function.
func (v *View) HasExtensionFunction(schema, name string) bool {
	o := v.Installed(either(pgfunc.HasCitextOverload(name), CitextExtension, pgfunc.ExtensionOf(name)))
	return o != nil && o.Namespace == v.Namespace(schema)
}

// ExtensionQualifier returns the schema that PostgreSQL needs before the names of an extension, or "".
func (v *View) ExtensionQualifier(extension string) string {
	if o := v.Installed(extension); o != nil && o.Namespace != "" && !slices.Contains(v.explicitPath(), o.Namespace) {
		return v.Schema(o.Namespace)
	}
	return ""
}

// pgExtension shows pg_dump a further extension that owns topics, so that it does not turn them into
// tables. Without the options of tables, it also owns the queues.
func pgExtension(s *snapshot, r *rows) {
	if s.Dumping {
		r.add("oid", extensionOID, "extname", Database, "extowner", rootOID, "extnamespace", catalogSchemaOID, "extversion", "1.0")
	}
	for _, e := range Extensions {
		if e.Name == cronExtension && s.cron != nil {
			r.add("oid", s.cron.extension.ID, "extname", e.Name, "extowner", RoleOID(s.cron.extension.Owner), "extnamespace", catalogSchemaOID,
				"extversion", e.Version, "extconfig", []uint32{s.cron.jobs.oid}, "extcondition", []datum.Value{datum.TextOf("")})
		} else if o := s.Installed(e.Name); o != nil {
			r.add("oid", o.ID, "extname", e.Name, "extowner", RoleOID(o.Owner), "extnamespace", s.schemaOID(cmp.Or(o.Namespace, pgCatalog)),
				"extrelocatable", !e.Fixed, "extversion", e.Version)
		}
	}
}

func pgAvailableExtensions(s *snapshot, r *rows) {
	for _, e := range Extensions {
		r.add("name", e.Name, "default_version", e.Version, "installed_version", when[any](s.Installed(e.Name) != nil, e.Version), "comment", e.Comment)
	}
}

func pgExtensionVersions(s *snapshot, r *rows) {
	for _, e := range Extensions {
		r.add("name", e.Name, "version", e.Version, "installed", s.Installed(e.Name) != nil, "superuser", true, "trusted", !e.Fixed,
			"relocatable", !e.Fixed, "schema", when[any](e.Fixed, pgCatalog), "comment", e.Comment)
	}
}

func pgTSConfig(_ *snapshot, r *rows) {
	const defaultParser = 3722
	for _, c := range textsearch.Configs {
		r.add("oid", c.OID(), "cfgname", c.Name, "cfgnamespace", catalogSchemaOID, "cfgowner", rootOID, "cfgparser", defaultParser)
	}
}
