package call

import (
	"weak"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/query/routine/cursor"
	"kalamlog.dev/kalam/query/session/notify"
	"kalamlog.dev/kalam/query/session/setting"
)

// Local is what a statement leaves for the later ones of its session, or of its request if there is no
// session. It is not safe for concurrent use.
type Local struct {
	Settings  setting.State
	Prepared  map[string]*Prepared
	Drawn     drafting.Drawn
	Cursors   cursor.Set
	Advisory  *lock.Advisory // nil before the first lock
	Notices   []string       // see Call.Notice
	Functions FunctionCache  // may be nil
	// ProcessID is the result of pg_backend_pid.
	ProcessID uint32
	// TriggerDepth is the number of trigger functions that are running.
	TriggerDepth int
	// Reached is the last value of kalam.at_least whose wait has succeeded.
	Reached string
	// Feeds marks the transaction of a connector, which may write the tables that follow it.
	Feeds bool

	// Front is nil unless another node has forwarded the statements.
	Front Front

	scopes groupscope.Cache

	// Without a session, these fields are zero.
	Session      Session
	Temporary    string // the schema of temporary objects, which need not exist
	DropAtCommit []log.TableID
	Maintenance  bool             // it may change only roles; see session.MaintenanceDatabase
	Listener     *notify.Listener // nil without a connection
}

// Session is implemented by *session.Session.
type Session interface {
	// Publish shows the current settings to other goroutines.
	Publish()
}

// FunctionCache has the functions that package invoke has resolved for a session.
type FunctionCache interface {
	// IsFor reports whether they were resolved in c.
	IsFor(c *catalog.Catalog) bool
}

// ReadOnly reports whether the current statement must not change data.
func (l *Local) ReadOnly() bool { return l.Maintenance || l.Settings.Modes().ReadOnly }

// Prepared is a statement with the types of its parameters and result.
type Prepared struct {
	Piece   parse.Piece
	Params  []string
	Columns []result.Column

	// The columns were last checked with these.
	Catalog   weak.Pointer[catalog.Catalog]
	Namespace string
}

// FiltersRows reports whether row policies may hide rows, which row_security = off forbids.
func (c *Call) FiltersRows() bool { return c.Local == nil || c.Local.Settings.RowSecurity() }

// ErrRowSecurity refuses a statement that is subject to row policies although FiltersRows is false.
var ErrRowSecurity = problem.New(problem.Forbidden, "query would be affected by row-level security policy").WithHint("row_security is off")
