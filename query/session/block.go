package session

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"unsafe"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write"
)

// Block is the state of an interactive transaction from BEGIN to its end, as SQL defines it.
type Block struct {
	// Routing belongs to package forward, which can repeat a transaction on another node.
	Routing any

	manager *Manager
	local   *call.Local
	cancel  context.CancelFunc // of the connection's running statement, or nil
	tracked *activity.Request  // reused by the requests of a session
	brief   bool               // see Manager.NewBlock

	tx       *write.Interactive // nil outside a transaction, and after abort
	implicit *implicit          // nil unless BeginImplicit was called
	uncount  func()
	remote   Remote // nil unless the transaction has moved
	failed   error  // the answer to further statements, or nil

	user       string
	now        int64
	began      atomic.Int64 // now during a transaction, else 0; other sessions read it
	savepoints []savepoint
	barriers   barriers

	receipt *materializer.WriteReceipt // for Commit to fill, or nil
}

type savepoint struct {
	write.Savepoint
	name     string
	settings setting.State

	cursors                int
	advisory, dropAtCommit int
	bytes                  int // of the settings of this and all earlier savepoints
}

var errFailed = problem.New(problem.FailedTransaction, "an earlier statement of the transaction has failed").
	WithHint("run ROLLBACK or ROLLBACK TO SAVEPOINT")

// Local returns the state of b's session, or a new one if b is nil.
func (b *Block) Local() *call.Local {
	if b == nil {
		return &call.Local{ProcessID: newProcessID()}
	}
	return b.local
}

// Status reports whether b has a transaction, and whether that has failed.
func (b *Block) Status() Status {
	switch {
	case b.failed != nil:
		return Failed
	case b.tx != nil:
		return InTransaction
	}
	return Idle
}

// Run runs a statement that controls the transaction, and passes any other to run. After an error, the
// caller must call End, or return the error to Session.Do.
func (b *Block) Run(ctx context.Context, c *call.Call, piece parse.Piece, run Runner, once write.Once, out result.Sink) error {
	if b.Status() != Idle && c.Caller.Name != b.user {
		return problem.New(problem.Forbidden, "the transaction belongs to another user")
	}
	if parse.TransactionWord(piece) == "" {
		return b.statement(ctx, *c, piece, run, out)
	}
	parsed, err := parse.Parse(piece)
	if err != nil {
		return err
	}
	x, _ := parsed.Statement.(parse.Transaction)
	var sum result.Summary
	if err := b.control(ctx, c, x, once, &sum); err != nil {
		return err
	}
	if sum.Position.IsZero() {
		sum.Position = b.manager.Log.Position()
	}
	return result.Table{}.Send(out, sum)
}

func (b *Block) statement(ctx context.Context, c call.Call, piece parse.Piece, run Runner, out result.Sink) error {
	if b.failed != nil {
		return b.failed
	}
	c.Received, c.Now, c.CatchUp = c.Now, b.now, b.manager.Log.NextCatchUp(c.CatchUp)
	c.Definitions = b.tx
	c.Announce(b.manager.Materializer, piece)
	defer func() { b.barriers.named |= c.CatchUp.Named() }()
	if c.CatchUp != nil && (c.Describe || writesRows(piece)) {
		return b.runDeferring(ctx, &c, piece, run, out)
	}
	if err := b.awaitFresh(ctx, &c, piece); err != nil {
		return err
	}
	return b.runCaughtUp(ctx, &c, piece, run, out)
}

// runCaughtUp runs a statement after its barrier.
func (b *Block) runCaughtUp(ctx context.Context, c *call.Call, piece parse.Piece, run Runner, out result.Sink) error {
	if !classify.IsSessionCommand(piece) {
		if err := b.takeSnapshot(ctx); err != nil {
			return err
		}
	}
	c.Block, c.Isolation = b, b.tx.Isolation
	if s := c.Isolation; s != nil && s.Movable && !c.Describe && !classify.IsDDL(piece) {
		defer func() { s.Movable = false }()
	}
	defer func() { b.tx.EndStatement() }()
	return c.Isolation.Explain(ctx, run(ctx, c, piece, b.tx.Terms(c), out))
}

// takeSnapshot precedes each query. It fixes the isolation level, and the snapshot if that needs one.
func (b *Block) takeSnapshot(ctx context.Context) (err error) {
	b.local.Settings.FixIsolation()
	if m := b.local.Settings.Modes(); b.tx.Isolation == nil && m.Repeatable() {
		b.tx.Isolation, err = isolation.Begin(ctx, b.manager.Log, b.manager.Materializer, b.user, m.Serializable())
	}
	return err
}

// importSnapshot runs SET TRANSACTION SNAPSHOT.
func (b *Block) importSnapshot(id string) (err error) {
	m := b.local.Settings.Modes()
	if b.tx.Isolation != nil || len(b.savepoints) > 0 {
		return problem.New(problem.WrongState, "the snapshot must be set before any query or savepoint").WithState("25001")
	}
	if !m.Repeatable() {
		return problem.New(problem.Unsupported, "only a REPEATABLE READ or SERIALIZABLE transaction can import a snapshot")
	}
	b.local.Settings.FixIsolation()
	b.tx.Isolation, err = b.manager.Snapshots.Import(id, b.user, m.Serializable())
	return err
}

func (b *Block) control(ctx context.Context, c *call.Call, x parse.Transaction, once write.Once, sum *result.Summary) error {
	ends := x.Word == parse.CommitWord || x.Word == parse.RollbackWord
	switch idle := b.Status() == Idle; {
	case idle && x.Word == parse.BeginWord:
		return b.Begin(ctx, c, b.local.Settings.Modes().With(x))
	case idle && (ends && !x.Chain || x.Word == parse.SetConstraintsWord || c.Postgres && x.Word == parse.SetModesWord && x.Snapshot == nil):
		sum.Warnings = []string{result.NoTransactionWarning}
	case idle:
		return problem.New(problem.NoTransaction, "this %s statement needs a transaction", strings.ToUpper(x.Word)).WithHint("run BEGIN first")
	case ends:
		return b.finish(ctx, c, x, once, sum)
	case b.tx == nil && x.Word == parse.RollbackToWord && errors.Is(b.failed, errFailed):
		return errFailed.WithHint("the transaction has no savepoints left; run ROLLBACK")
	case b.failed != nil && (b.tx == nil || x.Word != parse.RollbackToWord):
		return b.failed
	case x.Word == parse.BeginWord:
		sum.Warnings = []string{result.InTransactionWarning}
		return b.adjust(ctx, x)
	case x.Word == parse.SetConstraintsWord:
		if err := cmp.Or(b.confirm(ctx), b.tx.SetConstraints(ctx, c, x.Constraints, x.Deferred)); err != nil || x.Deferred {
			return b.tx.Isolation.Explain(ctx, err)
		}
		return b.fireDeferred(ctx, c, false)
	case x.Snapshot != nil:
		return b.importSnapshot(*x.Snapshot)
	default:
		return b.adjust(ctx, x)
	}
	return nil
}

// Begin starts a transaction in an idle block.
func (b *Block) Begin(ctx context.Context, c *call.Call, modes setting.Modes) error {
	tx, err := b.manager.Writes.Begin(ctx, c)
	b.uncount = func() {}
	if err == nil && !b.brief {
		b.uncount, err = b.manager.open.add(c, b.manager.MaxTransactions)
	}
	if err == nil {
		b.tx, b.user, b.now = tx, c.Caller.Name, c.Now
		b.barriers = barriers{deferral: new(log.Deferral)}
		b.began.Store(c.Now)
		b.local.Settings.Begin(modes)
	}
	return err
}

// finish runs COMMIT or ROLLBACK. The transaction ends even if it fails.
func (b *Block) finish(ctx context.Context, c *call.Call, x parse.Transaction, once write.Once, sum *result.Summary) (err error) {
	if x.Word == parse.CommitWord {
		err = b.Commit(lock.WithTimeout(ctx, b.local.Settings.LockTimeout), c, once, sum)
		b.local.Settings.End(err == nil)
	}
	if b.End(ctx); err == nil && x.Chain {
		return b.Begin(ctx, c, b.local.Settings.LastModes())
	}
	return err
}

// Commit commits the transaction and sets the position of sum. End must follow it.
func (b *Block) Commit(ctx context.Context, c *call.Call, once write.Once, sum *result.Summary) error {
	if problem.Is(b.failed, problem.FailedTransaction) {
		return problem.New(problem.FailedTransaction, "the transaction was rolled back, because one of its statements had failed")
	}
	if b.failed != nil {
		return b.failed
	}
	if err := b.awaitCommit(ctx, c); err != nil {
		return err
	}
	if err := b.fireDeferred(ctx, c, true); err != nil {
		return err
	}
	defined := b.tx.Catalog()
	if err := b.prepareCommit(ctx, c); err != nil {
		return err
	}
	if b.hasCommitted() {
		once = write.Once{}
	}
	receipt, err := b.tx.Commit(ctx, c, once)
	if groups := b.tx.RevokedGroups(); err == nil && groups != 0 {
		err = b.manager.Writes.Writer.RevokeIn(ctx, groups, b.manager.Log.AwaitLeases)
	} else if err == nil && defined.IsPrivate() {
		b.manager.Log.AwaitLeases(ctx)
	}
	if err == nil && defined.IsPrivate() {
		sum.Warnings = b.manager.Definitions.Derived(call.Statement{Call: c}, write.Once{}).AwaitBuilds(ctx, defined)
	}
	sum.Position = receipt.Position
	if b.receipt != nil {
		*b.receipt = receipt
	}
	return err
}

// prepareCommit does the work that was deferred until the end of the transaction.
func (b *Block) prepareCommit(ctx context.Context, c *call.Call) error {
	if a := b.local.Locks(); a.Active() {
		ctx = lock.WithPartner(ctx, a.ID())
	}
	err := b.tx.Isolation.Explain(ctx, b.tx.SetConstraints(ctx, c, nil, false)) // waits for the locks of deferred checks
	if err == nil && len(b.tx.Refreshes) > 0 {
		err = b.manager.Definitions.Derived(call.Statement{Call: c}, write.Once{}).CheckRefreshes(ctx, b.tx)
	}
	if err == nil && len(b.local.DropAtCommit) > 0 {
		c = new(*c)
		c.Definitions = b.tx
		err = b.manager.DropAtCommit(ctx, c, b.tx.Terms(c))
	}
	if err != nil {
		return err
	}
	epoch, err := b.confirmAdvisory(ctx)
	if err == nil {
		b.tx.Locks.ExpectEpoch(epoch)
	}
	return err
}

// These bound the savepoints that exist at once.
const (
	maxSavepoints     = 100_000
	maxSavepointBytes = 64 << 20
)

func (b *Block) save(name string) error {
	l := b.local
	l.Settings.FixIsolation()
	s := savepoint{Savepoint: b.tx.Savepoint(), name: strings.Clone(name), settings: l.Settings, advisory: l.Locks().Mark(), dropAtCommit: len(l.DropAtCommit)}
	s.cursors = l.Cursors.Mark()
	if n := len(b.savepoints); n > 0 {
		s.bytes = b.savepoints[n-1].bytes + l.Settings.SizeSince(&b.savepoints[n-1].settings)
	}
	if len(b.savepoints) == maxSavepoints || s.bytes > maxSavepointBytes {
		return problem.New(problem.NotAtomic, "a transaction can have at most %d savepoints, with %d MiB of settings", maxSavepoints, maxSavepointBytes>>20).
			WithHint("release those that are no longer needed")
	}
	if err := b.tx.ReserveSavepoints(s.bytes + cap(b.savepoints)*int(unsafe.Sizeof(s))); err != nil {
		return err
	}
	b.savepoints = append(b.savepoints, s)
	return nil
}

// adjust runs SET TRANSACTION, SAVEPOINT, RELEASE or ROLLBACK TO.
func (b *Block) adjust(ctx context.Context, x parse.Transaction) error {
	switch x.Word {
	case parse.SetModesWord, parse.BeginWord:
		return b.local.Settings.SetModes(b.local.Settings.Modes().With(x))
	case parse.SavepointWord:
		return b.save(x.Savepoint)
	}
	for i, s := range slices.Backward(b.savepoints) {
		if s.name != x.Savepoint {
			continue
		}
		if x.Word == parse.ReleaseWord {
			b.savepoints = b.savepoints[:i]
			return nil
		}
		b.savepoints, b.failed = b.savepoints[:i+1], nil
		return b.undo(ctx)
	}
	return problem.New(problem.UnknownSavepoint, "savepoint %q does not exist", x.Savepoint)
}

// undo returns to the last savepoint.
func (b *Block) undo(ctx context.Context) error {
	s := &b.savepoints[len(b.savepoints)-1]
	b.local.Settings.RollbackTo(s.settings)
	b.local.Locks().ReleaseFrom(ctx, s.advisory)
	b.local.Cursors.CloseFrom(s.cursors)
	b.local.DropAtCommit = b.local.DropAtCommit[:s.dropAtCommit]
	err := b.tx.RollbackTo(ctx, s.Savepoint)
	if err != nil {
		b.abort(ctx, err)
	}
	return err
}

// fail records an error. As in PostgreSQL, the locks since the last savepoint are released at once.
func (b *Block) fail(ctx context.Context) {
	switch {
	case b.Status() != InTransaction:
	case b.remote != nil:
		b.remote.Fail(ctx)
	case len(b.savepoints) == 0:
		b.abort(ctx, errFailed)
	case b.undo(ctx) == nil:
		b.failed = errFailed
	}
}

// abort frees the transaction. Statements fail with cause until the client ends it.
func (b *Block) abort(ctx context.Context, cause error) {
	if r := b.remote; r != nil {
		b.remote = nil
		r.Rollback(ctx)
	}
	if b.tx != nil {
		b.tx.Rollback(ctx)
		b.barriers.deferral.Close()
		b.uncount()
		b.local.Settings.End(false)
		b.local.Locks().ReleaseFrom(ctx, 0)
		b.local.Cursors.CloseFrom(0)
		b.tx.Isolation.Close()
		b.local.DropAtCommit = nil
	}
	b.tx, b.savepoints, b.failed = nil, nil, cause
	b.began.Store(0)
}

// End rolls back whatever is not committed.
func (b *Block) End(ctx context.Context) { b.abort(ctx, nil) }

// Canceller returns the function that cancels a request of b's connection, which saves a context for
// each request. It returns nil if there is no connection.
func (b *Block) Canceller() context.CancelFunc {
	if b == nil {
		return nil
	}
	return b.cancel
}

// Tracking returns an unused activity.Request. b may be nil.
func (b *Block) Tracking() *activity.Request {
	if b == nil {
		return new(activity.Request)
	}
	return b.tracked
}
