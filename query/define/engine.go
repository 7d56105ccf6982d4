package define

import (
	"context"
	"log/slog"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/define/plainview"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/define/security"
	"kalamlog.dev/kalam/query/define/topicname"
	"kalamlog.dev/kalam/query/define/undo"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/userrows"
	"kalamlog.dev/kalam/query/write"
)

// Options configures an Engine. All but the Check functions are required.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	// judges the queries of views, and looks whether rows break constraints
	Reads  *read.Engine
	Writes *write.Engine // fills the tables of CREATE TABLE AS
	IDs    *drafting.IDs
	Clock  clock.Clock
	Logger *slog.Logger
	// of CREATE TABLE
	Partitions int
	// PlaceBySchema puts the new tables of a schema into one Raft group.
	PlaceBySchema bool
	// KeepHiddenKey makes ADD PRIMARY KEY add only a constraint.
	KeepHiddenKey bool
	// Undo configures UNDROP. By default, drops are final.
	Undo undo.Options
	// History is the default history of new tables.
	History limit.Duration
	// Retention is the age limit of tables that have none of their own.
	Retention limit.Duration
	// why a table cannot have it; nil: it can have any
	CheckSharding func(strategy string) error
	// CheckOwnPassword can reject a password that a user who is not an administrator sets. The
	// password is empty for NULL. The function may be nil.
	CheckOwnPassword func(caller *identity.Caller, password string) error
	// IsEndUser is that of session.Manager.
	IsEndUser func(*identity.Caller) bool
	// Translation is for the definitions that are bound again.
	Translation rebind.Translation
}

// Engine runs the statements that change the catalog. In the background it builds indexes, and
// removes what interrupted statements have left behind. It is safe for concurrent use.
type Engine struct {
	Options
	proposer *proposal.Proposer
	options  *option.Tables
	builder  *indexBuilder
	sweeper  *sweeper
}

// New starts an engine. Close it before the log.
func New(o Options) *Engine {
	e := &Engine{Options: o, proposer: proposal.NewProposer(o.Log, o.Materializer, o.Writer, o.Writes.Policies)}
	e.proposer.IsEndUser = o.IsEndUser
	e.options = &option.Tables{
		Materializer: o.Materializer, Writer: o.Writer,
		Partitions: o.Partitions, History: o.History, Retention: o.Retention, CheckSharding: o.CheckSharding,
	}
	derived.ServeBuilds(o.Log.Placement(), o.Materializer)
	userrows.Serve(o.Log.Placement(), o.Materializer)
	callTablesIn.Handle(o.Log.Placement(), func(_ context.Context, g log.GroupID, storage string) ([]log.TableID, error) {
		return e.tablesIn(storage, log.GroupSet(0).With(g))
	})
	e.builder, e.sweeper = newIndexBuilder(e), newSweeper(e)
	return e
}

// Close stops the background work and waits for it.
func (e *Engine) Close() {
	e.builder.stop()
	e.sweeper.stop()
}

// statement defines tables, their indexes and sequences, and the other objects of this package.
type statement struct {
	*proposal.Definition
	engine *Engine

	rebinds bool               // a stepper adapts the dependents of the columns whose types change
	parts   []rebind.Dependent // that ALTER TABLE stores for it
}

func (e *Engine) begin(of call.Statement, once write.Once) *statement {
	return &statement{Definition: e.proposer.Begin(of, once), engine: e}
}

// Begin returns the Definition for a statement that another package plans.
func (e *Engine) Begin(of call.Statement, once write.Once) *proposal.Definition {
	return e.proposer.Begin(of, once)
}

// Derived returns the definer for a statement about a materialized view or a queue.
func (e *Engine) Derived(of call.Statement, once write.Once) *derived.Definer {
	return e.begin(of, once).derived()
}

// Views returns the definer for a statement about a plain view.
func (e *Engine) Views(of call.Statement, once write.Once) *plainview.Definer {
	return e.begin(of, once).views()
}

// Security returns the definer for a statement about roles, tokens, privileges or policies.
func (e *Engine) Security(of call.Statement, once write.Once) *security.Definer {
	s := e.begin(of, once)
	return &security.Definer{Definition: s.Definition, CheckOwnPassword: e.CheckOwnPassword, CreateTopicSchema: s.createTopicSchema}
}

// Undoer returns the definer for a statement about dropped tables, columns or rows.
func (e *Engine) Undoer(of call.Statement, once write.Once) *undo.Undoer {
	alter := func(ctx context.Context, text string, st parse.AlterTable) (result.Summary, error) {
		return e.AlterTable(ctx, call.Statement{Call: of.Call, Text: text}, write.Once{}, st)
	}
	s := e.begin(of, once)
	return &undo.Undoer{Definition: s.Definition, Options: e.Undo, AlterTable: alter, Binder: s.binder}
}

func (s *statement) derived() *derived.Definer {
	return &derived.Definer{Definition: s.Definition, Reads: s.engine.Reads, TableOptions: s.engine.options, CreateTable: s.create}
}

func (s *statement) views() *plainview.Definer {
	return &plainview.Definer{Definition: s.Definition, Reads: s.engine.Reads, Derived: s.derived(), Binder: s.binder()}
}

func (s *statement) topicNames() *topicname.Claimant {
	return &topicname.Claimant{Definition: s.Definition}
}
