package expr

// Constant evaluates an expression that refers to no column.
func Constant(n Node) (Value, error) {
	if l, ok := n.(Literal); ok {
		return l.Value, nil
	}
	return DefaultBudget().Constant(n)
}

// Conjuncts returns the conditions that n joins with AND. There are none if n is nil.
func Conjuncts(n Node) []Node { return appendConjuncts(nil, n) }

func appendConjuncts(to []Node, n Node) []Node {
	if n == nil {
		return to
	}
	if b, ok := n.(Binary); ok && b.Op == "AND" {
		return appendConjuncts(appendConjuncts(to, b.L), b.R)
	}
	return append(to, n)
}

// Filter is a compiled WHERE clause, with a program for each condition that AND joins. An empty
// Filter matches every row.
type Filter []*Program

// CompileWhere compiles each condition of a WHERE clause as CompileFilter does. If where is nil,
// the Filter is empty.
func CompileWhere(where Node, fields []Field) (Filter, error) {
	conjuncts := Conjuncts(where)
	f, budget := make(Filter, len(conjuncts)), DefaultBudget()
	for i, n := range conjuncts {
		var err error
		if f[i], err = budget.CompileFilter(n, fields); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// Misread returns the first error of the conditions' programs.
func (f Filter) Misread() error {
	for _, p := range f {
		if err := p.Misread(); err != nil {
			return err
		}
	}
	return nil
}

// Match reports whether a row satisfies all conditions. It stops at the first one that the row does
// not satisfy.
func (f Filter) Match(row Row) (bool, error) {
	for _, p := range f {
		if ok, err := p.Match(row); !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}
