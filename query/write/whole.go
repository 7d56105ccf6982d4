package write

import (
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
)

// This file has what a write does as a part of a larger statement; see call.Whole.

// InSnapshot calls run with a snapshot for all parts of a statement at READ COMMITTED. If one of them meets
// a newer row, the statement starts again. It keeps its locks, so that it does not lose that row again.
func (x *Interactive) InSnapshot(ctx context.Context, c *call.Call, run func(*call.Call) error) error {
	before := x.Savepoint()
	first, overtaken := before.locks, 0
	return c.Restarts.Run(ctx, func() (restart.Reason, error) {
		lost := x.tryInSnapshot(ctx, *c, run)
		if !isolation.IsConflict(lost) {
			return restart.None, lost
		}
		overtaken++
		before.locks = x.Locks.Mark()
		insists := overtaken >= maxOvertaken && x.contested != 0
		if insists { // as in statement.insist
			before.locks = first
		}
		if err := x.RollbackTo(ctx, before); err != nil {
			return restart.None, err
		}
		if insists {
			if err := x.Locks.LockWhole(ctx, x.contested); err != nil {
				return restart.None, err
			}
			first = x.Locks.Mark()
		}
		return restart.Rows, lost
	})
}

func (x *Interactive) tryInSnapshot(ctx context.Context, c call.Call, run func(*call.Call) error) (err error) {
	x.contested = 0
	if c.Isolation, err = isolation.Begin(ctx, x.engine.Log, x.engine.Materializer, c.Caller.Name, false); err != nil {
		return err
	}
	defer c.Isolation.Close()
	policy.ForgetSnapshot(x.Changes())
	return c.Isolation.Explain(ctx, run(&c))
}

// EndWhole runs the foreign keys and the triggers that the parts of a statement have left.
func (e *Engine) EndWhole(ctx context.Context, c *call.Call, terms Terms) error {
	if x := terms.Interactive(); c.Whole.Hold != 0 && !x.Changes().IsEmpty() {
		if err := e.Writer.Require(ctx, feature.Routines, "a write in WITH"); err != nil {
			return err
		}
		if err := x.recheck(ctx, c, constraint.End{Modes: x.modes, Release: c.Whole.Hold}); err != nil {
			return err
		}
	}
	return c.Whole.End()
}

// endOfPart returns the end of the write. It leaves the foreign keys to EndWhole if other parts follow.
func (s *statement) endOfPart() constraint.End {
	x, w := s.Interactive(), s.Whole
	if x == nil {
		return constraint.End{}
	}
	if !w.Waits() {
		return constraint.End{Modes: x.modes}
	}
	if w.Hold == 0 {
		w.Hold, x.wholes = 2*x.wholes+1, x.wholes+1
	}
	return constraint.End{Modes: x.modes, Hold: w.Hold, NoActions: true}
}

// readChanges returns the changes of the transaction that the statement reads.
func (s *statement) readChanges() *access.Pending { return s.Visible(s.Changes()) }

// isOvertaken reports whether another part of the statement has changed a row, which is then skipped.
func (s *statement) isOvertaken(t *catalog.Table, m *mutation.Mutation) (bool, error) {
	overtaken, err := s.readChanges().Overtaken(t, m.Address())
	if overtaken && !s.Whole.Waits() {
		err = problem.New(problem.WrongState, "tuple to be updated was already modified by an operation triggered by the current command").WithState("27000")
	}
	return overtaken, err
}

// CallSequence computes one call of a sequence function.
func (e *Engine) CallSequence(ctx context.Context, c *call.Call, terms Terms, name string, args []datum.Value) (none datum.Value, _ error) {
	if (name == "nextval" || name == "setval") && c.Local.ReadOnly() {
		return none, problem.New(problem.ReadOnlyTransaction, "cannot execute %s() in a read-only transaction", name)
	}
	s, f := e.start(call.Statement{Call: c}, terms, nil), expr.Call{Name: name}
	for _, v := range args {
		f.Args = append(f.Args, expr.Literal{Value: v})
	}
	n, err := s.sequencer(new(s.numbers())).Resolve(ctx, f)
	if err != nil {
		return none, err
	}
	return c.Constant(n)
}
