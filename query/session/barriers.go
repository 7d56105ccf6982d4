package session

import (
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/session/isolation"
)

// On the leader of its groups, a write in a transaction does not wait for its read barrier. The barrier
// passes before the client receives rows, messages or an error, and before the commit.

// barriers is the state of the read barriers of a transaction.
type barriers struct {
	deferral *log.Deferral
	named    log.GroupSet // by its statements
}

var errLeaderChanged = isolation.Conflict("the leader changed during the transaction, which may have missed a concurrent update")

func writesRows(piece parse.Piece) bool {
	switch piece.FirstWord() {
	case "insert", "update", "delete", "merge":
		return true
	}
	return false
}

// confirm waits for the barriers that were deferred.
func (b *Block) confirm(ctx context.Context) error { return confirm(ctx, b.barriers.deferral) }

func confirm(ctx context.Context, d *log.Deferral) error {
	err := d.Confirm(ctx)
	if errors.Is(err, log.ErrUnconfirmed) {
		return errLeaderChanged
	}
	return err
}

// awaitFresh precedes a statement whose barrier is not deferred.
func (b *Block) awaitFresh(ctx context.Context, c *call.Call, piece parse.Piece) (err error) {
	if b.tx.Isolation == nil && b.local.Settings.Modes().Repeatable() && !classify.IsSessionCommand(piece) {
		err = c.CatchUp.Wait(ctx) // even SELECT 1 takes the snapshot
	} else {
		err = c.AwaitFresh(ctx, piece)
	}
	if err != nil {
		return err
	}
	return b.confirm(ctx)
}

// awaitCommit precedes the commit. It renews the lease first, so that both waits overlap.
func (b *Block) awaitCommit(ctx context.Context, c *call.Call) error {
	named := b.barriers.named
	c.CatchUp.Limit(func() log.GroupSet { return named })
	if err := b.manager.Writes.Policies.RefreshCatalogOf(ctx, &c.Caller, c.CatchUp); err != nil {
		return err
	}
	return b.confirm(ctx)
}

// runDeferring runs a write, or describes a statement, with a barrier that may be deferred.
func (b *Block) runDeferring(ctx context.Context, c *call.Call, piece parse.Piece, run Runner, out result.Sink) error {
	d := b.barriers.deferral
	c.CatchUp = d.Defer(c.CatchUp)
	if err := c.CatchUp.Wait(ctx); err != nil {
		return err
	}
	if !c.Describe {
		out = confirmingSink{out, func() error { return confirm(ctx, d) }}
	}
	if send := c.OnNotice; send != nil {
		c.OnNotice = func(n call.Notice) {
			if d.Confirm(ctx) == nil { // otherwise the transaction fails
				send(n)
			}
		}
	}
	err := b.runCaughtUp(ctx, c, piece, run, out)
	if err == nil || ctx.Err() != nil {
		return err
	}
	return cmp.Or(confirm(ctx, d), err)
}

// confirmingSink withholds rows and messages until confirm has succeeded.
type confirmingSink struct {
	result.Sink
	confirm func() error
}

// Begin implements result.Sink.
func (s confirmingSink) Begin(columns []result.Column) error {
	if len(columns) > 0 {
		if err := s.confirm(); err != nil {
			return err
		}
	}
	return s.Sink.Begin(columns)
}

// End implements result.Sink.
func (s confirmingSink) End(sum result.Summary) error {
	if len(sum.Warnings) > 0 {
		if err := s.confirm(); err != nil {
			return err
		}
	}
	return s.Sink.End(sum)
}
