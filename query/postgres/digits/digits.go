// Package digits keeps the translation of a numeric from rounding a value that is stored or passed on.
//
// Exact gives the arithmetic of queries and writes PostgreSQL's digits. The rest of the package also works
// in definitions, and on the replicas of earlier releases.
//
// A DECIMAL expression has one scale for all rows. A number that brings its own, such as the result of a
// function or a cast from jsonb, must therefore be cast before a query can compute with it, and so must
// a long product. These casts are marked as sqltree.Node.Implied. A consumer that takes any scale
// bypasses them, and gets the number as text. Where that is impossible, a Guard makes them fail
// instead of rounding.
package digits

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Stored returns the exact text of a numeric expression, or nil if there is no cast to bypass.
func Stored(n *sqltree.Node) *sqltree.Node { return checked(speller{products: true}.text(n)) }

// Passed is Stored for a variable or an argument. It leaves long products to Exact.
func Passed(n *sqltree.Node) *sqltree.Node { return speller{}.text(n) }

// Returned is Passed if n is nothing but the result of a user's function, or of Held.
// The text has the scale that PostgreSQL shows.
func Returned(n *sqltree.Node) *sqltree.Node {
	if n.Implied && (n.Arg(0).Target() != "" || n.Arg(0).IsCall("pg_input") || n.Arg(0).IsCall("pg_numeric_fit") && n.Arg(0).Arg(0).Is(sqltree.Path)) {
		return Passed(n)
	}
	return nil
}

// Held is the inverse of Passed. It converts a text in the same way as an implied cast.
func Held(text, like *sqltree.Node) *sqltree.Node {
	if fit := like.Arg(0); fit.IsCall("pg_numeric_fit") {
		return sqltree.ImpliedCast(like.Text, sqltree.Call.With(fit.Text, text, fit.Arg(1), fit.Arg(2)))
	}
	return sqltree.ImpliedCast(like.Text, checked(text))
}

// ForRoutine converts a result of pgvalue.Type.Hold for a numeric to a decimal, which is long if necessary. It
// rounds to datum.MaxPlaces, or a loop that multiplies by a quotient would soon fail.
func ForRoutine(v datum.Value) (datum.Value, error) {
	if v.Kind() != datum.Text {
		return v, nil
	}
	x, _ := datum.ParseExact(v.Str()) // Hold has checked it
	return x.Rounded(datum.MaxPlaces, true).In(pgvalue.Builtin(pgvalue.Numeric).Held.AsColumn().Plain())
}

// Places returns the least scale, from least on, that holds a number or all numbers of an array.
func Places(v datum.Value, least int) int {
	if v.Kind() == datum.List {
		for _, x := range v.List() {
			least = Places(x, least)
		}
	} else if v.IsLong() || v.Kind() == datum.Decimal && int(v.Scale()) > least {
		_, fraction, _ := strings.Cut(v.String(), ".")
		least = max(least, len(strings.TrimRight(fraction, "0")))
	}
	return least
}

// checked removes the exponent of a text, and fails if it has more than 38 digits.
func checked(text *sqltree.Node) *sqltree.Node {
	if text == nil || text.IsCall("pg_input") {
		return text
	}
	return sqltree.Call.With("pg_input", text, sqltree.Int(pgvalue.Numeric))
}

// rounds reports whether n is an implied cast that can lose digits without an error.
func rounds(n *sqltree.Node) bool {
	x := n.Arg(0)
	return n.Implied && (x.IsCall("pg_float_digits", "pg_jsonb_scalar", "pg_input", "pg_numeric_mul") || x.Target() != "")
}

// speller translates numeric expressions to texts.
type speller struct{ products bool }

// text returns nil if n has no cast to bypass.
func (s speller) text(n *sqltree.Node) *sqltree.Node {
	switch x := n.Arg(0); {
	case n.Implied:
		return s.uncast(n)
	case n.Is(sqltree.Group) && len(n.Args) == 1:
		return s.text(x)
	case n.Is(sqltree.Infix) && len(n.Args) == 2 && (n.Text == "+" || n.Text == "-" || n.Text == "*" && s.products):
		if all, ok := s.texts(n.Args); ok {
			return arithmetic(n.Text, all)
		}
	case n.Is(sqltree.Prefix) && n.Text == "-":
		if text := s.text(x); text != nil {
			return arithmetic("-", []*sqltree.Node{sqltree.String.With("0"), text})
		}
	case n.IsCall("coalesce"):
		if all, ok := s.texts(n.Args); ok {
			return sqltree.Call.With("coalesce", all...)
		}
	case n.Is(sqltree.Case) && x.Is(sqltree.When):
		return s.branches(n.Args)
	}
	return nil
}

func (s speller) uncast(n *sqltree.Node) *sqltree.Node {
	switch x := n.Arg(0); {
	case isLongVariable(n): // Exact has room for more digits
		return nil
	case x.Target() != "":
		return sqltree.Cast.With("TEXT", x)
	case x.IsCall("pg_numeric_fit"):
		return x.Arg(0)
	case !rounds(n):
		return s.text(x)
	case !x.IsCall("pg_numeric_mul"):
		return x
	case s.products:
		all, _ := s.texts(x.Args[:2])
		return arithmetic("*", all)
	}
	return nil
}

// texts spells all operands, and reports whether it has bypassed a cast.
func (s speller) texts(operands []*sqltree.Node) (all []*sqltree.Node, ok bool) {
	for _, n := range operands {
		text := s.text(n)
		ok = ok || text != nil
		all = append(all, cmp.Or(text, sqltree.Call.With("pg_output", n, sqltree.Int(pgvalue.Numeric), sqltree.True)))
	}
	return all, ok
}

func (s speller) branches(clauses []*sqltree.Node) *sqltree.Node {
	results := make([]*sqltree.Node, len(clauses))
	for i, c := range clauses {
		results[i] = c.Args[len(c.Args)-1]
	}
	all, ok := s.texts(results)
	if !ok {
		return nil
	}
	for i, c := range clauses {
		if c.Is(sqltree.When) {
			all[i] = sqltree.When.Of(c.Arg(0), all[i])
		} else {
			all[i] = sqltree.Else.Of(all[i])
		}
	}
	return sqltree.Group.Of(sqltree.Case.Of(all...))
}

func arithmetic(op string, texts []*sqltree.Node) *sqltree.Node {
	return sqltree.Call.With("pg_numeric_exact", texts[0], sqltree.String.With(op), texts[1])
}

// Announced returns the type of a long result of a live query. Its method Hold converts the values.
func Announced(scale uint8) pgvalue.Type {
	return pgvalue.Type{OID: pgvalue.Numeric, Held: datum.Type{Kind: datum.Decimal, Precision: maxDigits, Scale: min(scale, maxDigits), Width: 1}}
}
