package pgdriver

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// A write outside a transaction begins without a read barrier, which would double its round trips between
// the nodes. It still waits for one before it reads a table.

// assume returns the assumption that replaces the barrier of a statement, or nil.
func (p *processor) assume(ctx context.Context, piece parse.Piece) (context.Context, *materializer.Assumption) {
	if p.CatchUp == nil || p.Describe || p.terms.Transaction != nil || p.Frame != nil || p.Actor != nil || ctx.Value(taskKey{}) != nil {
		return ctx, nil
	}
	switch piece.FirstWord() {
	case "insert", "update", "delete":
		return p.driver.Materializer.Assume(ctx, p.CatchUp)
	}
	return ctx, nil
}

// mayDescribeAtOnce reports whether a description needs no barrier, because this node leads the groups of the
// statement. If it has just been deposed, the description is that of a statement that was prepared before
// the newest definition, and the execution detects that.
func (p *processor) mayDescribeAtOnce(ctx context.Context) bool {
	return p.Describe && p.terms.Transaction == nil && ctx.Value(taskKey{}) == nil && p.CatchUp.Anticipate(ctx)
}

// explainAssumed returns the error of a statement, or a restart if an outdated catalog may have caused it.
func explainAssumed(ctx context.Context, a *materializer.Assumption, err error) error {
	if err == nil || write.NeedsTransaction(err) { // the transaction has its own barrier
		return err
	}
	switch verdict := a.Verify(ctx); {
	case errors.Is(verdict, materializer.ErrAssumption):
		return restart.ErrCatalogChanged
	case verdict != nil && ctx.Err() == nil:
		return verdict
	}
	return err
}

// verifyingSink withholds the result of a write that has proposed nothing until its assumption is verified.
type verifyingSink struct {
	result.Sink
	verify func() error
}

// Begin implements result.Sink.
func (s verifyingSink) Begin(columns []result.Column) error {
	if err := s.verify(); err != nil {
		return err
	}
	return s.Sink.Begin(columns)
}
