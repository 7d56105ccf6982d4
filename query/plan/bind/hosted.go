package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/plan"
)

// hostedRelation binds a relation of PostgreSQL's catalog.
func (b *binder) hostedRelation(of *hosted.Relation) (r relation) {
	for _, f := range of.Fields {
		r.columns = append(r.columns, column{name: f.Name, id: b.newColumn(f.Type)})
	}
	r.Node = plan.New(&plan.Hosted{Relation: of, Columns: r.ids()})
	b.Hosts, b.Plain = true, false
	return r
}

// hostedCall binds a call of hosted.Function. One with constant arguments is an input, so that an
// unknown name is an error even if the query has no rows.
func (b *block) hostedCall(c expr.Call) expr.Node {
	declaration, _ := c.Args[0].(expr.Literal)
	list, ok := c.Args[1].(expr.Array)
	if !ok || declaration.Value.Kind() != datum.Text {
		refuseCall("it calls %s", c.Name)
	}
	call := &plan.Lazy{Kind: plan.HostedCall, Target: declaration.Value.Str()}
	args := []expr.Node{declaration}
	for _, n := range list.Elems {
		args = append(args, b.hostedArgument(n))
	}
	call.Fields, b.Hosts, b.Plain = b.scalars(args[1:]), true, false
	text := datum.Type{Kind: datum.Text}
	if slices.ContainsFunc(call.Fields, func(s *plan.Scalar) bool { return s.Type().Kind != datum.Text }) {
		refuse("it calls %s with other values than texts", c.Name)
	}
	if !slices.ContainsFunc(call.Fields, func(s *plan.Scalar) bool { return !b.isConstant(s) }) {
		return b.input(callOf(c.Name, args...), text, plan.Input{Hosted: call})
	}
	key := string(expr.Encode(callOf(c.Name, args...))) // GROUP BY and DISTINCT need equal expressions
	if known, ok := b.known[key]; ok {
		return plan.Ref(known)
	}
	n := b.lazy(call, text)
	b.known[key], _ = plan.ColumnOf(n)
	return n
}

// hostedArgument keeps a literal text out of the plan, which then serves the names of all objects. An
// array is passed as JSON.
func (b *block) hostedArgument(n expr.Node) expr.Node {
	cast, _ := n.(expr.Cast)
	if p, ok := cast.X.(expr.Param); ok && isText(cast.Type) && b.valueOf(p).Kind() == datum.Text {
		return b.slot(p)
	}
	if array, _ := cast.X.(expr.Call); array.Name == "to_json" {
		cast.X = callOf("to_jsonb", array.Args...)
		return b.bind(cast)
	}
	return b.bind(n)
}
