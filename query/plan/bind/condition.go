package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan"
)

// mirrored maps a comparison to the one with its operands exchanged.
var mirrored = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<=", "=": "=", "<>": "<>"}

// maxBranches is the number of operands of an OR up to which each may have its own access path.
const maxBranches = 32

// longList is the length beyond which the values of IN are inlined, so that they are compiled to a set.
const longList = 24

// conditions splits a bound condition, which may be nil, and derives the bounds of each part.
func (b *binder) conditions(n expr.Node) (all []*plan.Condition) {
	for _, part := range expr.Conjuncts(n) {
		if x, _ := part.(expr.Case); len(x.Whens) == 1 && x.Operand == nil && x.Else == nil && !b.Standing && b.Live == nil {
			all = append(all, b.guarded(x.Whens[0])...)
			continue
		}
		c := &plan.Condition{Scalar: b.predicate(part)}
		if b.Live == nil && !b.HasEffects(c.Scalar) {
			c.Bounds, c.Branches = b.bounds(c.Scalar)
			b.addSemiJoin(c)
			b.addAntiJoin(c)
			c.Bounds, c.Membership = append(slices.Clip(c.Bounds), b.indexBounds(c)...), b.membership(c.Scalar)
		}
		all = append(all, c)
	}
	return all
}

// guarded splits the condition CASE WHEN guard THEN test END, so that its parts can select indexes. A part
// with a callback has no bounds, and waits for the columns of the earlier parts. Any other may run early,
// because DuckDB takes over if it fails.
func (b *binder) guarded(w expr.When) (all []*plan.Condition) {
	var reads plan.Set
	isCallback := func(c int) bool {
		l := b.Lazy[plan.Column(c)]
		return l != nil && (l.Kind == plan.Callback || l.Effects)
	}
	for _, c := range slices.Concat(b.conditions(w.Cond), b.conditions(w.Then)) {
		reads = reads.Union(c.Reads)
		if slices.ContainsFunc(c.Columns(), isCallback) {
			c = &plan.Condition{Scalar: &plan.Scalar{Program: c.Program, Node: c.Node, Reads: reads}}
		}
		all = append(all, c)
	}
	return all
}

// escapedPrefix returns the text with which all matches of a LIKE with ESCAPE start, if it is constant.
func (b *binder) escapedPrefix(like expr.Binary) string {
	call, _ := like.R.(expr.Call)
	if like.Op != "LIKE" || call.Name != "like_escape" || len(call.Args) != 2 {
		return ""
	}
	pattern, _ := b.constant(call.Args[0], false)
	escape, _ := b.constant(call.Args[1], false)
	return LikePrefix(pattern, escape)
}

// LikePrefix returns the text with which all matches of a pattern of LIKE start.
func LikePrefix(pattern, escape datum.Value) string {
	if pattern.Kind() != datum.Text || escape.Kind() != datum.Text || len(escape.Str()) != 1 {
		return ""
	}
	var prefix []byte
	for rest := pattern.Str(); rest != ""; rest = rest[1:] {
		var escaped bool
		rest, escaped = strings.CutPrefix(rest, escape.Str())
		if rest == "" {
			return "" // the pattern is invalid
		} else if !escaped && (rest[0] == '%' || rest[0] == '_') {
			break
		}
		prefix = append(prefix, rest[0])
	}
	return string(prefix)
}

func (b *binder) bounds(s *plan.Scalar) (all []*plan.Bound, branches [][]*plan.Bound) {
	if call, ok := b.assertedCall(s.Node); ok {
		return b.boundsOfAll(call), nil
	}
	switch n := s.Node.(type) {
	case expr.Column:
		all = b.comparison(n, "=", expr.Literal{Value: datum.BoolOf(true)})
	case expr.Unary:
		all = b.test(n)
	case expr.In:
		if !n.Not && (len(n.List) <= longList || s.Limit() == nil) {
			all = b.comparison(n.X, "=", n.List...)
		}
	case expr.Between:
		if all = append(b.comparison(n.X, ">=", n.Low), b.comparison(n.X, "<=", n.High)...); n.Not || len(all) < 2 {
			all = nil
		}
	case expr.Binary:
		all, branches = b.binaryBounds(n)
	case expr.Call:
		if n.Name == textsearch.MatchFunction && len(n.Args) == 2 {
			all = b.comparison(n.Args[0], "@@", n.Args[1])
		} else if n.Name == "regexp_matches" && len(n.Args) == 2 && !b.Standing {
			all = b.nameBounds(n)
		} else {
			all = b.networkBounds(n)
		}
	case expr.Case:
		all = b.boundsOfAll(b.chosen(n))
	}
	if l := s.Limit(); len(all) == 0 && l != nil {
		all = []*plan.Bound{{Column: plan.Column(l.Column), Relation: plan.Constant, Limit: l}}
	}
	if !b.Standing && (len(all) == 0 || b.listsReals(all[0])) {
		all = append(all, b.convertedBounds(s.Node)...)
	}
	return all, branches
}

// assertedCall returns the call in f(x) = true or f(x) IS TRUE, which query builders write for f(x).
func (b *binder) assertedCall(n expr.Node) (call expr.Call, ok bool) {
	var truth expr.Node = expr.Literal{Value: datum.BoolOf(true)}
	if test, _ := n.(expr.Unary); test.Op == "IS TRUE" {
		call, ok = test.X.(expr.Call)
	} else if equal, _ := n.(expr.Binary); equal.Op == "=" {
		call, ok = equal.L.(expr.Call)
		truth = equal.R
	}
	if !ok || call.Name != textsearch.MatchFunction && call.Name != networkTest {
		return call, false
	}
	s, err := b.compile(truth, false)
	return call, err == nil && b.isConstant(s) && b.haveSameValue(truth, expr.Literal{Value: datum.BoolOf(true)})
}

// boundsOfAll returns the bounds of a conjunction, which may be nil.
func (b *binder) boundsOfAll(n expr.Node) (all []*plan.Bound) {
	for _, c := range b.conditions(n) {
		all = append(all, c.Bounds...)
	}
	return all
}

func (b *binder) binaryBounds(n expr.Binary) (all []*plan.Bound, branches [][]*plan.Bound) {
	if n.Op == "OR" {
		return b.disjunction(n)
	}
	if prefix := b.escapedPrefix(n); prefix != "" {
		return b.bounds(b.predicate(expr.Call{Name: "starts_with", Args: []expr.Node{n.L, expr.Literal{Value: datum.TextOf(prefix)}}}))
	}
	return append(b.comparison(n.L, n.Op, n.R), b.comparison(n.R, mirrored[n.Op], n.L)...), nil
}

func (b *binder) test(n expr.Unary) []*plan.Bound {
	switch c, ok := plan.ColumnOf(n.X); {
	case ok && n.Op == "IS NULL":
		return []*plan.Bound{{Column: c, Relation: plan.IsNull}}
	case n.Op == "NOT" || n.Op == "IS FALSE" || n.Op == "IS TRUE":
		return b.comparison(n.X, "=", expr.Literal{Value: datum.BoolOf(n.Op == "IS TRUE")})
	}
	return nil
}

// comparison returns the bound, if there is one, that a comparison with any of some values sets to x.
func (b *binder) comparison(x expr.Node, op string, values ...expr.Node) []*plan.Bound {
	c, ok := plan.ColumnOf(x)
	if !ok || b.inputs.Has(c) || b.Lazy[c] != nil {
		return nil
	}
	bound := b.boundOf(b.Fields[c].Type, op, values)
	if bound == nil || bound.Reads.Has(c) {
		return nil
	}
	bound.Column = c
	return []*plan.Bound{bound}
}

var relations = map[string]plan.Relation{
	"=": plan.Equal, "= ANY": plan.Equal, "<": plan.AtMost, "<=": plan.AtMost, ">": plan.AtLeast, ">=": plan.AtLeast,
	"@@": plan.Matches,
}

func (b *binder) boundOf(t datum.Type, op string, values []expr.Node) *plan.Bound {
	relation, ok := relations[op]
	if !ok || relation != plan.Equal && (t.Enum != nil || t.Kind.HasSortKey()) {
		return nil
	}
	bound := &plan.Bound{Relation: relation, Strict: op == "<" || op == ">"}
	for _, n := range values {
		s, err := b.compile(n, false)
		if err != nil {
			return nil
		}
		s = b.selected(s)
		of := s.Type()
		if t.Kind == datum.Date && isTimestamp(of) || isTimestamp(t) && of.Kind == datum.Date { // the cast may round down
			s, of, bound.Strict = b.scalar(expr.Cast{X: s.Node, Type: datum.Type{Kind: t.Kind}}), t, false
		}
		if op == "= ANY" && of.Elem != nil {
			of = *of.Elem
		}
		if !comparesDirectly(t, of) && of.Kind != datum.Null {
			return nil
		}
		bound.Values, bound.Reads = append(bound.Values, s), bound.Reads.Union(s.Reads)
	}
	return bound
}

// comparesDirectly reports whether values of two types compare as their encoded keys do.
func comparesDirectly(x, y datum.Type) bool {
	if !x.Valid() || !y.Valid() {
		return false
	}
	return x.Kind.IsInteger() && y.Kind.IsInteger() || isTimestamp(x) && isTimestamp(y) ||
		x.Kind == y.Kind && x.Scale == y.Scale && x.Enum.Is(y.Enum) && row.CanBeIndexed(x.Kind)
}

func isTimestamp(t datum.Type) bool { return t.Kind == datum.Timestamp || t.Kind == datum.TimestampTZ }

// disjunction returns the bounds that hold in all operands of an OR, and those of each operand.
func (b *binder) disjunction(n expr.Node) (common []*plan.Bound, branches [][]*plan.Bound) {
	for _, operand := range disjuncts(nil, n) {
		if slices.ContainsFunc(expr.Conjuncts(operand), b.neverHolds) {
			continue
		}
		branch := b.boundsOfAll(operand)
		if len(branch) == 0 {
			return nil, nil
		}
		if branches == nil {
			common = branch
		} else {
			common = hulls(common, branch)
		}
		branches = append(branches, branch)
	}
	if len(branches) == 1 || len(branches) > maxBranches {
		return common, nil
	}
	return common, branches
}

func disjuncts(to []expr.Node, n expr.Node) []expr.Node {
	if b, ok := n.(expr.Binary); ok && b.Op == "OR" {
		return disjuncts(disjuncts(to, b.L), b.R)
	}
	return append(to, n)
}

// hulls returns bounds that hold if all of xs or all of ys do. For a < 1 OR a = 1, that is a <= 1.
func hulls(xs, ys []*plan.Bound) (all []*plan.Bound) {
	for _, x := range xs {
		i := slices.IndexFunc(ys, func(y *plan.Bound) bool {
			return x.Column == y.Column && max(x.Relation, y.Relation) <= plan.AtLeast &&
				(x.Relation == y.Relation || min(x.Relation, y.Relation) == plan.Equal)
		})
		if i >= 0 {
			y := ys[i]
			all = append(all, &plan.Bound{
				Column: x.Column, Relation: max(x.Relation, y.Relation), Values: slices.Concat(x.Values, y.Values), Reads: x.Reads.Union(y.Reads),
			})
		}
	}
	return all
}

// addSemiJoin lets the executor start on either side of IN or EXISTS.
func (b *binder) addSemiJoin(c *plan.Condition) {
	if id, ok := plan.ColumnOf(c.Node); ok && b.Lazy[id] != nil && b.Lazy[id].Kind == plan.Exists {
		c.Bounds = b.boundsOfExists(b.Lazy[id].Rows)
	}
	in, _ := c.Node.(expr.Binary)
	id, ok := plan.ColumnOf(in.R)
	if l := b.Lazy[id]; ok && in.Op == "= ANY" && l != nil && l.Kind == plan.List && b.comparison(plan.Ref(l.Value), "=", in.L) != nil {
		matches := &plan.Join{On: b.conditions(expr.Binary{Op: "=", L: plan.Ref(l.Value), R: in.L})}
		c.Probe, c.List = b.scalar(b.exists(plan.New(matches, l.Rows))), id
	}
}

// addAntiJoin lets the executor look up the value of NOT IN. The condition holds if the subquery has
// neither that value nor NULL. For the value NULL, it holds if the subquery has no rows.
func (b *binder) addAntiJoin(c *plan.Condition) {
	in, _ := c.Node.(expr.Binary)
	op := "<> ALL"
	if negation, _ := c.Node.(expr.Unary); negation.Op == "NOT" {
		in, _ = negation.X.(expr.Binary)
		op = "= ANY"
	}
	l := b.LazyOf(in.R)
	if in.Op != op || l == nil || l.Kind != plan.List || b.comparison(plan.Ref(l.Value), "=", in.L) == nil {
		return
	}
	has := func(n expr.Node) expr.Node { return b.exists(plan.New(&plan.Join{On: b.conditions(n)}, l.Rows)) }
	hasRows := b.exists(plan.New(&plan.Sort{Order: []plan.Order{{Column: l.Value}}}, l.Rows)) // the order selects the same index
	c.List, _ = plan.ColumnOf(in.R)
	c.Probe = b.scalar(expr.Unary{Op: "NOT", X: expr.Case{
		Whens: []expr.When{{Cond: expr.Unary{Op: "IS NULL", X: in.L}, Then: hasRows}},
		Else:  expr.Binary{Op: "OR", L: has(expr.Unary{Op: "IS NULL", X: plan.Ref(l.Value)}), R: has(expr.Binary{Op: "=", L: plan.Ref(l.Value), R: in.L})},
	}})
}

// membership recognizes = ANY with a list that is constant during an execution.
func (b *binder) membership(s *plan.Scalar) *plan.Membership {
	in, _ := s.Node.(expr.Binary)
	if in.Op != "= ANY" {
		return nil
	}
	if l := s.Limit(); l != nil && len(l.Values) > 0 && equalsOnlyItself(b.Fields[l.Column].Type.Kind) {
		return &plan.Membership{Value: b.scalar(plan.Ref(plan.Column(l.Column))), Among: &plan.Bound{Relation: plan.Constant, Limit: l}}
	}
	value, err := b.compile(in.L, false)
	if err != nil || !equalsOnlyItself(value.Type().Kind) {
		return nil
	}
	l := b.LazyOf(in.R)
	uncorrelated := l != nil && l.Kind == plan.List && len(l.Reads.Columns()) == 0
	if among := b.boundOf(value.Type(), in.Op, []expr.Node{in.R}); among != nil && (uncorrelated || b.hasConstantValues(among)) {
		return &plan.Membership{Value: value, Among: among}
	}
	return nil
}

// boundsOfExists returns the bound outer IN (SELECT inner ...) for each condition inner = outer of a
// subquery. That query has the conditions that read no outer columns.
func (b *binder) boundsOfExists(rows *plan.Node) (all []*plan.Bound) {
	switch op := rows.Op.(type) {
	case *plan.Project, *plan.Limit, *plan.Sort:
		return b.boundsOfExists(rows.Inputs[0])
	case *plan.Join:
		own := slices.DeleteFunc(slices.Clone(op.On), func(c *plan.Condition) bool { return c.Reads.Overlaps(rows.Free) })
		if op.Kind != plan.Inner || len(own) == 0 {
			return nil
		}
		for _, c := range op.On {
			for _, bound := range c.Bounds {
				if !rows.Free.Has(bound.Column) || bound.Relation != plan.Equal || len(bound.Values) != 1 {
					continue
				}
				if inner, ok := plan.ColumnOf(bound.Values[0].Node); ok && rows.Produces.Has(inner) {
					all = append(all, b.comparison(plan.Ref(bound.Column), "= ANY", b.list(plan.New(&plan.Join{On: own}, rows.Inputs...), inner))...)
				}
			}
		}
	}
	return all
}
