package define

import (
	"context"
	"log/slog"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/result"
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
	// History is the default history of new tables.
	History limit.Duration
	// Retention is the age limit of tables that have none of their own.
	Retention limit.Duration
	// why a table cannot have it; nil: it can have any
	CheckSharding func(strategy string) error
	// CheckOwnPassword can reject a password that a user who is not an administrator sets. The
	// password is empty for NULL. The function may be nil.
	CheckOwnPassword func(caller *identity.Caller, password string) error
}

// Engine runs the statements that change the catalog. In the background it builds indexes, and
// removes what interrupted statements have left behind. It is safe for concurrent use.
type Engine struct {
	Options
	turn    chan struct{} // one token: who holds it changes the catalog
	builder *indexBuilder
	sweeper *sweeper
}

// New starts an engine. Close it before the log.
func New(o Options) *Engine {
	e := &Engine{Options: o, turn: make(chan struct{}, 1)}
	e.builder, e.sweeper = newIndexBuilder(e), newSweeper(e)
	return e
}

// Close stops the background work and waits for it.
func (e *Engine) Close() {
	e.builder.stop()
	e.sweeper.stop()
}

// statement is a definition that is made. Nobody changes it.
type statement struct {
	*Engine
	call.Statement
	once write.Once
}

// change makes mutations of the newest catalog, once it has asked whether the caller may. None mean
// that there is nothing to do.
type change = func(c *catalog.Catalog) ([]mutation.Mutation, error)

// alter changes the catalog.
func (s *statement) alter(ctx context.Context, f change) (result.Summary, error) {
	at, err := s.propose(ctx, s.once, log.ProposeOptions{}, s.audited(f))
	return result.Summary{Position: at}, err
}

// drop is alter for what gives disk space back, which a nearly full disk still takes.
func (s *statement) drop(ctx context.Context, f change) (result.Summary, error) {
	at, err := s.propose(ctx, s.once, log.ProposeOptions{FreesSpace: true}, s.audited(f))
	return result.Summary{Position: at}, err
}

// propose proposes a change and returns its position.
func (s *statement) propose(ctx context.Context, once write.Once, o log.ProposeOptions, f change) (log.Position, error) {
	receipt, err := s.write(ctx, once, o, f)
	return receipt.Position, err
}

// write proposes a change. The statements of this node take turns, so that none loses to the
// others again and again; a conflict comes from another node, and is tried again.
func (s *statement) write(ctx context.Context, once write.Once, o log.ProposeOptions, f change) (materializer.WriteReceipt, error) {
	none := materializer.WriteReceipt{}
	if x := s.transaction(); x != nil {
		return none, addTo(ctx, x, f)
	}
	if s.Caller.Admin && s.Local != nil { // the server's own work can wait
		ctx = lock.WithPriority(ctx)
	}
	ctx, end, err := s.takeTurn(ctx)
	if err != nil {
		return none, err
	}
	defer end()
	const attempts = 10
	for range attempts {
		b := once.Batch(s.Call)
		b.Propose = o
		authorizer := s.authorizer()
		if err = s.planLocked(ctx, &b, f); err != nil {
			receipt, refused := s.repeated(ctx, &b, err)
			once.Note(receipt)
			if refused == nil {
				refused = s.Writer.ConfirmUnchanged(ctx, catalog.SystemTables)
			}
			return receipt, refused
		}
		if len(b.Mutations) == 0 {
			if err := s.Writer.ConfirmUnchanged(ctx, catalog.SystemTables); err != nil || b.IdempotencyKey == "" {
				return materializer.WriteReceipt{Position: s.Log.Position()}, err
			}
		}
		if err := s.requireRichTypes(ctx, s.Materializer.Catalog(), b.Mutations); err != nil {
			return none, err
		}
		b.Authorize = authorizer
		receipt, failed := s.Writer.Write(ctx, &b)
		if failed == nil {
			once.Note(receipt)
			return receipt, nil
		}
		if err = failed; !overtaken(failed) {
			return none, failed
		}
	}
	return none, err
}

// authorizer returns the mutation.Batch.Authorize of a change that is about to be planned. Only planning
// checks the privileges on objects, so the change is planned again if the caller loses any.
func (s *statement) authorizer() func(context.Context) error {
	planned := s.Materializer.Catalog().Rights()
	return func(ctx context.Context) error {
		err := s.Writes.Policies.Authorize(ctx, &s.Caller, s.Actor)
		if err == nil && !s.Caller.Admin && s.Materializer.Catalog().Rights().Withdraws(planned, &s.Caller, ^identity.Access(0)) {
			return problem.New(problem.VersionConflict, "privileges were changed at the same time").WithHint("repeat the statement")
		}
		return err
	}
}

// cleanUp removes what a failed statement has left, even if its caller has lost the privileges.
func (s *statement) cleanUp(ctx context.Context, f change) error {
	cleaner := *s
	cleaner.Call = &call.Call{Caller: identity.Root, Now: s.Now, CatchUp: s.CatchUp, Definitions: s.Definitions}
	_, err := cleaner.propose(ctx, write.Once{}, log.ProposeOptions{FreesSpace: true}, f)
	return err
}

// overtaken reports whether apply has refused a change because another node changed the catalog
// first. Only the statement knows whether that is an error: it may have IF EXISTS or IF NOT EXISTS.
func overtaken(err error) bool {
	return slices.ContainsFunc([]problem.Code{
		problem.VersionConflict, problem.DuplicateNamespace, problem.DuplicateTable,
		problem.UnknownNamespace, problem.UnknownTable,
	}, func(code problem.Code) bool { return problem.Is(err, code) })
}

// repeated answers a statement that is refused now. With an idempotency key it may have been done
// before, as when a user exists that it was to create. Only the log knows: it is asked with a
// mutation that is refused if not.
func (s *statement) repeated(ctx context.Context, b *mutation.Batch, refused error) (none materializer.WriteReceipt, err error) {
	if b.IdempotencyKey == "" {
		return none, refused
	}
	m, err := s.Materializer.Catalog().TableByID(catalog.SystemTokens).KeyMutation(mutation.Remove, []datum.Value{datum.TextOf("")})
	if err != nil {
		return none, refused
	}
	m.Version, m.Miss = math.MaxInt64, mutation.Refuse
	b.Mutations = []mutation.Mutation{m}
	if receipt, err := s.Writer.Write(ctx, b); err == nil || problem.Is(err, problem.IdempotencyMismatch) {
		return receipt, err
	}
	return none, refused
}

// withState gives an error a more specific SQLSTATE in PostgreSQL's dialect.
func (s *statement) withState(err error, state string) error {
	if p := problem.As(err); p != nil && s.Translated {
		return p.WithState(state)
	}
	return err
}

// SQLSTATEs for withState.
const (
	undefinedObject = "42704"
	duplicateObject = "42710"
	wrongObjectType = "42809"
)
