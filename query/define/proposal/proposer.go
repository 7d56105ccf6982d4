// Package proposal has what all definitions share: it proposes a change of the catalog for a caller,
// retries it after a conflict, audits it, and resolves the objects and roles that the caller may use.
package proposal

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// Proposer orders the changes of the catalog that one node makes. It is safe for concurrent use.
type Proposer struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	IsEndUser    func(*identity.Caller) bool // see session.Manager

	policies *policy.Engine
	turn     chan struct{} // holds a token while a statement changes the catalog
}

// NewProposer returns a Proposer. policies confirms that a caller is still authorized.
func NewProposer(l *log.Log, m *materializer.Materializer, w *materializer.Writer, policies *policy.Engine) *Proposer {
	return &Proposer{Log: l, Materializer: m, Writer: w, policies: policies, turn: make(chan struct{}, 1)}
}

// Begin returns the Definition for a statement.
func (p *Proposer) Begin(of call.Statement, once write.Once) *Definition {
	return &Definition{p, of, once}
}

// TakeTurn waits until no other change of the catalog runs on this node. A write in the returned
// context gives up the turn before it waits for a transaction, and keeps its locks until end.
func (p *Proposer) TakeTurn(ctx context.Context) (_ context.Context, end func(), err error) {
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	yield := sync.OnceFunc(func() { <-p.turn })
	ctx, locks := lock.NewRetries(ctx, yield)
	return ctx, func() {
		yield()
		locks.Release(ctx)
	}, nil
}

// PlanLocked sets the mutations of b and waits for their locks. ctx is from TakeTurn.
func (p *Proposer) PlanLocked(ctx context.Context, b *mutation.Batch, f Change) (err error) {
	c := p.Materializer.Catalog()
	if b.Mutations, err = f(c); err == nil {
		err = p.Writer.Lock(ctx, b)
	}
	if now := p.Materializer.Catalog(); err == nil && now != c {
		b.Mutations, err = f(now)
	}
	return err
}
