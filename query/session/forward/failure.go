package forward

import (
	"context"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
)

// These are the causes of the errors from unavailable.
var (
	errRefused = errors.New("forward: the host has not begun the request")
	errLost    = errors.New("forward: the host has not replied")
)

func unavailable(node log.NodeID, cause error) error {
	return problem.New(problem.Overloaded, "node %d, which was to run the statement, is not available", node).WithHint("try again").Because(cause)
}

func isUnavailable(err error) bool { return errors.Is(err, errRefused) || errors.Is(err, errLost) }

// isInterrupted reports whether the error of a host says only that it could not finish.
func isInterrupted(err error) bool {
	return problem.Is(err, problem.ShuttingDown) || problem.HasReason(err, problem.OutcomeUnknown)
}

func errRolledBack(node log.NodeID) error {
	return problem.New(problem.Serialization, "the transaction was rolled back, because node %d, which was running it, is not available", node).
		WithHint("run the transaction again")
}

func errUnknown(cause error) error {
	return problem.New(problem.Timeout, "the node that was running the statement has failed, and the outcome is unknown").
		WithReason(problem.OutcomeUnknown).WithHint("check whether it has taken effect before you repeat it").Because(cause)
}

// explainUncertain converts the last error of a unit that an earlier host may have committed.
func explainUncertain(err error) error {
	inconclusive := []problem.Code{problem.Timeout, problem.Cancelled, problem.Overloaded, problem.NotReady, problem.ShuttingDown, problem.Unsupported, problem.NotFound}
	switch p := problem.As(err); {
	case p == nil:
	case p.Code == problem.AlreadyApplied:
		return p.WithHint("the node that was running the statement failed after a commit, so the result is lost")
	case slices.Contains(inconclusive, p.Code):
		return errUnknown(err)
	}
	return err
}

// settleTimeout bounds the attempts to learn the outcome of a commit, like those of the commit itself.
const settleTimeout = 30 * time.Second

// settle answers a COMMIT whose host has failed. It may have written to some groups. before has the
// settings at the end of the transaction.
func (j *routing) settle(ctx context.Context, host log.NodeID, groups log.GroupSet, before setting.State) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	b, settings := j.Block, &j.Call.Local.Settings
	at, committed, err := j.outcome(ctx, groups)
	if committed {
		settings.RollbackTo(before)
		settings.End(true)
	}
	b.Conclude(ctx, false)
	session.Of(j.Call.Local).Publish()
	switch {
	case err != nil:
		return errUnknown(err)
	case !committed:
		return errRolledBack(host)
	}
	if p := j.Terms.Once.Progress; p != nil {
		p.Wrote = true
	}
	parsed, _ := parse.Parse(j.Pieces[0]) // the host has run it
	if x, _ := parsed.Statement.(parse.Transaction); x.Chain {
		err = b.Begin(ctx, j.Call, settings.LastModes())
	}
	if err != nil {
		return err
	}
	return result.Table{}.Send(j.Out, result.Summary{Position: at})
}

// outcome asks this node, or one that serves the groups, whether the commit of the unit was applied.
func (j *routing) outcome(ctx context.Context, groups log.GroupSet) (at log.Position, committed bool, err error) {
	r := j.router
	if groups&r.missing() == 0 {
		receipt, err := r.o.Engine.Outcome(ctx, j.Call.Caller, j.Terms.Once, groups)
		if err == nil {
			err = r.reach(ctx, receipt.Position)
		}
		return receipt.Position, receipt.Replayed, err
	}
	x, err := r.askAny(ctx, groups, request{Op: opSettle, Options: options{Caller: callerOf(j.Call.Caller)}, Once: onceOf(j.Terms.Once), Groups: groups})
	if err != nil {
		return at, false, err
	}
	return x.position, x.reply.Replayed, nil
}
