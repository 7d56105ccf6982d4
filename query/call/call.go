// Package call holds the request and statement context shared by the components of the engine: the
// caller, the parameters, and the values of functions that take no arguments.
package call

import (
	"context"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/session/isolation"
)

// Call is the context of a statement. It is immutable: a part that needs other values makes a copy.
type Call struct {
	// These fields describe the request and its session.

	Caller     identity.Caller
	Actor      *identity.Caller // who runs the statement for Caller with EXECUTE AS, or nil
	Params     []datum.Value    // of $1, $2, ...
	Now        int64            // microseconds: what now() gives
	Namespace  string           // of names without one
	Describe   bool             // the statements are described instead of run
	Timeout    time.Duration    // of the request; 0: none
	Quota      duck.Quota       // of each query
	UserMemory size.Bytes       // see query.Request
	Session    *cache.Session   // of the client's connection; nil: there is none
	Local      *Local           // nil for the server's own queries
	Drawn      *drafting.Drawn  // the sequence values of the session, which statements change
	OnNotice   func(Notice)     // may be nil
	// Renewed waits for CatchUp and returns the user as of then; see Renew. It is nil if there is nothing to wait for.
	Renewed func() (identity.Caller, error)
	// Assumption replaces the barrier of the statement. It may be nil.
	Assumption *materializer.Assumption

	// These are the services of the engine.

	IDs      *drafting.IDs
	Types    Definitions   // has the committed enums that casts may name; may be nil
	Routines Routines      // nil for the server's own queries
	Restarts *restart.Loop // may be nil

	// These determine what the statement reads.

	CatchUp     *log.CatchUp           // a write waits for it before it reads any table
	Definitions Definitions            // the interactive transaction, or nil
	Block       Block                  // of that transaction, or nil
	Isolation   *isolation.Transaction // nil at the isolation level READ COMMITTED
	Snapshot    *Snapshot              // nil unless DuckDB reads all tables by time travel
	Received    int64                  // the time of the request if Now is that of its transaction, and otherwise 0

	// These concern the dialect.

	Postgres     bool                            // the statements have yet to be translated from PostgreSQL's dialect
	Native       bool                            // Postgres is set only because the statement has no form in Kalam's dialect
	Translated   bool                            // the statement was translated, and has PostgreSQL's meaning
	Enclosed     bool                            // the statement is within EXECUTE AS, whose translation leaves it as it is
	ParamTypes   []uint32                        // see query.Request
	LiteralStyle *pgvalue.Style                  // likewise
	Host         func(context.Context) duck.Host // of PostgreSQL's catalog; nil in Kalam's dialect
	Defaults     row.LocalDefaults               // nil in Kalam's dialect
	Names        *catalog.Catalog                // for which a query or a write was translated, or nil; see CheckNames
	Long         *extent.Set                     // the committed extents for which it was translated
	Translation

	Execution
}

// Execution is the part of a Call that belongs to one run of a statement or routine.
type Execution struct {
	Frame Frame // the running routine, or nil
	// InStoredRoutine is true within a function, procedure or trigger, but not within DO alone.
	InStoredRoutine bool
	// Trial makes Routines return ErrNotPure instead of doing anything but computing values.
	Trial     bool
	Relations []Relation       // that the statement may name
	Calls     callback.Handler // nil unless the statement is known to need one
	Whole     *Whole           // likewise
	// Frozen, if not nil, has the changes from before the statement, or before the one that calls its
	// STABLE function.
	Frozen   *access.Pending
	Usage    *Usage    // may be nil
	Progress *Progress // may be nil
}

// Translation has what the text of a translated statement cannot express. It is part of the prepared statement.
type Translation struct {
	Built *parse.Built // the query of a SELECT, or nil
	// See pgsql.Statement for these.
	Unscaled []int
	Chars    map[int]row.Char
	Aliases  map[int]datum.Type
	Unlogged bool
	ViewZone string
}

// Statement is one statement of a call. It is immutable, small and passed by value.
type Statement struct {
	*Call
	Text      string // for the positions of errors
	PlanCache string // "hit" or "miss"
}

// Restricted returns the name of the user whose rows alone the caller may see in user tables. It is
// empty if the caller may see all rows.
func (c *Call) Restricted() string {
	if c.Caller.SeesAllUsers() {
		return ""
	}
	return c.Caller.RowOwner()
}

// IsAsSent reports whether the statement has the client's text, in which nothing has been resolved yet.
func (c *Call) IsAsSent() bool { return !c.Translated || c.Enclosed }

// NamespaceOf returns the namespace of a name.
func (c *Call) NamespaceOf(name parse.TableName) string {
	if name.Namespace == "" {
		return c.Namespace
	}
	return name.Namespace
}

// Tables returns the tables of a catalog, as the client's session remembers them.
func (c *Call) Tables(catalog *catalog.Catalog) cache.Tables {
	session := c.Session
	if catalog.IsPrivate() {
		session = nil
	}
	return session.Tables(catalog, c.Now)
}

// Table resolves a name against a catalog for a caller who needs each of the rights in a on the
// table. The error does not tell whether there is a table that the caller may not know of.
func (c *Call) Table(catalog *catalog.Catalog, name parse.TableName, a identity.Access) (*catalog.Table, error) {
	t, err := c.Tables(catalog).Table(c.NamespaceOf(name), name.Name)
	if err == nil {
		err = authorize.For(catalog, c.Caller).RequireEach(a, t)
	} else {
		err = authorize.For(catalog, c.Caller).Missing(a, c.NamespaceOf(name), name.Name, err)
	}
	if err != nil {
		return nil, placed(err, name.Position)
	}
	return t, nil
}

// Known resolves the name of a table whose definition is asked for: any right on the table will do.
// The definitions of the server's own tables are no secret.
func (c *Call) Known(cat *catalog.Catalog, name parse.TableName) (*catalog.Table, error) {
	t, err := c.Tables(cat).Table(c.NamespaceOf(name), name.Name)
	if err != nil || t.ID >= catalog.FirstUserTable && !authorize.For(cat, c.Caller).Sees(t) {
		return nil, placed(authorize.For(cat, c.Caller).Missing(identity.Select, c.NamespaceOf(name), name.Name, err), name.Position)
	}
	return t, nil
}

// Writable resolves the table of a statement that changes rows, for which the caller needs each of
// the rights in a, on the table or on some columns. The statement must check its columns.
func (c *Call) Writable(cat *catalog.Catalog, name parse.TableName, a identity.Access) (*catalog.Table, *authorize.ColumnRights, error) {
	t, err := c.Tables(cat).Table(c.NamespaceOf(name), name.Name)
	if err != nil {
		return nil, nil, placed(authorize.For(cat, c.Caller).Missing(a, c.NamespaceOf(name), name.Name, err), name.Position)
	}
	may, err := c.MayWrite(cat, t, name, a)
	return t, may, err
}

// MayWrite is Writable for a name that is known to stand for t.
func (c *Call) MayWrite(cat *catalog.Catalog, t *catalog.Table, name parse.TableName, a identity.Access) (*authorize.ColumnRights, error) {
	if err := c.CheckNames(cat, t); err != nil {
		return nil, err
	}
	may, err := authorize.For(cat, c.Caller).RequireSome(a, t)
	if err == nil && t.Namespace == catalog.SystemNamespace {
		err = problem.New(problem.Forbidden, "%s belongs to the server and cannot be written", t.QualifiedName())
	}
	if refused := t.CheckWritable(a); err == nil && refused != nil {
		err = refused
	}
	if err == nil && !c.FiltersRows() && authorize.For(cat, c.Caller).HasPoliciesFor(t) {
		err = ErrRowSecurity
	}
	return may, placed(err, name.Position)
}

// placed gives an error the position of the name that it is about.
func placed(err error, position int) error {
	if p := problem.As(err); p != nil && position > 0 {
		return p.At(position)
	}
	return err
}

// Within returns the statement with a quota that is at least as strict as q.
func (s Statement) Within(q duck.Quota) Statement {
	c := *s.Call
	c.Quota = c.Quota.Within(q)
	s.Call = &c
	return s
}

// Locate adds the position of the name to an error about an unknown column or function, and that of
// the text to an error about a text that has no value of a type.
func (s Statement) Locate(err error) error {
	p := problem.As(err)
	if p != nil && p.Code == problem.UnknownColumn {
		return parse.ExplainUnknownColumn(s.Text, p)
	}
	switch {
	case p == nil || p.Subject == "" || p.Reason != "" || p.Column != "":
	case p.Code == problem.InvalidValue:
		return At(err, parse.LocateText(s.Text, p.Subject))
	case p.Code == problem.UnknownFunction:
		return At(err, parse.Locate(s.Text, p.Subject))
	}
	return err
}

// Inner turns the position that an error has in a part of the statement into its position in the
// statement.
func (s Statement) Inner(err error, part string) error {
	p := problem.As(err)
	at := strings.LastIndex(s.Text, part)
	if p == nil || p.Position == 0 || at <= 0 {
		return err
	}
	return p.At(p.Position + parse.CharPosition(s.Text, at) - 1)
}

// At adds a position to an error that has none.
func At(err error, position int) error {
	if p := problem.As(err); p != nil && p.Position == 0 && position > 0 {
		return p.At(position)
	}
	return err
}

// UnknownColumn returns the error about a column that is not among the fields. Its hint names a
// similar one.
func UnknownColumn(fields []datum.Field, name string, position int) error {
	if _, err := expr.Compile(expr.Column{Name: name}, fields); err != nil {
		return At(err, position)
	}
	return problem.New(problem.UnknownColumn, "column %q does not exist", name).About(name).At(position)
}

// Definitions is a source of catalogs.
type Definitions interface{ Catalog() *catalog.Catalog }

// Catalog returns the newest catalog of committed, with the changes of the call's transaction.
func (c *Call) Catalog(committed Definitions) *catalog.Catalog {
	if c != nil && c.Definitions != nil {
		return c.Definitions.Catalog()
	}
	return committed.Catalog()
}

// Extents returns extents that cover the committed rows, and those of the call's interactive transaction.
func (c *Call) Extents(committed interface{ Extents() *extent.Set }) *extent.Set {
	if x, ok := c.Definitions.(interface{ Changes() *access.Pending }); ok {
		return x.Changes().Extents(committed.Extents())
	}
	return committed.Extents()
}

// Bounds of RowLimit.
const (
	minRowLimit = 32 << 20
	maxRowLimit = 128 << 20
)

// RowLimit returns the most bytes that a row may take if DuckDB does not produce it: half of the
// caller's memory limit, within fixed bounds. A short select list can repeat a large value, and a
// row is encoded whole.
func (c *Call) RowLimit() int {
	if c.Quota.Memory == 0 {
		return maxRowLimit
	}
	return int(min(max(c.Quota.Memory/2, minRowLimit), maxRowLimit))
}

// ResolveType replaces the name of an enum in t by its definition. If there is none, it returns t
// with an error.
func (c *Call) ResolveType(t datum.Type) (datum.Type, error) {
	name := t.BaseEnum()
	if name == nil || name.Labels != nil {
		return t, nil
	}
	if c.Types != nil {
		if e := authorize.For(c.Catalog(c.Types), c.Caller).ResolveEnum(c.Namespace, name); e != nil {
			return t.WithEnum(e), nil
		}
	}
	return t, name.Unknown()
}

// ResolveCast applies ResolveType to n if it is a cast. Compiling n reports an unknown name.
func (c *Call) ResolveCast(n expr.Node) expr.Node {
	cast, ok := n.(expr.Cast)
	if !ok || cast.Type.BaseEnum() == nil {
		return n
	}
	cast.Type, _ = c.ResolveType(cast.Type)
	return cast
}

// WithPendingHint explains err if it may result from a replacement of a view or queue that takes effect
// only when the transaction of c commits.
func WithPendingHint(c *catalog.Catalog, err error) error {
	p := problem.As(err)
	if p == nil || c == nil {
		return err
	}
	for _, t := range c.PendingBuilds() {
		prevents := p.Code == problem.DependentObjects && p.Subject == t.QualifiedName() && t.Derived.Active != nil
		if prevents || p.Code == problem.UnknownColumn && t.Derived.Next.Added != nil {
			return p.WithHint("%s keeps its old query and columns until COMMIT; statements that need the new ones belong in a later transaction", t.QualifiedName())
		}
	}
	return err
}
