package policy

import (
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/query/read/readset"
)

// Present is the time for a reader that has no statement. It stands for that of the engine's clock.
const Present = 0

// timing tells how a Bound depends on the time. The zero value is that of one which does not.
type timing struct {
	at       int64 // the only time for which it holds
	unsteady bool  // a subquery has read the time
}

// ReadsTime reports whether b holds only for the time for which it was bound.
func (b *Bound) ReadsTime() bool { return b.at != 0 }

func (b *Bound) holdsAt(now int64) bool { return b.at == 0 || b.at == now }

func isClock(n expr.Node) bool {
	call, ok := n.(expr.Call)
	return ok && builtin.FunctionKindOf(call.Name) == funckind.Clock
}

// fixTime replaces the calls of the clock in an expression over t with their values. It also evaluates
// the constants that follow from them, such as now() - INTERVAL '1 day', which can then select a range.
func (b *binding) fixTime(t *catalog.Table, n expr.Node) expr.Node {
	if !contains(n, isClock) {
		return n
	}
	b.at, b.unsteady = b.now, b.unsteady || b.depth > 0
	fixed := expr.Rewrite(n, func(n expr.Node) expr.Node {
		if call, _ := n.(expr.Call); isClock(n) {
			v, _, _ := expr.Session{Now: b.now}.Call(call) // Check has accepted it
			return expr.Literal{Value: v}
		}
		return n
	})
	v, of, _ := constantOf(t, fixed) // it may be in a branch that is not taken
	switch k := of.Kind; {
	case k == datum.Date, k == datum.Timestamp, k == datum.TimestampTZ, k.IsInteger():
		return expr.Cast{X: expr.Literal{Value: v}, Type: of}
	case isClock(n):
		return fixed
	}
	return expr.MapChildren(n, func(n expr.Node) expr.Node { return b.fixTime(t, n) })
}

// fixTimes is fixTime for the operands of a subquery.
func (b *binding) fixTimes(t *catalog.Table, all []expr.Node) []expr.Node {
	fixed := make([]expr.Node, len(all))
	for i, n := range all {
		fixed[i], b.unsteady = b.fixTime(t, n), b.unsteady || contains(n, isClock)
	}
	return fixed
}

// Lookahead is the exec.Guard of a live query for a Bound that reads the time. It leads the query to the
// rows that are about to become visible too, and records when the first row enters or leaves.
type Lookahead struct {
	// The rows that were evaluated keep their visibility before Until. If Unsteady is set, that is unknown.
	Until    int64
	Unsteady bool

	now      *Bound
	ever     *Bound // shows each row that is visible at some time
	timeline *exec.Timeline
}

// Lookahead returns a guard that looks for changes up to a time. b must be the caller's own copy; see Trace.
func (b *Bound) Lookahead(horizon int64) (_ *Lookahead, err error) {
	t := b.table
	ever := &Bound{table: t, Using: timeless(t, b.moving), paths: &boundPaths{catalog: b.paths.catalog, user: b.paths.user}}
	if ever.using, err = expr.CompileWhere(ever.Using, t.Fields()); err != nil {
		return nil, err
	}
	// The hidden rows of a stream do not reach the guard.
	unsteady := b.unsteady || t.Kind == catalog.Stream
	return &Lookahead{Until: horizon, Unsteady: unsteady, now: b, ever: ever, timeline: exec.NewTimeline(b.moving, t.Fields())}, nil
}

// timeless returns a condition that cannot fail, and that is true wherever n is true at some time. It has no
// lookups, whose keys would have to be traced.
func timeless(t *catalog.Table, n expr.Node) expr.Node {
	if b, ok := n.(expr.Binary); ok && (b.Op == "AND" || b.Op == "OR") {
		return join(b.Op, b.Op == "AND", []expr.Node{timeless(t, b.L), timeless(t, b.R)})
	}
	if contains(n, isClock) || hasLookup(n) || alwaysFails(t, n) {
		return truth(true)
	}
	return attempted(t, n)
}

// Evaluate implements exec.Guard.
func (l *Lookahead) Evaluate(row datum.Row) (bool, error) {
	if possible, err := l.ever.Evaluate(row); !possible {
		return false, err
	}
	if !l.Unsteady {
		var known bool
		l.Until, known = l.timeline.NextChange(row, l.now.at, l.Until)
		l.Unsteady = !known
	}
	return l.now.Evaluate(row)
}

// Filter implements exec.Guard.
func (l *Lookahead) Filter() expr.Filter { return l.ever.Filter() }

// Paths implements exec.Guard.
func (l *Lookahead) Paths(t *catalog.Table, user string) []*access.Path { return l.ever.Paths(t, user) }

// Restrict is like Bound.Restrict, but ignores only the rows that are hidden at all times.
func (l *Lookahead) Restrict(r *readset.Read) {
	addColumns(r, l.now.moving)
	l.ever.Restrict(r)
}
