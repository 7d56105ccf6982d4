package exec

import (
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/plan"
)

// clockUses tells how the expressions of a query depend on the current time. It is safe for concurrent use.
type clockUses struct {
	fields    []datum.Field
	inputs    []plan.Input // that depend on it, in the order of their evaluation
	timed     plan.Set     // their columns
	monotonic plan.Set     // those that never return to an earlier value
	scalars   sync.Map     // of *clockUse, by *plan.Scalar
}

// clockUse tells how an expression depends on the current time.
type clockUse struct {
	// While these keep their values, so does the expression. Each is monotonic, so equal values at two times
	// prove that it has not changed between them.
	parts     []*plan.Scalar
	monotonic bool
	opaque    bool // the expression can change at any time
}

// findClock returns nil if q does not read the time.
func findClock(q *plan.Query) *clockUses {
	u := &clockUses{fields: q.Fields}
	for _, in := range q.Inputs {
		isClock := in.Call != nil && builtin.FunctionKindOf(in.Call.Name) == funckind.Clock
		if !isClock && (in.Value == nil || !u.reads(in.Value.Node)) {
			continue
		}
		if isClock || u.isMonotonic(in.Value.Node) {
			u.monotonic = u.monotonic.With(in.Column)
		}
		u.inputs, u.timed = append(u.inputs, in), u.timed.With(in.Column)
	}
	if u.inputs == nil {
		return nil
	}
	return u
}

func (u *clockUses) reads(n expr.Node) (found bool) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		c, ok := plan.ColumnOf(n)
		found = found || ok && u.timed.Has(c)
		return n
	})
	return found
}

// of returns nil if s does not read the time, other than within subqueries.
func (u *clockUses) of(s *plan.Scalar) *clockUse {
	if !slices.ContainsFunc(s.Columns(), func(c int) bool { return u.timed.Has(plan.Column(c)) }) {
		return nil
	}
	if known, ok := u.scalars.Load(s); ok {
		return known.(*clockUse)
	}
	use := &clockUse{monotonic: u.isMonotonic(s.Node)}
	u.split(s.Node, use)
	u.scalars.Store(s, use)
	return use
}

// split adds the largest monotonic expressions in n to use.
func (u *clockUses) split(n expr.Node, use *clockUse) {
	between, isBetween := n.(expr.Between)
	_, isColumn := plan.ColumnOf(n)
	switch {
	case !u.reads(n):
	case u.isMonotonic(n):
		p, err := expr.CompileInQuery(nil, n, u.fields, false)
		if use.opaque = use.opaque || err != nil; err == nil {
			use.parts = append(use.parts, &plan.Scalar{Program: p, Node: n})
		}
	case isColumn:
		use.opaque = true
	case isBetween:
		u.split(expr.Binary{Op: ">=", L: between.X, R: between.Low}, use)
		u.split(expr.Binary{Op: "<=", L: between.X, R: between.High}, use)
	default:
		expr.MapChildren(n, func(child expr.Node) expr.Node {
			u.split(child, use)
			return child
		})
	}
}

// monotonicFunctions are monotonic in each argument that is a time, a duration or a number.
var monotonicFunctions = strings.Fields(`add_interval age ceil ceiling coalesce date_bin date_diff date_trunc epoch epoch_ms epoch_us
	float_round floor from_local greatest least round time_bucket time_diff timezone to_local to_timestamp trunc`)

// isMonotonic reports whether n, which reads the time, only rises or only falls with it. Local times and sums
// with months go back on rare occasions, whose effect the horizon of an execution limits.
func (u *clockUses) isMonotonic(n expr.Node) bool {
	if c, ok := plan.ColumnOf(n); ok {
		return u.monotonic.Has(c)
	}
	if c, _ := n.(expr.Call); c.Name == "coalesce" && len(c.Args) == 2 {
		if cast, _ := c.Args[0].(expr.Cast); cast.Try && u.reads(c.Args[1]) { // how the binder clamps a bound
			return u.isMonotonic(cast)
		}
	}
	var timed []expr.Node
	expr.MapChildren(n, func(child expr.Node) expr.Node {
		if child != nil && u.reads(child) {
			timed = append(timed, child)
		}
		return child
	})
	if len(timed) != 1 || !u.isMonotonic(timed[0]) {
		return false
	}
	switch n := n.(type) {
	case expr.Cast:
		return keepsOrder(n.Type.Kind)
	case expr.Unary:
		return n.Op == "-" || n.Op == "NOT"
	case expr.Binary:
		return slices.Contains([]string{"<", "<=", ">", ">=", "+", "-", "*"}, n.Op) || (n.Op == "/" || n.Op == "//") && !u.reads(n.R)
	case expr.Call:
		name := strings.TrimSuffix(strings.TrimPrefix(n.Name, "pg_"), "_in_zone")
		return slices.Contains(monotonicFunctions, name) || name == "numeric_div" && u.reads(n.Args[0]) ||
			(name == "extract" || name == "date_part") && slices.ContainsFunc(n.Args, isEpoch)
	}
	return false
}

func keepsOrder(k datum.Kind) bool {
	return k.IsInteger() || isFloat(k) || slices.Contains([]datum.Kind{datum.Decimal, datum.Date, datum.Timestamp, datum.TimestampTZ, datum.Interval}, k)
}

// isEpoch reports whether n names the field of the seconds since 1970, or of those in a duration.
func isEpoch(n expr.Node) bool {
	field, _ := n.(expr.Literal)
	return field.Value.Kind() == datum.Text && strings.EqualFold(field.Value.Str(), "epoch")
}
