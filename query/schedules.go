package query

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/schedule"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/profile"
)

// runScheduled implements schedule.Options.Execute. Each run has a session of its own, and takes
// turns like a client.
func (e *Engine) runScheduled(ctx context.Context, j schedule.Job, key string) (string, error) {
	roles := e.Materializer.Catalog().Rights()
	owner, err := roles.Caller(j.Owner, identity.Login{}, clock.Micros(e.Clock))
	if err != nil {
		return "", err
	}
	limits := roles.LimitsOf(&owner)
	r := Request{
		SQL: asTransaction(j.Command), Postgres: true, Interface: "schedule", IdempotencyKey: key,
		Timeout: limits.Statement, Quota: Quota{Memory: limits.QueryMemory}, UserMemory: limits.QueryMemory,
	}
	ctx = identity.NewContext(admission.NewConnection(ctx), owner)
	s, out := e.OpenSession(), &rowCounter{Rows: func([]datum.Value) error { return nil }}
	defer s.Close(ctx)
	err = s.Do(ctx, func(b *session.Block) error {
		settings := e.sqlSessions.SettingContext(&call.Call{Caller: owner, Postgres: true})
		for _, assignment := range profile.Defaults(e.Materializer.Catalog(), &owner) {
			name, value, _ := strings.Cut(assignment, "=")
			_ = b.Local().Settings.Configure(name, value, settings) // a connection also skips a default that has become invalid
		}
		return e.request(ctx, r, b, out)
	})
	if err == nil && s.Status() != Idle {
		err = problem.New(problem.WrongState, "the command has BEGIN without COMMIT")
	}
	if errors.Is(err, session.ErrPartlyCommitted) { // it cannot be repeated
		err = problem.New(problem.WrongState, "%s", problem.As(err).Message)
	} else if problem.Is(err, problem.AlreadyApplied) && !e.hasFinished(&r, &owner) {
		err = problem.New(problem.WrongState, "the run was interrupted after a commit, and may not have finished")
	}
	if out.count == 1 {
		return "1 row", err
	}
	return fmt.Sprint(out.count, " rows"), err
}

// hasFinished reports whether an earlier attempt has committed all of the last statement of a request.
func (e *Engine) hasFinished(r *Request, caller *identity.Caller) bool {
	pieces, _ := parse.SplitVerbatim(r.SQL) // the request has run
	_, found, err := e.writes.RecallWhole(e.once(r, caller).Statement(len(pieces)), clock.Micros(e.Clock))
	return found && err == nil
}

// asTransaction encloses several statements in a transaction, unless they control their own.
func asTransaction(command string) string {
	pieces, err := parse.SplitVerbatim(command)
	if err != nil || len(pieces) < 2 || slices.ContainsFunc(pieces, func(p parse.Piece) bool { return parse.TransactionWord(p) != "" }) {
		return command
	}
	return "BEGIN;\n" + command + "\n;COMMIT"
}

// rowCounter sums the rows that statements return or change.
type rowCounter struct {
	result.Rows
	count int64
}

func (c *rowCounter) End(s Summary) error {
	c.count += s.RowCount
	return nil
}
