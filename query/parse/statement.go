package parse

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// Statement is a parsed statement: one of the types of this package that are named after one, such
// as CreateTable, Insert or Select.
type Statement interface{ statement() }

// TableName is the name of a table, folded to lower case unless it is quoted. Namespace is empty if
// it was not given.
type TableName struct {
	Namespace, Name string
	Position        int // 1-based position of the character in the statement, 0 if unknown
}

// String returns the name, with the namespace if that was given.
func (t TableName) String() string {
	if t.Namespace == "" {
		return t.Name
	}
	return t.Namespace + "." + t.Name
}

// CreateSchema is CREATE SCHEMA [IF NOT EXISTS] Name [WITH (Options)].
type CreateSchema struct {
	Options     []Option
	Owner       string // of AUTHORIZATION, which is also the default of Name
	Name        string
	IfNotExists bool
}

// DropSchema is DROP SCHEMA [IF EXISTS] Name [CASCADE].
type DropSchema struct {
	Name     string
	IfExists bool
	Cascade  bool
}

// CreateTable is CREATE TABLE. Key holds the columns of the primary key in order, whether it was
// declared with a column or with the table.
type CreateTable struct {
	Table       TableName
	IfNotExists bool
	Columns     []ColumnDef
	Key         []string
	KeyName     string // of the primary key, empty if it was not given
	Keys        []Key
	Checks      []Check
	Options     []Option // WITH (name = value)
}

// CreateTableAs is CREATE TABLE ... AS Query. Table has no columns yet: they are those of the
// query. Names are the new names of the first of them.
type CreateTableAs struct {
	Table CreateTable
	Names []string
	Query Part
	Empty bool // WITH NO DATA: the table is created without rows
}

// ColumnDef is one column of a CreateTable.
type ColumnDef struct {
	Name     string
	Type     datum.Type
	Spelling string // "varchar", "bpchar" or empty
	NotNull  bool
	Default  expr.Node    // nil: none
	Source   *expr.Source // of Default
	Position int

	Sequence  *SequenceOptions // of a SERIAL or identity column
	Generated expr.Node
}

// Option is one name = value of a WITH clause, with the value as text.
type Option struct{ Name, Value string }

// DropTable is DROP TABLE [IF EXISTS] Table [CASCADE].
type DropTable struct {
	Noun     string // "materialized view", "queue" or "topic" in place of TABLE, else empty
	Table    TableName
	IfExists bool
	Cascade  bool
}

// CreateView is CREATE [OR REPLACE] VIEW [IF NOT EXISTS] View [(Columns)] AS Query.
type CreateView struct {
	View        TableName
	IfNotExists bool
	Replace     bool
	Columns     []string // empty: the names that the query gives
	Options     []Option
	Query       Select
}

// DropView is DROP VIEW [IF EXISTS] View [CASCADE].
type DropView struct {
	View     TableName
	IfExists bool
	Cascade  bool
}

// DropSeveral is a DROP of several tables, views, indexes, types or schemas.
type DropSeveral struct{ Drops []Statement }

func (DropSeveral) statement() {}

// Truncate is TRUNCATE [TABLE] Table [, Others].
type Truncate struct {
	Table   TableName
	Others  []TableName
	Cascade bool
	Restart bool // RESTART IDENTITY
}

func (Truncate) statement() {}

// Insert is INSERT INTO Table [(Columns)] VALUES ... A nil Node in Rows stands for DEFAULT. If
// Columns is empty, a row may have fewer values than the table has columns; the others get their
// defaults.
type Insert struct {
	Table           TableName
	Columns         []string // empty: the visible columns in order
	ColumnPositions []int    // of Columns
	Rows            [][]expr.Node
	Source          Clause // VALUES or the query
	Select          Clause // equal to Source if only DuckDB can evaluate it, else empty
	ByName          bool   // BY NAME: columns of the query and the table match by name
	With            Clause // the WITH clause before INSERT
	OnConflict      ConflictAction
	Replace         bool      // INSERT OR REPLACE: update all columns that the rows have
	Conflict        *Key      // the target of ON CONFLICT: Name, or Parts and Where; nil: none
	Update          []Set     // for ConflictUpdate; excluded.x is Column{"excluded.x"}
	UpdateWhere     expr.Node // for ConflictUpdate; nil: none
	Returning       []SelectItem

	OverridesSystem, OverridesUser bool // OVERRIDING SYSTEM VALUE, OVERRIDING USER VALUE
}

// ConflictAction says what an Insert does with a row whose key exists.
type ConflictAction int

// The conflict actions: fail, keep the existing row, or update it.
const (
	ConflictError ConflictAction = iota
	ConflictNothing
	ConflictUpdate
)

// Set is one column = value. A nil Value stands for DEFAULT, unless Beyond is set.
type Set struct {
	Column   string
	Value    expr.Node
	Position int

	// The fields below are for UPDATE.
	Beyond bool   // only DuckDB can evaluate Text
	Text   Clause // the value as it was written, or the query in SET (a, b) = (SELECT ...)
	Place  int    // which column of that query is the value, from 1; 0: Text is the value
	Of     int    // number of columns of that query
}

// Update is UPDATE Table SET ... [WHERE]. A nil Where matches all rows.
type Update struct {
	Table     TableName
	Set       []Set
	Where     expr.Node
	Returning []SelectItem // a column of another table is Column{"table.column"}
	Search    Search
}

// Delete is DELETE FROM Table [WHERE]. A nil Where matches all rows.
type Delete struct {
	Table     TableName
	Where     expr.Node
	Returning []SelectItem // as in Update
	Search    Search
}

// SelectItem is one item of a select list. Star stands for all visible columns.
type SelectItem struct {
	Star  bool
	Expr  expr.Node
	Alias string
}

// Select is any query, as text for DuckDB.
type Select struct {
	Text string

	// Internal has the bytes of Text at which the server itself names a column, to find the rows of a
	// write. The caller needs no privilege on these columns and never sees their values.
	Internal []int
	// Bytes has the columns of the result that a write stores in BLOB columns.
	Bytes ResultColumns
}

// ResultColumns selects columns of a query's result, by their indexes or their names.
type ResultColumns struct {
	Indexes []int
	Names   []string
}

// LimitValue is the number of a LIMIT or OFFSET clause: the value of the parameter $Param if Param
// is not 0, else N. Given is false if there is no such clause.
type LimitValue struct {
	Given bool
	N     int64
	Param int
}

// FlushTable is FLUSH TABLE Table.
type FlushTable struct{ Table TableName }

// CompactTable is COMPACT TABLE Table.
type CompactTable struct{ Table TableName }

// KillJob is KILL JOB 'ID'.
type KillJob struct{ ID string }

// KillLiveQuery is KILL LIVE QUERY 'ID'.
type KillLiveQuery struct{ ID string }

// KillQuery is KILL QUERY ID.
type KillQuery struct{ ID string }

// ClearStatistics is CLEAR STATISTICS.
type ClearStatistics struct{}

func (KillQuery) statement()       {}
func (ClearStatistics) statement() {}

// ClearCache is CLEAR CACHE.
type ClearCache struct{}

// Subscribe is SUBSCRIBE TO Select.
type Subscribe struct{ Select Select }

// Explain is EXPLAIN [ANALYZE] Of or, if Of is nil, EXPLAIN Noun Derived.
type Explain struct {
	Analyze bool
	Of      Statement
	Noun    string // "materialized view" or "queue"
	Derived TableName
}

func (CreateSchema) statement()  {}
func (DropSchema) statement()    {}
func (CreateTable) statement()   {}
func (CreateTableAs) statement() {}
func (DropTable) statement()     {}
func (CreateView) statement()    {}
func (DropView) statement()      {}
func (Insert) statement()        {}
func (Update) statement()        {}
func (Delete) statement()        {}
func (Select) statement()        {}
func (CompactTable) statement()  {}
func (FlushTable) statement()    {}
func (KillJob) statement()       {}
func (KillLiveQuery) statement() {}
func (ClearCache) statement()    {}
func (Subscribe) statement()     {}

func (Explain) statement() {}

// Parsed is a parsed statement with its text and its place in the batch.
type Parsed struct {
	Statement Statement
	Text      string
	Offset    int // 0-based byte at which the statement begins in the batch
	Params    int // highest number n of a parameter $n

	changes []change // what PostgreSQL's grammar read differently
}

// ExcludedPrefix is the prefix for columns of the row that could not be inserted, as in
// excluded.name.
const ExcludedPrefix = "excluded."
