package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

const seriesFunction = "generate_series"

// tableFunction binds a call in FROM.
func (b *block) tableFunction(f *parse.Relation, s *scope) relation {
	if lists := b.jsonbMembers(*f.Function); lists != nil {
		return b.jsonbTable(f, s, lists)
	}
	list, ok := unnested(*f.Function)
	if f.Function.Name == seriesFunction {
		list, ok = *f.Function, true
	}
	if !ok || len(f.Columns) == 0 && !b.Standing {
		refuseCall("it calls the table function %s", f.Function.Name)
	}
	r := b.unnest(s, list)
	r.columns[0].name = f.Function.Name
	return r
}

// unnested returns the argument of a call of unnest.
func unnested(n expr.Node) (list expr.Node, ok bool) {
	call, _ := n.(expr.Call)
	if call.Name != "unnest" || len(call.Args) != 1 {
		return nil, false
	}
	return call.Args[0], true
}

// unnestItems binds a query without FROM whose items all call unnest.
func (b *block) unnestItems(s *scope) (r relation, ok bool) {
	lists := make([]expr.Node, len(b.Items))
	for i, it := range b.Items {
		if lists[i], ok = unnested(it.Expr); !ok {
			break
		}
	}
	if !ok || b.Where != nil || len(b.GroupBy)+len(b.GroupingSets) > 0 || b.Having != nil || b.Qualify != nil {
		return r, false
	}
	r = b.unnest(s, lists...)
	for i, it := range b.Items {
		r.columns[i].name = it.Alias
	}
	b.Relational = new(*b.Relational)
	b.Items = []parse.SelectItem{{Star: true}}
	return r, true
}

func (b *block) unnest(s *scope, lists ...expr.Node) (r relation) {
	op := &plan.Unnest{Lists: b.scalars(b.within(s).bindAll(lists))}
	for _, list := range op.Lists {
		r.columns = append(r.columns, column{id: b.elementOf(list)})
	}
	op.Columns = r.ids()
	r.Node = plan.New(op)
	return b.typed(r)
}

func (b *binder) elementOf(list *plan.Scalar) plan.Column {
	if list.Type().Kind != datum.List {
		refuse("the argument of unnest is not a list")
	}
	return b.newColumn(*list.Type().Elem)
}

// element returns the column for unnest in a select list. addElements computes it after the aggregates.
func (b *block) element(list expr.Node) expr.Node {
	i := slices.IndexFunc(b.elements, func(it item) bool { return isSame(it.value, list) })
	if i < 0 {
		i, b.elements = len(b.elements), append(b.elements, item{value: list, id: b.elementOf(b.scalar(list))})
	}
	return plan.Ref(b.elements[i].id)
}

func (b *block) addElements() {
	if len(b.elements) == 0 {
		return
	}
	op := new(plan.Unnest)
	for _, it := range b.elements {
		op.Lists, op.Columns = append(op.Lists, b.scalar(b.substitute(it.value))), append(op.Columns, it.id)
	}
	b.rel.Node = plan.New(&plan.Join{}, b.rel.Node, plan.New(op))
}

// eachElement binds the test of each element of a list. Unless a stored query lists the elements, it needs a subquery.
func (b *block) eachElement(list *plan.Scalar, test expr.Node) expr.Node {
	element, outer, effects := b.elementOf(list), b.current, b.effects
	b.current = plan.Ref(element)
	test = b.bind(test)
	b.current = outer
	if b.effects > effects || b.HasEffects(list) {
		refuse("it calls a volatile function while it converts the elements of an array")
	}
	written := list.Node
	if cast, ok := written.(expr.Cast); ok && !cast.Try {
		written = cast.X
	}
	if array, ok := written.(expr.Array); ok && b.Stored {
		return expr.MapChildren(array, func(value expr.Node) expr.Node {
			return expr.Rewrite(test, func(n expr.Node) expr.Node {
				b.grow()
				if isSame(n, plan.Ref(element)) {
					return expr.Cast{X: value, Type: b.Fields[element].Type}
				}
				return n
			})
		})
	}
	rows := relation{Node: plan.New(&plan.Unnest{Lists: []*plan.Scalar{list}, Columns: []plan.Column{element}})}
	value := b.project(&rows, test)
	return expr.Case{Whens: []expr.When{{Cond: expr.Unary{Op: "IS NOT NULL", X: list.Node}, Then: b.list(rows.Node, value)}}}
}

// series binds generate_series as a list.
func (b *block) series(c expr.Call) expr.Node {
	args, element := b.scalars(b.bindAll(c.Args)), bigint
	if len(args) < 2 || len(args) > 3 || !b.Standing && slices.ContainsFunc(args, func(s *plan.Scalar) bool { return !s.Type().Kind.IsInteger() }) {
		refuse("it calls %s without two or three integers", c.Name)
	}
	switch t := b.commonType(args[0], args[1]); {
	case t.Kind == datum.Date:
		element = datum.Type{Kind: datum.Timestamp}
	case isTimestamp(t):
		element = t
	}
	return b.lazy(&plan.Lazy{Kind: plan.Series, Fields: args}, datum.Type{Kind: datum.List, Elem: &element})
}
