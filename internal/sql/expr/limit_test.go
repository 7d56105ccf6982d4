package expr

import (
	"fmt"
	"math"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/operand"
)

func TestLimit(t *testing.T) {
	t.Parallel()
	one, two := num(1), num(2)
	for _, c := range []struct {
		n    Node
		want string // index of the column, then values, prefix or bounds; empty: no limit
	}{
		{bin("=", col("id"), one), "0 [1]"},
		{bin("=", one, col("id")), "0 [1]"},
		{bin("<", one, col("id")), "0 >1.."},
		{bin("<", col("id"), one), "0 ..<1"},
		{bin("<=", col("id"), one), "0 ..1"},
		// The column is compared as an INTEGER, which holds every SMALLINT.
		{bin("=", col("small"), lit(datum.IntOf(datum.Integer, 100_000))), "9 [100000]"},
		{bin(">", col("price"), one), "2 >1.00.."},
		{bin(">=", col("day"), str("2020-01-01")), "8 2020-01-01.."},
		{In{X: col("name"), List: []Node{str("a"), null(), str("b")}}, "1 [a b]"},
		{Between{X: col("id"), Low: one, High: two}, "0 1..2"},
		{bin("LIKE", col("name"), str("ab%c")), `1 "ab"`},
		{bin("LIKE", col("name"), str("ab")), "1 [ab]"},
		{call("starts_with", col("name"), str("ab")), `1 "ab"`},
		{bin("AND", lit(datum.BoolOf(true)), bin("=", col("id"), one)), "0 [1]"},

		// A column of integers is compared as a number with fractions.
		{bin("=", col("id"), dec("5.0")), "0 [5]"},
		{bin("=", col("id"), dec("5.5")), "0 none"},
		{bin("=", col("id"), dec("99999999999999999999.5")), ""},
		{bin("<", col("id"), dec("5.0")), "0 ..<5"},
		{bin("<", col("id"), dec("5.5")), "0 ..5"},
		{bin("<=", col("id"), dec("-5.5")), "0 ..-6"},
		{bin(">", col("id"), dec("5.0")), "0 >5.."},
		{bin(">=", col("id"), dec("5.0")), "0 5.."},
		{bin(">=", col("id"), dec("5.5")), "0 >5.."},
		{bin(">", col("id"), dec("-0.5")), "0 >-1.."},
		{bin("= ANY", col("id"), Array{Elems: []Node{one, lit(datum.Value{})}}), "0 [1]"},
		{bin("= ALL", col("id"), Array{Elems: []Node{one}}), ""},
		{In{X: col("id"), List: []Node{dec("5.0"), one, dec("5.5")}}, "0 [5 1]"},
		{Between{X: col("id"), Low: dec("4.5"), High: dec("6.5")}, "0 >4..6"},
		{bin("=", col("small"), lit(datum.FloatOf(datum.Double, 5))), "9 [5]"},
		{bin("=", col("id"), lit(datum.FloatOf(datum.Double, 1<<53-1))), "0 [9007199254740991]"},
		{bin("=", col("id"), lit(datum.FloatOf(datum.Double, 1<<53))), ""}, // 1<<53 + 1 is the same DOUBLE
		{bin("=", col("id"), lit(datum.FloatOf(datum.Real, 1<<24))), ""},
		{bin("<", col("id"), lit(datum.FloatOf(datum.Double, math.NaN()))), ""},
		{bin("=", Cast{X: Cast{X: col("id"), Type: datum.TypeOfKind(datum.Real)}, Type: datum.TypeOfKind(datum.Double)}, lit(datum.FloatOf(datum.Double, 1<<24))), ""},

		{bin("<>", col("id"), one), ""},
		{bin("=", col("id"), null()), "0 none"},
		{In{X: col("id"), List: []Node{null()}}, "0 none"},
		{Between{X: col("id"), Low: one, High: null()}, "0 none"},
		{bin("=", col("id"), col("small")), ""},
		{bin("=", col("name"), one), ""}, // '01' is 1 too
		{bin("=", Cast{X: col("id"), Type: datum.TypeOfKind(datum.SmallInt)}, one), ""},
		{bin("=", col("tags"), Array{Elems: []Node{str("a")}}), ""},
		{Unary{Op: "NOT", X: bin("=", col("id"), one)}, ""},
		{In{X: col("id"), List: []Node{one, two}, Not: true}, ""},
		{Between{X: col("id"), Low: one, High: two, Not: true}, ""},
		{Between{X: one, Low: col("id"), High: col("small")}, ""},
		{Between{X: col("id"), Low: one, High: col("small")}, ""},
		{bin("OR", bin("=", col("id"), one), bin("=", col("id"), two)), ""},
		{bin("LIKE", col("name"), str("%a")), ""},
		{bin("NOT LIKE", col("name"), str("a%")), ""},
		{bin("ILIKE", col("name"), str("a%")), ""},
		{call("starts_with", col("name"), null()), ""},
	} {
		p, err := CompileFilter(c.n, ordersFields())
		if err != nil {
			t.Errorf("%s: %v", SQL(c.n), err)
			continue
		}
		if got := limitText(p.Limit()); got != c.want {
			t.Errorf("%s: got %q, want %q", SQL(c.n), got, c.want)
		}
	}
}

// dec returns a number with one digit after the point.
func dec(text string) Node {
	v, err := datum.CastValue(datum.TextOf(text), datum.DecimalType(numeric.MaxPrecision, 1))
	if err != nil {
		panic(err)
	}
	return lit(v)
}

func limitText(l *operand.Limit) string {
	end := func(v datum.Value, open bool, mark string) string {
		if v.IsNull() {
			return ""
		}
		if open {
			return mark + v.String()
		}
		return v.String()
	}
	switch {
	case l == nil:
		return ""
	case l.None:
		return fmt.Sprint(l.Column, " none")
	case len(l.Values) > 0:
		return fmt.Sprint(l.Column, " ", l.Values)
	case l.Prefix != "":
		return fmt.Sprintf("%d %q", l.Column, l.Prefix)
	default:
		return fmt.Sprint(l.Column, " ", end(l.Low, l.Above, ">"), "..", end(l.High, l.Below, "<"))
	}
}
