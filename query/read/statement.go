package read

import (
	"context"
	"sync/atomic"

	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/callback"
)

// Statement is a statement in Kalam's dialect whose calls of users' functions are resolved. It keeps its
// last plan. It is safe for concurrent use.
type Statement struct {
	Piece parse.Piece
	// These record what a search of the tokens has found.
	Locks, SelectsSequence, HasCallbacks bool

	last atomic.Pointer[keptPlan]
}

// NewStatement returns a statement that has no plan yet.
func NewStatement(piece parse.Piece) *Statement {
	return &Statement{Piece: piece, Locks: piece.Locks(), SelectsSequence: piece.SelectsSequence(), HasCallbacks: piece.CallsFunction(callback.Function)}
}

// keptPlan is a plan with the circumstances in which it is valid.
type keptPlan struct {
	*Prepared
	basis planBasis
}

type planBasis struct {
	reader    *reader
	catalog   uint64
	clears    int64
	namespace string
	watches   bool
}

// PlanOf is Prepare for a Statement. While the catalog remains the same, it returns the last plan without
// reading the text or resolving a name.
func (e *Engine) PlanOf(ctx context.Context, c *call.Call, s *Statement) (p *Prepared, cached bool, err error) {
	r, err := e.reader()
	if err != nil {
		return nil, false, err
	}
	cat := c.Catalog(e.Materializer)
	basis := planBasis{r, cat.Version(), e.Plans.clears.Load(), c.Namespace, authorize.Watches(c.Caller)}
	if last := s.last.Load(); last != nil && last.basis == basis && !cat.IsPrivate() && last.hasSameEnums(c, cat) {
		e.Plans.Counts.Hits.Add(1)
		return last.Prepared, true, nil
	}
	p, cached, err = e.Prepare(ctx, c, s.Piece)
	if err == nil && (cached || p.reusable) && !cat.IsPrivate() && c.Catalog(e.Materializer) == cat {
		s.last.Store(&keptPlan{p, basis})
	}
	return p, cached, err
}

// HasCallbacks reports whether the query, or a view that it reads, needs a call.Call.Calls.
func (p *Plan) HasCallbacks() bool { return p.calls }
