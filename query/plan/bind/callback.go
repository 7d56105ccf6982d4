package bind

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/routine/callback"
)

// callback binds a call of callback.Function whose result has the type t.
func (b *block) callback(target string, args []expr.Node, t datum.Type) expr.Node {
	if b.Standing {
		refuse("it calls a function that cannot be inlined")
	}
	if !t.Valid() {
		refuse("it uses the type %s", t)
	}
	l := &plan.Lazy{Kind: plan.Callback, Target: target, Fields: b.scalars(b.bindAll(args))}
	if callback.HasEffects(target) {
		l.Effects = true
		b.effects++
	}
	if l.Effects && b.generates && len(b.Scans) > 0 { // a fallback would pass other values
		refuse("it calls a volatile function after a random one")
	}
	return b.lazy(l, t)
}

// subqueryWithEffects is like subquery, but also sets plan.Lazy.Effects.
func (b *block) subqueryWithEffects(t *parse.Term) expr.Node {
	before := b.effects
	n := b.subquery(t)
	if b.effects > before {
		b.LazyOf(n).Effects = true
	}
	return n
}
