package composition

import "strings"

// change alters the table $t, its column n or the function $f, on which all dependents rely.
type change struct {
	name    string
	kinds   string // the types of table to which it applies; empty for all
	column  string // the initial type of n; empty for int
	calls   bool   // the dependents compute $f(n) instead of n * 2
	dialect string // the only one that has the change, if not both
	keyless bool   // the table has no primary key at first
	sql     string
	probe   float64 // a value of n that is written afterwards; 0 for an ordinary one

	table, renamed string // the new names of $t and n
}

const (
	renameColumn = "ALTER TABLE $t RENAME n TO m"
	large        = 5e9 // exceeds int
)

var changes = []change{
	{name: "rename column", sql: renameColumn, renamed: "m"},
	{name: "rename table", sql: "ALTER TABLE $t RENAME TO u", table: "$s.u"},
	{name: "move table", sql: "CREATE SCHEMA $s_other; GRANT USAGE ON SCHEMA $s_other TO ann; ALTER TABLE $t SET SCHEMA $s_other", table: "$s_other.t"},
	{name: "widen", sql: "ALTER TABLE $t ALTER n TYPE bigint", probe: large},
	{name: "convert", sql: "ALTER TABLE $t ALTER n TYPE numeric(8,2) USING n + 0", probe: 100.25},
	{
		name: "rename and widen", renamed: "m", table: "$s.u", probe: large,
		sql: renameColumn + "; ALTER TABLE $t RENAME TO u; ALTER TABLE $s.u ALTER m TYPE bigint",
	},
	{name: "long decimal", column: "numeric", dialect: "postgres", probe: 100.0000152587890625},
	{name: "first key", kinds: mutable, keyless: true, sql: "ALTER TABLE $t ADD PRIMARY KEY (code)"},
	{name: "new key", kinds: mutable, dialect: "postgres", sql: "ALTER TABLE $t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (code)"},
	{name: "replace function", calls: true, sql: "CREATE OR REPLACE " + strings.Replace(function, "* 2", "* 3", 1)},
}

const function = "FUNCTION $f(x int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT x * 2'"

// factor is the number by which the dependents multiply n after the change.
func (c change) factor() float64 {
	if c.calls {
		return 3
	}
	return 2
}

// tableKind is a type of table.
type tableKind struct {
	name, key string
}

var tableKinds = []tableKind{
	{"shared", ", PRIMARY KEY (id)"},
	{"user", ", PRIMARY KEY (id)"},
	{"stream", ""},
	{"events", ", version bigint, PRIMARY KEY (id, version)"},
}

// isIn reports whether a list of names has k. An empty list has all.
func (k tableKind) isIn(list string) bool { return list == "" || strings.Contains(list, k.name) }

// dialect has the dialects of the definitions and of the change.
type dialect struct{ name, defines, changes string }

var dialects = []dialect{{"kalam", "", ""}, {"postgres", "postgres", "postgres"}, {"mixed", "postgres", ""}}
