// Package pgcatalog presents Kalam's catalog as PostgreSQL's: it resolves names, and provides the
// relations and functions of pg_catalog and information_schema.
package pgcatalog

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/session/setting"
)

// Database is the name of the only database.
const Database = "kalam"

// View is a catalog as one session sees it. A schema is a name that the session uses, and a namespace is
// Kalam's name for it.
type View struct {
	Catalog *catalog.Catalog
	Caller  identity.Caller
	// Path is search_path as it was set, so it may have $user and schemas that do not exist.
	Path []string
	// Temporary is the namespace of pg_temp, which need not exist yet. It is empty without a session.
	Temporary string
	// HidesOptions omits the options of tables, which PostgreSQL would reject.
	HidesOptions bool
	// Dumping is set while row_security is off, as in the sessions of pg_dump.
	Dumping bool
	Search  setting.Search
	// Computed returns one of the server's computed tables, or nil.
	Computed func(namespace, name string) *duck.Computed
	// SessionRows returns the rows of a relation that describes the session, such as pg_settings, in
	// text format by column name. It may be nil.
	SessionRows func(relation string) []map[string]string
}

// Relation is anything that a query can read.
type Relation struct {
	Namespace, Name string
	// Query, if not empty, is a table or a subquery in parentheses that is read instead.
	Query   string
	Columns []Column
}

// Column is a column of a Relation. The hidden ones include system columns.
type Column struct {
	pgvalue.Column
	Hidden, NotNull, Key bool
	Trimmed              bool // see row.Column
}

// DatabaseOID identifies Database.
const DatabaseOID = databaseOID
