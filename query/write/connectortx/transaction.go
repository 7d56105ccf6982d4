// Package connectortx has the transactions in which connectors write. They run as root, may change the tables
// that refuse all other writers, and have no time limits. They fire no triggers.
package connectortx

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write"
)

// Transaction is an open transaction, which Close must end. It is not safe for concurrent use.
type Transaction struct {
	*write.Interactive
	block   *session.Block
	runner  session.Runner
	call    *call.Call
	adapter Adapter
}

// Adapter implements Transaction.Relabel and Transaction.Grow.
type Adapter interface {
	Relabel(ctx context.Context, c *call.Call, x *write.Interactive, l *rebind.Label) error
}

// Begin starts a transaction. The caller of c must be root.
func Begin(ctx context.Context, sessions *session.Manager, adapter Adapter, c *call.Call) (*Transaction, error) {
	c.Local.Feeds = true
	b := sessions.NewBlock(c.Local)
	if err := b.Begin(ctx, c, setting.Modes{}); err != nil {
		return nil, err
	}
	return &Transaction{write.TransactionOf(b.Within(c)), b, sessions.Run, c, adapter}, nil
}

// Exec runs one statement in PostgreSQL's dialect.
func (x *Transaction) Exec(ctx context.Context, sql string) error {
	c := *x.call
	c.Postgres = true
	return x.run(ctx, &c, sql, new(result.Buffer))
}

// Try is like Exec, but the transaction can continue after an error.
func (x *Transaction) Try(ctx context.Context, sql string) error {
	before := x.Savepoint()
	err := x.Exec(ctx, sql)
	if err != nil {
		return errors.Join(err, x.RollbackTo(ctx, before))
	}
	return nil
}

// QueryRow returns the first row of a query in Kalam's dialect, or nil if it has none.
func (x *Transaction) QueryRow(ctx context.Context, sql string, params ...datum.Value) (first []datum.Value, _ error) {
	c := *x.call
	c.Params = params
	err := x.run(ctx, &c, sql, result.Rows(func(values []datum.Value) (err error) {
		if first == nil {
			first, err = result.Keep(values)
		}
		return err
	}))
	return first, err
}

func (x *Transaction) run(ctx context.Context, c *call.Call, sql string, out result.Sink) error {
	split := parse.Split
	if c.Postgres {
		split = parse.SplitVerbatim
	}
	pieces, err := split(sql)
	if err != nil {
		return err
	}
	if len(pieces) != 1 { // parts of the text may come from another system
		return problem.New(problem.SyntaxError, "expected one statement, but found %d", len(pieces))
	}
	return x.block.Run(identity.NewContext(ctx, c.Caller), c, pieces[0], x.runner, write.Once{}, out)
}

// Edit changes the catalog with the mutations that f collects. It may call f several times.
func (x *Transaction) Edit(ctx context.Context, f func(*ddl.Editor) error) error {
	return x.call.Restarts.Replan(ctx, func() error {
		return x.Attempt(ctx, func() error { return proposal.AddTo(ctx, x.Interactive, proposal.Edited(f)) })
	})
}

// Relabel makes the views, queues and policies that name labels of a column use their new names.
func (x *Transaction) Relabel(ctx context.Context, l *rebind.Label) error {
	return x.adapter.Relabel(identity.NewContext(ctx, x.call.Caller), x.call, x.Interactive, l)
}

// Progress returns the step of a large write. It may be called concurrently with the other methods.
func (x *Transaction) Progress() call.Step { return x.call.Progress.Step() }

// Commit commits the transaction.
func (x *Transaction) Commit(ctx context.Context) error {
	return x.block.Commit(identity.NewContext(ctx, x.call.Caller), x.call, write.Once{}, new(result.Summary))
}

// Close rolls back whatever is not committed. It is idempotent, and x may be nil.
func (x *Transaction) Close(ctx context.Context) {
	if x != nil {
		x.block.End(context.WithoutCancel(ctx))
	}
}
