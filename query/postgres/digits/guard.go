package digits

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// Guard finds the implied casts of a statement whose results reach a column that must not round, for
// example through a subquery or a sum. Other casts keep rounding, so that conditions and round accept
// every value. The zero value is ready for use.
type Guard struct {
	// OnlyReturned restricts the guard to the results of users' functions.
	OnlyReturned bool

	sources map[*sqltree.Node][]*sqltree.Node
	stored  map[*sqltree.Node]bool // see IsStored
	casts   map[string]int         // by their text, because GROUP BY must change too; the scale of the column
}

// Link records that a reference to a column of a subquery has the values of some expressions.
func (g *Guard) Link(reference *sqltree.Node, sources ...*sqltree.Node) {
	if g.sources == nil {
		g.sources = map[*sqltree.Node][]*sqltree.Node{}
	}
	g.sources[reference] = append(g.sources[reference], sources...)
}

// Store records that the value of n is stored with a scale.
func (g *Guard) Store(n *sqltree.Node, scale int) {
	if g.stored == nil {
		g.stored = map[*sqltree.Node]bool{}
	}
	for x := range g.origins(n, map[*sqltree.Node]bool{}) {
		if g.stored[x] = true; rounds(x) && (!g.OnlyReturned || Returned(x) != nil) {
			if g.casts == nil {
				g.casts = map[string]int{}
			}
			text := x.String()
			g.casts[text] = max(g.casts[text], scale)
		}
	}
}

// IsStored reports whether the digits of n can reach an argument of Store.
func (g *Guard) IsStored(n *sqltree.Node) bool { return g.stored[n] }

// origins adds n and all expressions whose digits can reach it to a set, which it returns.
func (g *Guard) origins(n *sqltree.Node, set map[*sqltree.Node]bool) map[*sqltree.Node]bool {
	if !set[n] {
		set[n] = true
		for _, x := range slices.Concat(g.sources[n], inputs(n)) {
			g.origins(x, set)
		}
	}
	return set
}

// inputs returns the parts of n whose digits can become those of its value.
func inputs(n *sqltree.Node) []*sqltree.Node {
	switch n.Kind {
	case sqltree.When:
		return n.Args[1:]
	case sqltree.Filter, sqltree.Over:
		return n.Args[:1]
	case sqltree.Query:
		return slices.DeleteFunc(slices.Clone(n.Args), func(c *sqltree.Node) bool { return !c.Is(sqltree.Select) && !c.Is(sqltree.Set) })
	case sqltree.Cast:
		if !n.Implied && !strings.HasSuffix(n.Text, "[]") {
			return nil
		}
	default:
	}
	if n.Target() != "" {
		return nil
	}
	return n.Args
}

// Apply replaces the recorded casts in a part of the statement.
//
// If the column has fewer places than a cast, that cast does not fail, because max or a later condition
// may discard its value. It keeps the last digit of a rounded value odd, for the column to refuse. For a
// column with datum.MaxPlaces, the cast keeps all digits in Go, and fails only in DuckDB.
func (g *Guard) Apply(tree *sqltree.Node) *sqltree.Node {
	if g.casts == nil {
		return tree
	}
	return tree.Replace(func(n *sqltree.Node) *sqltree.Node {
		if !rounds(n) {
			return nil
		}
		scale, ok := g.casts[n.String()]
		if !ok {
			return nil
		}
		t, _ := datum.ParseType(n.Text) // the translator has printed it
		text, places := g.Apply(speller{products: true}.text(n)), int(t.Scale)
		name := "pg_numeric_guard"
		if scale == datum.MaxPlaces {
			name = "pg_long_guard"
		}
		return sqltree.Cast.With(n.Text, sqltree.Call.With(name, text, sqltree.Int(places), sqltree.Bool(scale >= min(places, datum.WideScale))))
	})
}
