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

// For is Expression.For for a condition. Literals may give a conjunct a limit that its inputs do not give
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
		loses = loses || f.Limits[i] == nil && p.HasInputs()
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

// bound is a comparison of a column with values that depend only on the inputs.
type bound struct {
	place    int
	operator string
	values   []*expr.Program
}

// boundOf returns nil unless n is a bound whose values have the type of its column.
func (v *variant) boundOf(n expr.Node, fields []datum.Field) *bound {
	comparison, _ := n.(expr.Binary)
	values := []expr.Node{comparison.R}
	if in, ok := n.(expr.In); ok && !in.Not {
		comparison, values = expr.Binary{Op: "=", L: in.X}, in.List
	}
	column, ok := comparison.L.(expr.Column)
	place := slices.IndexFunc(fields[:v.width], func(f datum.Field) bool { return f.Name == column.Name })
	if !ok || place < 0 || !slices.Contains([]string{"=", "<", "<=", ">", ">="}, comparison.Op) {
		return nil
	}
	t := fields[place].Type
	if t.Kind == datum.List || t.Kind == datum.Decimal || t.Kind.IsJSON() || t.Enum != nil && comparison.Op != "=" {
		return nil
	}
	b := &bound{place: place, operator: comparison.Op}
	for _, value := range values {
		p, err := expr.Compile(value, fields)
		if err != nil || (Program{Program: p, of: v}).ReadsRow() {
			return nil
		}
		if k := p.Type().Kind; k != t.Kind && (!k.IsInteger() || !t.Kind.IsInteger()) {
			return nil
		}
		b.values = append(b.values, p)
	}
	return b
}

// limit returns what a conjunct tells about a column, or nil.
func (p Program) limit() *operand.Limit {
	b := p.of.bound
	if !p.HasInputs() {
		return p.Limit()
	} else if b == nil {
		return nil
	}
	values, inputs := make([]datum.Value, len(b.values)), p.Over(nil)
	for i, value := range b.values {
		var err error
		if values[i], err = value.Eval(inputs); err != nil || values[i].IsNull() {
			return nil
		}
	}
	switch b.operator {
	case "<", "<=":
		return &operand.Limit{Column: b.place, High: values[0], Below: b.operator == "<"}
	case ">", ">=":
		return &operand.Limit{Column: b.place, Low: values[0], Above: b.operator == ">"}
	}
	return &operand.Limit{Column: b.place, Values: values}
}
