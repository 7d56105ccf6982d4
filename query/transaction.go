package query

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/undo"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/activity"
	"kalamlog.dev/kalam/query/session/forward"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/keptresult"
)

// checkTransactions ensures that each transaction of a request without a session is complete.
func checkTransactions(pieces []parse.Piece) error {
	refuse := func(i int, message string) error {
		return parse.InStatement(problem.New(problem.Unsupported, "%s", message).At(1).
			WithHint("send BEGIN, its statements and COMMIT together, or use a session"), i)
	}
	begun := 0
	for i, p := range pieces {
		word := parse.TransactionWord(p)
		switch {
		case word == parse.BeginWord && begun > 0:
			return parse.InStatement(problem.New(problem.Unsupported, "BEGIN inside of a transaction").At(1), i+1)
		case word == parse.BeginWord:
			begun = i + 1
		case word != "" && begun == 0:
			return refuse(i+1, "there is no transaction in progress")
		case endsTransaction(p) && controlOf(p).Chain:
			return refuse(i+1, "AND CHAIN needs a session")
		case endsTransaction(p):
			begun = 0
		}
	}
	if begun > 0 {
		return refuse(begun, "BEGIN without COMMIT in a request without a session")
	}
	return nil
}

func endsTransaction(p parse.Piece) bool {
	word := parse.TransactionWord(p)
	return word == parse.CommitWord || word == parse.RollbackWord
}

// controlOf parses a statement that controls a transaction, and whose syntax has been checked.
func controlOf(p parse.Piece) parse.Transaction {
	parsed, _ := parse.Parse(p)
	x, _ := parsed.Statement.(parse.Transaction)
	return x
}

// transaction is a part of a request from BEGIN to COMMIT or ROLLBACK.
type transaction struct {
	call        *call.Call
	once        write.Once
	pieces      []parse.Piece // of the request
	run         session.Runner
	first, last int // places of BEGIN and of the end
	out         Sink
	tracked     *activity.Request // may be nil
	script      bool              // it has not asked for locks, so a deadlock must not end it
	triggers    bool              // it is one write, which is a transaction because of its triggers
	yields      bool              // see forward.Unit
}

// lastOf returns the place of the COMMIT or ROLLBACK that ends the transaction begun at first.
func lastOf(pieces []parse.Piece, first int) int {
	return first + max(0, slices.IndexFunc(pieces[first:], endsTransaction))
}

// blame attributes an error, which may be nil, to the statement with an index.
func (x transaction) blame(ctx context.Context, i int, err error) error {
	if err == nil {
		return nil
	}
	return parse.InStatement(x.pieces[i].WithOriginalPosition(call.AsProblem(ctx, err)), i+1)
}

// needsLocks reports whether a statement requires an interactive transaction.
func needsLocks(p parse.Piece) bool {
	return parse.TransactionWord(p) != "" || p.Locks() || classify.IsDDL(p) || p.FirstWord() == "execute"
}

// transact runs the statements of a transaction. They are one entry of the log if they fit.
// They run again if another client changes a row that the transaction has changed or searched for.
func (e *Engine) transact(ctx context.Context, x transaction) error {
	if begin := controlOf(x.pieces[x.first]); x.usesSettings() || begin.ReadOnly != nil || x.call.Local.Settings.Modes().With(begin).Repeatable() ||
		slices.ContainsFunc(x.pieces[x.first+1:x.last], needsLocks) {
		return e.transactLocking(ctx, x)
	}
	script := write.Script{
		Call: x.call, Once: x.once, Number: x.first + 1,
		Rollback: parse.TransactionWord(x.pieces[x.last]) == parse.RollbackWord,
		Run:      func(tx *write.Transaction) error { return e.runIn(ctx, x, tx) },
	}
	err := e.writes.Transact(ctx, script, x.out)
	if write.NeedsTransaction(err) {
		x.script = true
		x.call.Restarts.Note(restart.Method)
		return e.transactLocking(ctx, x)
	}
	return parse.InStatement(call.AsProblem(ctx, err), x.last+1)
}

// runIn runs the statements once.
func (e *Engine) runIn(ctx context.Context, x transaction, tx *write.Transaction) error {
	for i := x.first + 1; i < x.last; i++ {
		x.tracked.Advance(i)
		if err := e.run(ctx, x.call, x.pieces[i], write.Terms{Transaction: tx}, tx); err != nil {
			return x.blame(ctx, i, tx.Blame(ctx, err))
		}
	}
	x.tracked.Advance(x.last)
	return nil
}

// transactLocking runs a complete transaction, or a single statement, as an interactive transaction.
// It holds the results until the commit has succeeded, and begins again after a conflict.
func (e *Engine) transactLocking(ctx context.Context, x transaction) error {
	if x.yields {
		return forward.ErrInteractive
	}
	return x.call.Restarts.Run(ctx, func() (restart.Reason, error) {
		err := e.attemptLocking(ctx, x)
		lost := isolation.IsConflict(err) || (x.script || x.triggers) && problem.Is(err, problem.Deadlock)
		if lost && x.canRepeat() {
			return restart.Conflict, err
		}
		return restart.None, err
	})
}

// runnerAfter returns the runner for the statements that complete one of c, which is in no transaction.
func (e *Engine) runnerAfter(c *call.Call) undo.Runner {
	return func(ctx context.Context, sql string) error {
		pieces, err := parse.SplitVerbatim(sql)
		if err != nil {
			return err
		}
		own := *c
		own.Postgres, own.Translated, own.Params, own.ParamTypes = true, false, nil, nil
		return session.Unnumbered(e.transactLocking(ctx, transaction{call: &own, pieces: pieces, run: e.run, out: new(result.Buffer)}))
	}
}

// canRepeat reports whether x can run again after a conflict. A rollback neither undoes PREPARE nor returns
// the input of COPY.
func (x transaction) canRepeat() bool {
	return !slices.ContainsFunc(x.pieces[x.first:x.last+1], func(p parse.Piece) bool {
		return slices.Contains([]string{"prepare", "deallocate", "copy"}, p.FirstWord())
	})
}

func (e *Engine) attemptLocking(ctx context.Context, x transaction) error {
	b, held := e.sqlSessions.NewBlock(x.call.Local), e.writes.Disk.NewResults()
	defer held.Close()
	defer b.End(ctx)
	err := e.earlier.refuseRepeated(ctx, x)
	if err == nil && x.first == x.last {
		err = b.BeginImplicit(ctx, x.call, x.once)
	}
	if err != nil {
		return x.blame(ctx, x.first, err)
	}
	if x.triggers && x.once.Key != "" {
		b.KeepReply()
	}
	replayed := false
	x.once.OnReplay = func() { replayed = true }
	var out Sink = held
	if x.once.Result != nil {
		x.once.Result = &keptresult.Recorder{Sink: held}
		out = x.once.Result
	}
	for i := x.first; i <= x.last; i++ {
		x.tracked.Advance(i)
		if err := b.Run(ctx, x.call, x.pieces[i], x.run, x.once, out); err != nil {
			return x.blame(ctx, i, b.Final(err))
		}
	}
	var commit Summary
	if x.first == x.last {
		err = b.Final(b.Commit(ctx, x.call, x.once, &commit))
		x.call.Local.Settings.End(err == nil)
	}
	if replayed { // the results may be those of another execution
		err = write.ErrRepeated
	}
	if err != nil {
		return x.blame(ctx, x.last, err)
	}
	at := commit.Position.Max(e.Log.Position())
	if !commit.Position.IsZero() { // there is no result of COMMIT to report it
		held.SetPosition(at)
	}
	return held.Send(x.out, at)
}

// checkInTransaction returns an error if a statement cannot run in its transaction, if it has one.
func checkInTransaction(st parse.Statement, terms write.Terms) error {
	x := terms.Interactive()
	if terms.Transaction == nil || classify.MayBeInTransaction(st) || x != nil && classify.IsTransactionalDDL(st) {
		return x.Changes().Settle()
	}
	return problem.New(problem.Unsupported, "this statement cannot be part of a transaction").At(1).
		WithHint("run it before BEGIN or after COMMIT")
}

// usesSettings reports whether x may change the session, or has settings that apply to each statement.
func (x transaction) usesSettings() bool {
	s := &x.call.Local.Settings
	return x.call.Postgres || s.Role != "" || s.SessionUser != "" || s.Custom() != nil || s.LockTimeout > 0 || s.StatementTimeout > 0 || slices.ContainsFunc(x.pieces[x.first:x.last], parse.Piece.UsesSession)
}
