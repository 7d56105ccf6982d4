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

	last LastPlan
}

// LastPlan holds the last plan of a statement. The zero value has none. It is safe for concurrent use.
type LastPlan struct{ kept atomic.Pointer[keptPlan] }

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
	user      string // only of a search
	watches   bool
}

// PlanOf is Prepare for a Statement. While the catalog remains the same, it returns the last plan without
// reading the text or resolving a name.
func (e *Engine) PlanOf(ctx context.Context, c *call.Call, s *Statement) (p *Prepared, cached bool, err error) {
	return e.recall(c, &s.last, "", func() (*Prepared, bool, error) { return e.Prepare(ctx, c, s.Piece) })
}

// PlanOfSearch is to PlanSearch what PlanOf is to Prepare. last must belong to sel.
func (e *Engine) PlanOfSearch(ctx context.Context, c *call.Call, sel parse.Select, last *LastPlan) (*Plan, error) {
	p, _, err := e.recall(c, last, c.Caller.Name, func() (*Prepared, bool, error) { return e.prepareSearch(ctx, c, sel) })
	if err != nil {
		return nil, err
	}
	return p.Query, nil
}

// recall returns the last plan if it is still valid, and otherwise replaces it with that of prepare.
func (e *Engine) recall(c *call.Call, last *LastPlan, user string, prepare func() (*Prepared, bool, error)) (p *Prepared, cached bool, err error) {
	r, err := e.reader()
	if err != nil {
		return nil, false, err
	}
	cat := c.Catalog(e.Materializer)
	basis := planBasis{r, cat.Version(), e.Plans.clears.Load(), c.Namespace, user, authorize.Watches(c.Caller)}
	if kept := last.kept.Load(); kept != nil && kept.basis == basis && !cat.IsPrivate() && kept.hasSameEnums(c, cat) {
		e.Plans.Counts.Hits.Add(1)
		return kept.Prepared, true, nil
	}
	p, cached, err = prepare()
	if err == nil && (cached || p.reusable) && !cat.IsPrivate() && c.Catalog(e.Materializer) == cat {
		last.kept.Store(&keptPlan{p, basis})
	}
	return p, cached, err
}

// HasCallbacks reports whether the query, or a view that it reads, needs a call.Call.Calls.
func (p *Plan) HasCallbacks() bool { return p.calls }
