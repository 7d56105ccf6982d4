package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan"
)

// indexBounds returns the bounds that a condition sets to the columns of Indexed.
func (b *binder) indexBounds(c *plan.Condition) (all []*plan.Bound) {
	for _, x := range b.Indexed {
		switch {
		case !x.Reads.Overlaps(c.Reads):
		case x.Conjunct:
			if premise, ok := b.implies(c, x.Scalar); ok {
				isTrue := &operand.Limit{Values: []datum.Value{datum.BoolOf(true)}}
				all = append(all, &plan.Bound{Column: x.Column, Relation: plan.Constant, Limit: isTrue, If: premise})
			}
		default:
			all = append(all, b.boundsOn(x, c.Node)...)
		}
	}
	return all
}

// boundsOn returns the bounds that a condition would set to x if that were a column.
func (b *binder) boundsOn(x *plan.Indexed, condition expr.Node) []*plan.Bound {
	found := false
	var replace func(expr.Node) expr.Node
	replace = func(n expr.Node) expr.Node {
		if b.computes(n, x) {
			found = true
			return plan.Ref(x.Column)
		}
		if _, isCast := n.(expr.Cast); isCast {
			return expr.MapChildren(n, replace)
		}
		return n
	}
	condition = expr.MapChildren(replace(condition), replace)
	if !found {
		return nil
	}
	s, err := b.compile(condition, true)
	if err != nil {
		return nil
	}
	all, _ := b.bounds(s)
	return slices.DeleteFunc(all, func(o *plan.Bound) bool { return o.Column != x.Column || o.Reads.Has(x.Column) })
}

// indexedAs returns the indexed expression that has the value of s, or nil.
func (b *binder) indexedAs(s *plan.Scalar) *plan.Indexed {
	for _, x := range b.Indexed {
		if !x.Conjunct && x.Reads.Overlaps(s.Reads) && b.computes(s.Node, x) {
			return x
		}
	}
	return nil
}

func (b *binder) computes(n expr.Node, x *plan.Indexed) bool {
	if !b.matches(n, x.Node) {
		return false
	}
	s, err := b.compile(n, false)
	return err == nil && s.Type().Plain().Equal(x.Type().Plain())
}

// matches reports whether n equals an expression of an index for the current parameters. Those that
// decide this count as inlined.
func (b *binder) matches(n, indexed expr.Node) bool {
	shape, constants := b.withoutConstants(n)
	if _, isConstant := shape.(expr.Literal); isConstant {
		return false
	}
	wantShape, want := b.withoutConstants(indexed)
	return isSame(shape, wantShape) && slices.EqualFunc(constants, want, b.haveSameValue)
}

// withoutConstants replaces the literals and inputs of n, together with their casts, with NULL.
func (b *binder) withoutConstants(n expr.Node) (shape expr.Node, constants []expr.Node) {
	shape = expr.Replace(expr.Rewrite(n, b.withAnyKey), func(n expr.Node) expr.Node {
		operand := n
		cast, isCast := n.(expr.Cast)
		if isCast {
			operand = cast.X
		}
		_, isLiteral := operand.(expr.Literal)
		switch c, isColumn := plan.ColumnOf(operand); {
		case isLiteral, isColumn && b.inputs.Has(c):
			constants = append(constants, n)
			return expr.Literal{}
		case isColumn && isCast && b.Fields[c].Type.Equal(cast.Type):
			return operand
		}
		return nil
	})
	return shape, constants
}

// withAnyKey gives -> and ->> the form that PostgreSQL's dialect uses if the key is a parameter.
func (b *binder) withAnyKey(n expr.Node) expr.Node {
	call, _ := n.(expr.Call)
	if call.Name != "jsonb_get" && call.Name != "jsonb_get_text" {
		return n
	}
	key, _ := call.Args[1].(expr.Literal)
	document, err := b.compile(call.Args[0], false)
	switch {
	case err != nil || document.Type().Kind != datum.JSONB || key.Value.Kind() != datum.Text || strings.IndexAny(key.Value.Str(), "$/") == 0:
		return n
	case call.Name == "jsonb_get":
		return expr.Cast{X: expr.Call{Name: "pg_json_get", Args: call.Args}, Type: datum.Type{Kind: datum.JSONB}}
	}
	return expr.Call{Name: "pg_json_get_text", Args: call.Args}
}

func (b *binder) haveSameValue(x, y expr.Node) bool {
	if isSame(x, y) {
		return true
	}
	inputs := &inputRow{binder: b}
	equal := inputs.eval(x) == inputs.eval(y)
	return equal && !inputs.unknown
}

// inputRow has the values of the inputs for the current parameters, and inlines those that are read.
type inputRow struct {
	*binder
	unknown bool
}

func (r *inputRow) eval(n expr.Node) (v datum.Value) {
	s, err := r.compile(n, false)
	if err == nil {
		v, err = s.Eval(meter.DefaultBudget().Over(r))
	}
	r.unknown = r.unknown || err != nil
	return v
}

// Column implements expr.Row.
func (r *inputRow) Column(i int) datum.Value {
	switch in := r.Inputs[slices.IndexFunc(r.Inputs, func(in plan.Input) bool { return in.Column == plan.Column(i) })]; {
	case in.Value != nil:
		return r.eval(in.Value.Node)
	case in.Param > 0:
		r.Inlined = append(r.Inlined, in.Param-1)
		return r.Params[in.Param-1]
	}
	r.unknown = true
	return datum.Value{}
}

// implies reports whether all rows that satisfy c satisfy a conjunct of a partial index. That may
// depend on a premise, so that one plan serves all values of the parameters.
func (b *binder) implies(c *plan.Condition, conjunct *plan.Scalar) (_ *plan.Premise, ok bool) {
	if isSame(c.Node, conjunct.Node) {
		return nil, true
	}
	for _, bound := range c.Bounds {
		if bound.Relation == plan.IsNull || !slices.Equal(conjunct.Columns(), []int{int(bound.Column)}) {
			continue
		}
		if isSame(conjunct.Node, expr.Unary{Op: "IS NOT NULL", X: plan.Ref(bound.Column)}) {
			return nil, true
		}
		if test := b.testOf(bound, conjunct); test != nil {
			premise := &plan.Premise{Of: bound, Test: test}
			b.Premises = append(b.Premises, premise)
			return premise, true
		}
	}
	given, wanted := plan.Canonical(c.Node), plan.Canonical(conjunct.Node)
	return nil, slices.ContainsFunc(disjuncts([]expr.Node{wanted}, wanted), func(n expr.Node) bool { return b.matches(given, n) })
}

// testOf returns what the values of a bound must satisfy so that it implies a conjunct, or nil.
func (b *binder) testOf(bound *plan.Bound, conjunct *plan.Scalar) *plan.Scalar {
	if !b.hasConstantValues(bound) || !equalsOnlyItself(b.Fields[bound.Column].Type.Kind) {
		return nil
	}
	if listsValues(bound) {
		return conjunct
	}
	limit, _ := conjunct.Node.(expr.Binary)
	if relations[limit.Op] != bound.Relation || !isSame(limit.L, plan.Ref(bound.Column)) || conjunct.Limit() == nil {
		return nil
	}
	if bound.Strict {
		limit.Op = limit.Op[:1] + "="
	}
	return b.predicate(limit)
}

func (b *binder) hasConstantValues(bound *plan.Bound) bool {
	return !slices.ContainsFunc(bound.Values, func(s *plan.Scalar) bool { return !b.isConstant(s) })
}

func listsValues(bound *plan.Bound) bool {
	return bound.Relation == plan.Equal || bound.Relation == plan.Constant && len(bound.Limit.Values) > 0
}

// equalsOnlyItself reports whether no expression can tell equal values of a kind apart.
func equalsOnlyItself(k datum.Kind) bool {
	return row.CanBeKey(k) && k != datum.Real && k != datum.Double
}

// indexedForm returns the second branch of CASE WHEN TRUE THEN a ELSE b END if package digits has written the
// same value in both: with long numbers for DuckDB, and as an index has it. Otherwise it returns nil.
func indexedForm(c expr.Case) expr.Node {
	if len(c.Whens) != 1 || c.Operand != nil || c.Else == nil {
		return nil
	}
	always, _ := c.Whens[0].Cond.(expr.Literal)
	if always.Value.Kind() != datum.Bool || !callsPrefix(c.Whens[0].Then, "pg_long_") || !callsPrefix(c.Else, builtin.UnroundedPrefix) {
		return nil
	}
	if long, _ := c.Else.(expr.Call); long.Name == "pg_long_of" && len(long.Args) > 0 {
		return long.Args[0]
	}
	return c.Else
}

func callsPrefix(n expr.Node, prefix string) (found bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		call, _ := n.(expr.Call)
		found = found || strings.HasPrefix(call.Name, prefix)
		return n
	})
	return found
}
