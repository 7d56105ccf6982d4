package expr

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
)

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
func CompileWhere(where Node, fields []datum.Field) (Filter, error) {
	conjuncts := Conjuncts(where)
	f, budget := make(Filter, len(conjuncts)), meter.DefaultBudget()
	for i, n := range conjuncts {
		var err error
		if f[i], err = CompileFilterWithin(budget, n, fields); err != nil {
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
func (f Filter) Match(row datum.Row) (bool, error) {
	for _, p := range f {
		if ok, err := p.Match(row); !ok || err != nil {
			return false, err
		}
	}
	return true, nil
}

// Session evaluates the calls of volatile functions in one statement.
type Session builtin.Environment

// SessionOf returns the Session for the functions that depend on a caller.
func SessionOf(c *identity.Caller) Session {
	claims := c.Login.Claims
	return Session{
		User: c.Name, UserID: c.ID(), Role: c.Role(), SessionUser: c.SessionUser(), Settings: c.Login.Settings.Values(),
		Claim: func(path string) (string, bool) { return identity.Login{Claims: claims}.Claim(path) },
	}
}

// Call returns the result of a volatile function. ok is false if there is none of that name.
func (s Session) Call(n Call) (v datum.Value, ok bool, err error) {
	return builtin.Environment(s).Call(n.Name, len(n.Args), func(i int) (datum.Value, error) { return Constant(n.Args[i]) })
}

// Calls reports whether an expression calls a function of a kind.
func Calls(n Node, kind funckind.FunctionKind) (found bool) {
	Rewrite(n, func(n Node) Node {
		f, ok := n.(Call)
		found = found || ok && builtin.FunctionKindOf(f.Name) == kind
		return n
	})
	return found
}

// CallsNamed reports whether an expression calls one of some functions.
func CallsNamed(n Node, names ...string) (found bool) {
	Rewrite(n, func(n Node) Node {
		f, ok := n.(Call)
		found = found || ok && slices.Contains(names, f.Name)
		return n
	})
	return found
}
