package expr

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/aggregate"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestDifferentialSums compares sums and averages with DuckDB's. Other rows were added to each Sum
// and removed again.
func TestDifferentialSums(t *testing.T) {
	suite.Long(t)
	drawn := seed.Of(t)
	for _, mild := range []bool{false, true} {
		g := generate(drawn, 300, mild)
		o := newOracle(t, g)
		for i, f := range g.fields {
			if !f.Type.Kind.IsNumeric() && f.Type.Kind != datum.Bool {
				if _, err := aggregate.SumType(f.Type); err == nil {
					t.Errorf("sum of %s is accepted", f.Type)
				}
				continue
			}
			for _, rows := range [][]datum.Values{g.rows, g.rows[:7], g.rows[40:41], nil} {
				compareSums(t, o, g, i, rows)
			}
		}
	}
}

func compareSums(t *testing.T, o *oracle, g *generator, column int, rows []datum.Values) {
	t.Helper()
	f := g.fields[column]
	var s aggregate.RunningSum
	add := func(rows []datum.Values, n int) {
		for _, row := range rows {
			if v := row[column]; !v.IsNull() {
				s.Add(v, n)
			}
		}
	}
	add(g.rows[100:200], 1)
	add(rows, 1)
	add(g.rows[100:200], -1)
	typ, err := aggregate.SumType(f.Type)
	if err != nil {
		t.Fatal(err)
	}
	var ids []string
	for _, row := range rows {
		ids = append(ids, row[0].String())
	}
	from := fmt.Sprintf(" FROM t WHERE id IN (%s)", strings.Join(append(ids, "-1"), ","))
	total, err := s.Total(f.Type)
	want, wantErr := o.column(fmt.Sprintf("SELECT typeof(sum(%s)) || ':' || coalesce(CAST(sum(%s) AS TEXT), '∅')", f.Name, f.Name) + from)
	switch got := duckName(typ) + ":" + textOr(total, typ); {
	case err != nil || wantErr != nil:
		if err == nil || wantErr == nil {
			t.Errorf("sum of %d %s: %v, DuckDB: %v", len(rows), f.Type, err, wantErr)
		}
	case f.Type.Kind.IsFloat():
		// DuckDB rounds each addition.
		compareFloats(t, fmt.Sprintf("sum of %d %s", len(rows), f.Type), total, o, "sum("+f.Name+")"+from)
	case got != want[0]:
		t.Errorf("sum of %d %s: got %s, want %s", len(rows), f.Type, got, want[0])
	}
	if f.Type.Kind != datum.Bool {
		compareFloats(t, fmt.Sprintf("average of %d %s", len(rows), f.Type), s.Average(f.Type), o, "avg("+f.Name+")"+from)
	}
}

func textOr(v datum.Value, t datum.Type) string {
	if v.IsNull() {
		return "∅"
	}
	return string(datum.AppendTextAs(nil, v, t))
}

// compareFloats allows for the last digits, of sums whose parts are no greater than 1e300.
func compareFloats(t *testing.T, what string, got datum.Value, o *oracle, query string) {
	t.Helper()
	want, err := o.column("SELECT CAST(" + strings.Replace(query, " FROM", " AS TEXT) FROM", 1))
	if err != nil && strings.Contains(err.Error(), "Overflow in HUGEINT addition") {
		return // the average of numbers whose sum is too large for DuckDB
	}
	if err != nil {
		t.Fatal(err)
	}
	if got.IsNull() || want[0] == "∅" {
		if textOr(got, datum.TypeOfKind(datum.Double)) != want[0] {
			t.Errorf("%s: got %s, want %s", what, got, want[0])
		}
		return
	}
	w, err := datum.CastTyped(datum.TextOf(want[0]), datum.TypeOfKind(datum.Text), datum.TypeOfKind(datum.Double))
	if err != nil {
		t.Fatal(err)
	}
	a, b := got.RawFloat(), w.RawFloat()
	if a != b && !(math.IsNaN(a) && math.IsNaN(b)) && !(math.Abs(a-b) <= 1e-12*math.Max(math.Abs(a), math.Abs(b))) {
		t.Errorf("%s: got %v, want %v", what, a, b)
	}
}

// TestSumsDoNotDrift removes values in another order than they were added. The total must be
// exactly what it would be without them.
func TestSumsDoNotDrift(t *testing.T) {
	g := newGenerator(seed.Of(t), 1)
	var kept, s aggregate.RunningSum
	var gone []datum.Value
	for range 2000 {
		v := datum.FloatOf(datum.Double, g.NormFloat64()*math.Pow(10, float64(g.IntN(600)-300)))
		s.Add(v, 1)
		if g.IntN(10) == 0 {
			kept.Add(v, 1)
		} else {
			gone = append(gone, v)
		}
	}
	g.Shuffle(len(gone), func(i, j int) { gone[i], gone[j] = gone[j], gone[i] })
	for _, v := range gone {
		s.Add(v, -1)
	}
	got, _ := s.Total(datum.TypeOfKind(datum.Double))
	want, _ := kept.Total(datum.TypeOfKind(datum.Double))
	if got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestSumOfManyDigits(t *testing.T) {
	most := datum.ScaledOf(numeric.Int128{Hi: 5421010862427522170, Lo: 687399551400673279}, 0) // 10^38 - 1
	of := datum.DecimalType(numeric.MaxPrecision, 0)
	var s aggregate.RunningSum
	for range 5 {
		s.Add(most, 1)
	}
	if v, err := s.Total(of); err == nil {
		t.Errorf("a sum beyond 38 digits is %s", v)
	}
	for range 4 {
		s.Add(most, -1)
	}
	if v, err := s.Total(of); err != nil || v != most {
		t.Errorf("got %v, %v", v, err)
	}
}

func TestReplaceTakesTheLargestPart(t *testing.T) {
	a, b := Column{Name: "a"}, Column{Name: "b"}
	sum := Binary{Op: "+", L: a, R: b}
	n := Call{Name: "abs", Args: []Node{Binary{Op: "*", L: sum, R: a}}}
	got := Replace(n, func(n Node) Node {
		switch n {
		case Node(sum):
			return Column{Name: "x"}
		case Node(a):
			return Column{Name: "y"}
		}
		return nil
	})
	if text := SQL(got); text != `abs(("x" * "y"))` {
		t.Errorf("got %s", text)
	}
	if !slices.Equal(n.Args, []Node{Binary{Op: "*", L: sum, R: a}}) {
		t.Error("the tree was changed")
	}
}
