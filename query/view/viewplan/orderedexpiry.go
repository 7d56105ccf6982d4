package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// isSequence reports whether r stores all rows of its partitions in an order.
func (r *relation) isSequence() bool {
	return len(r.Order) > 0 && (r.Op == flowplan.Window || r.Op == flowplan.AsOf || r.Op == flowplan.Top && r.Limit == 0)
}

// expireSequence frees the old rows of window functions that are ordered by the event time.
func (e expirer) expireSequence(r *relation, in frontier) frontier {
	by, ok := e.closest(r.inputs[0], in, []string{r.Order[0].Column})
	only := func(functions ...string) bool {
		return !slices.ContainsFunc(r.Calls, func(c flowplan.Call) bool { return !slices.Contains(functions, c.Func) })
	}
	switch {
	case !ok:
	case r.Reverse == r.Order[0].Desc, r.Reverse && only(flowplan.FirstPeer): // a row affects no earlier ones
		r.Expires = []flowplan.Bound{by}
		return e.frontierAt(r.inputs[0], by)
	case r.Reverse && only(flowplan.Lag, flowplan.Preceding, flowplan.FirstPeer): // it affects a few, which can be of any age
		r.Expires = []flowplan.Bound{by}
	}
	return nil
}

// expireAsOf frees the old rows of a join with the latest earlier event.
func (e expirer) expireAsOf(r *relation, inputs []frontier) frontier {
	left, first := e.closest(r.inputs[0], inputs[0], []string{r.Order[0].Column})
	right, second := e.closest(r.inputs[1], inputs[1], []string{r.RightOrder[0].Column})
	if !first || !second || r.Order[0].Desc {
		return nil
	}
	left.Offset = max(left.Offset, right.Offset)
	right.Offset = left.Offset
	r.Expires = []flowplan.Bound{left, right}
	return e.frontierAt(r.inputs[0], left)
}

// expireSessions frees the groups of a key that never decreases with the event time.
func (e expirer) expireSessions(r *relation, f frontier) {
	in := r.inputs[0]
	for _, key := range r.Keys {
		over, running := e.risesOver(in, key)
		t := e.symbols.typeOf(ref(key))
		if over == nil || !subset(over.Keys, r.Keys) || !in.provides(ref(over.Order[0].Column)) || !isInstant(t) && !t.Kind.IsInteger() {
			continue
		}
		if by, ok := e.closest(in, f, []string{over.Order[0].Column}); ok {
			r.Session, r.Expires = key, []flowplan.Bound{by}
			e.endAtGap(r, over, running)
			return
		}
	}
}

// risesOver returns the Window in whose ascending order a column never decreases, or nil, and its call.
func (e expirer) risesOver(r *relation, column string) (*relation, flowplan.Call) {
	by := r.definitionOf(ref(column))
	if cast, ok := by.value.(expr.Cast); ok && !cast.Try && cast.Type.Kind.IsInteger() {
		if c, ok := cast.X.(expr.Column); ok && e.symbols.typeOf(c).Kind.IsInteger() {
			return e.risesOver(by, c.Name)
		}
	}
	i := slices.IndexFunc(by.Calls, func(c flowplan.Call) bool { return c.Name == column })
	if i < 0 || len(by.Order) == 0 {
		return nil, flowplan.Call{}
	}
	switch c := by.Calls[i]; {
	case c.Func == flowplan.FirstPeer:
		return e.risesOver(by, c.Arg)
	case c.Moving || c.Ahead != "" || by.Reverse || by.Order[0].Desc:
	case c.Func == "count", c.Func == flowplan.Max && c.Other == c.Arg, c.Func == "sum" && e.isNatural(by, ref(c.Arg)):
		return by, c
	}
	return nil, flowplan.Call{}
}

// isNatural reports whether n is known never to be negative, like the flag that starts a session.
func (e expirer) isNatural(r *relation, n expr.Node) bool {
	if n == nil || e.symbols.typeOf(n).Kind == datum.Bool {
		return true
	}
	switch n := n.(type) {
	case expr.Literal:
		return n.Value.IsNull() || (n.Value.Kind() == datum.Integer || n.Value.Kind() == datum.BigInt) && n.Value.Int() >= 0
	case expr.Cast:
		return e.isNatural(r, n.X)
	case expr.Case:
		return e.isNatural(r, n.Else) && !slices.ContainsFunc(n.Whens, func(w expr.When) bool { return !e.isNatural(r, w.Then) })
	case expr.Column:
		by := r.definitionOf(n)
		return by.value != nil && e.isNatural(by, by.value)
	}
	return false
}
