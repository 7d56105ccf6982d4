package session

import (
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/routine/cursor"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/write"
)

// implicit describes a block that has only one statement, which may be a procedure that commits.
type implicit struct {
	call      *call.Call
	once      write.Once
	committed bool // a commit has changed something
}

// BeginImplicit begins the transaction of a single statement.
func (b *Block) BeginImplicit(ctx context.Context, c *call.Call, once write.Once) error {
	b.implicit = &implicit{call: c, once: once}
	return b.Begin(ctx, c, c.Local.Settings.Modes())
}

// IsImplicit reports whether BeginImplicit has begun b.
func (b *Block) IsImplicit() bool { return b.implicit != nil }

// ErrPartlyCommitted is the cause of a conflict that follows a commit of its procedure.
var ErrPartlyCommitted = errors.New("session: the procedure has committed a part of its work")

// Final returns the error of b's statement. After a commit, no error may make it run again.
func (b *Block) Final(err error) error {
	const hint = "the earlier transactions of the procedure remain committed"
	switch groups, elsewhere := log.GroupsElsewhere(err); {
	case !b.hasCommitted():
	case elsewhere:
		return problem.New(problem.Unsupported, "the procedure runs on node %d, which does not have %s", b.manager.Log.Node(), groups).Because(ErrPartlyCommitted).
			WithHint(hint + `; "kalam cluster move-group --read-replica" can give a node all of its groups`)
	case isolation.IsConflict(err):
		return problem.As(err).Because(ErrPartlyCommitted).WithHint(hint)
	}
	return err
}

// BlockOf returns the block of a call's interactive transaction, or nil if it has none.
func (m *Manager) BlockOf(c *call.Call) *Block {
	tx := write.TransactionOf(c)
	if tx == nil {
		return nil
	}
	if b, ok := c.Block.(*Block); ok && b.tx == tx {
		return b
	}
	return &Block{manager: m, local: c.Local, tx: tx, now: c.Now, uncount: func() {}, barriers: barriers{deferral: new(log.Deferral)}} // a statement has begun it
}

// Within returns c in the current transaction of b, which may be nil.
func (b *Block) Within(c *call.Call) *call.Call {
	if b == nil || b.tx == nil || c.Block == b && write.TransactionOf(c) == b.tx && c.Isolation == b.tx.Isolation {
		return c
	}
	c = new(*c)
	c.Block, c.Definitions, c.Isolation, c.Now = b, b.tx, b.tx.Isolation, b.now
	return c
}

// Nest runs a statement within another one. At READ COMMITTED, it reads a snapshot, or sees all earlier
// commits if that is nil.
func (b *Block) Nest(ctx context.Context, c call.Call, snapshot *isolation.Transaction, piece parse.Piece, run func(*call.Call, write.Terms) error) error {
	if b.tx == nil {
		return errFailed
	}
	if parse.TransactionWord(piece) != "" {
		return b.nestedControl(ctx, &c, piece)
	}
	c.CatchUp = b.manager.Log.NextCatchUp(c.CatchUp)
	c.Announce(b.manager.Materializer, piece)
	err := c.CatchUp.Wait(ctx)
	if err == nil && !writesRows(piece) { // a rollback may not undo what the routine does with the result
		err = b.confirm(ctx)
	}
	if err == nil && !classify.IsSessionCommand(piece) {
		err = b.takeSnapshot(ctx)
	}
	if err != nil {
		return err
	}
	tx := b.tx
	c.Isolation = cmp.Or(tx.Isolation, snapshot)
	if err = run(&c, tx.Terms(&c)); b.tx != tx {
		return err
	}
	if tx.EndStatement(); c.Isolation != nil {
		c.Isolation.Movable = false
	}
	return c.Isolation.Explain(ctx, err)
}

func (b *Block) nestedControl(ctx context.Context, c *call.Call, piece parse.Piece) error {
	parsed, err := parse.Parse(piece)
	if err != nil {
		return err
	}
	x, _ := parsed.Statement.(parse.Transaction)
	if x.Word != parse.SetConstraintsWord && x.Word != parse.SetModesWord {
		return problem.New(problem.Unsupported, "a routine cannot run this transaction command").WithHint("a block with an EXCEPTION clause acts as a savepoint")
	}
	return b.control(ctx, c, x, write.Once{}, new(result.Summary))
}

// Attempt calls run after a savepoint, and returns to that if run reports false.
func (b *Block) Attempt(ctx context.Context, run func() bool) error {
	if b.tx == nil {
		return errFailed
	}
	n := len(b.savepoints)
	err := b.save("")
	if err == nil && !run() && b.tx != nil {
		err = b.undo(ctx)
	}
	b.savepoints = b.savepoints[:min(n, len(b.savepoints))]
	return err
}

// Restart runs the COMMIT or ROLLBACK of a procedure in an implicit block, and begins the next transaction.
func (b *Block) Restart(ctx context.Context, commit, chain bool) (err error) {
	if len(b.savepoints) > 0 {
		return problem.New(problem.WrongState, "cannot end the transaction while a subtransaction is active").WithState("2D000")
	}
	c := new(*b.implicit.call)
	if commit {
		err = b.commitPart(ctx, c)
	}
	if b.End(ctx); err != nil {
		return err
	}
	if c.Now = clock.Micros(b.manager.Clock); chain {
		return b.Begin(ctx, c, b.local.Settings.LastModes())
	}
	return b.Begin(ctx, c, b.local.Settings.Modes())
}

// commitPart commits the work of a procedure so far. The first such commit takes the idempotency key,
// so that a repeated request runs no part twice.
func (b *Block) commitPart(ctx context.Context, c *call.Call) error {
	var sum result.Summary
	once, replayed := b.implicit.once.Part(), false
	once.Result, once.OnReplay = nil, func() { replayed = true }
	err := b.Commit(ctx, c, once, &sum)
	if b.local.Settings.End(err == nil); replayed {
		return write.ErrRepeated
	}
	b.implicit.committed = b.implicit.committed || !sum.Position.IsZero()
	return err
}

func (b *Block) hasCommitted() bool { return b.implicit != nil && b.implicit.committed }

// TakeCursor passes a cursor that a routine has opened to take, if there is one, and then closes it.
func (s *Session) TakeCursor(name string, take func(*cursor.Cursor) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r := s.block.remote; r != nil {
		if err := r.FetchCursor(context.Background(), name); err != nil {
			return err
		}
	}
	all := &s.block.local.Cursors
	if all.Find(name) == nil {
		return nil
	}
	defer all.Close(name)
	return take(all.Find(name))
}
