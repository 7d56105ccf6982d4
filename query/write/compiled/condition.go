package compiled

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// Condition has the programs of the conjuncts of a WHERE clause. nil keeps nothing. It is safe for
// concurrent use.
type Condition struct {
	where     expr.Node
	conjuncts []expr.Node
	programs  []Expression
}

// NewCondition returns the Condition for a clause, which may be nil.
func NewCondition(where expr.Node) *Condition {
	conjuncts := expr.Conjuncts(where)
	return &Condition{where, conjuncts, make([]Expression, len(conjuncts))}
}

// Filter is a WHERE clause that is compiled for one execution.
type Filter struct {
	expr.Filter
	Where  expr.Node        // with literals in place of its inputs
	Limits []*operand.Limit // of each conjunct; nil if it has none
	kept   []Program        // nil if the programs have no inputs
}

// FilterOf returns the Filter for a clause without inputs.
func FilterOf(where expr.Node, programs expr.Filter) Filter {
	return Filter{Filter: programs, Where: where, Limits: predicate.Limits(programs)}
}

// For is Expression.For for a condition. Literals may give a comparison a limit that its inputs do not give
// it, so ok is false for such a conjunct, unless the others fix all columns in key.
func (w *Condition) For(c *call.Call, fields func() []datum.Field, key []int, compile Compiler) (_ Filter, ok bool) {
	if w == nil {
		return Filter{}, false
	}
	n, loses := len(w.conjuncts), false
	f := Filter{Filter: make(expr.Filter, n), Limits: make([]*operand.Limit, n), kept: make([]Program, n)}
	for i, conjunct := range w.conjuncts {
		p, ok := w.programs[i].For(c, conjunct, fields, compile)
		if !ok {
			return Filter{}, false
		}
		f.Filter[i], f.kept[i], f.Limits[i] = p.Program, p, p.limit()
		loses = loses || f.Limits[i] == nil && p.HasInputs() && p.of.compares
	}
	isOpen := func(place int) bool {
		return !slices.ContainsFunc(f.Limits, func(l *operand.Limit) bool { return l != nil && l.Column == place && len(l.Values) > 0 })
	}
	if loses && slices.ContainsFunc(key, isOpen) {
		return Filter{}, false
	}
	f.Where, _ = joined(w.where, f.kept)
	return f, true
}

// joined replaces the conjuncts of n with those of the first programs, and returns the other programs.
func joined(n expr.Node, programs []Program) (expr.Node, []Program) {
	if n == nil {
		return nil, programs
	}
	and, ok := n.(expr.Binary)
	if !ok || and.Op != "AND" {
		return programs[0].Fixed(), programs[1:]
	}
	and.L, programs = joined(and.L, programs)
	and.R, programs = joined(and.R, programs)
	return and, programs
}

// Match reports whether a row satisfies the clause. b may be nil.
func (f Filter) Match(b *meter.Budget, row datum.Row) (bool, error) {
	if f.kept == nil {
		return f.Filter.Match(b.Over(row))
	}
	for _, p := range f.kept {
		if ok, err := p.Match(b.Over(p.Over(row))); !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}

// Inputs returns the values of the inputs of all conjuncts. It reports false if the programs are not kept.
func (f Filter) Inputs() (values []datum.Value, kept bool) {
	for _, p := range f.kept {
		values = append(values, p.values...)
	}
	return values, f.kept != nil
}

// Template returns the clause with a parameter for each of Inputs. Unless patterns is set, it omits the
// conjuncts that match an input as a pattern, because a plan serves only one pattern.
func (f Filter) Template(patterns bool) (where expr.Node) {
	before := 0
	for _, p := range f.kept {
		n := p.with(func(i int) expr.Node { return expr.Param{Number: before + i + 1} })
		switch before += len(p.values); {
		case !patterns && p.HasInputs() && isLike(n):
		case where == nil:
			where = n
		default:
			where = expr.Binary{Op: "AND", L: where, R: n}
		}
	}
	return where
}
