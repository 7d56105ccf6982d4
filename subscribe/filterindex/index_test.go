package filterindex

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/query/parse"
)

// fields returns a column of each indexable kind, and one column that cannot be indexed.
func fields() []datum.Field {
	kinds := []datum.Type{
		{Kind: datum.Bool},
		{Kind: datum.SmallInt},
		{Kind: datum.Integer},
		{Kind: datum.BigInt},
		{Kind: datum.Real},
		{Kind: datum.Double},
		{Kind: datum.Decimal, Precision: 6, Scale: 2},
		{Kind: datum.Decimal, Precision: 30, Scale: 2},
		{Kind: datum.Text},
		{Kind: datum.Date},
		{Kind: datum.Timestamp},
		{Kind: datum.UUID},
		{Kind: datum.Blob},
		{Kind: datum.List, Elem: &datum.Type{Kind: datum.Integer}},
	}
	var out []datum.Field
	for i, k := range kinds {
		out = append(out, datum.Field{Name: fmt.Sprintf("c%d", i), Type: k})
	}
	return out
}

// values returns SQL constants of a kind, including its edge cases. They are close together, so
// that conditions and rows often match.
func values(k datum.Kind) []string {
	switch k {
	case datum.Bool:
		return []string{"true", "false"}
	case datum.Real, datum.Double:
		return []string{"0.0", "-0.0", "0.1", "1", "2.5", "'nan'", "'inf'", "'-inf'", "-3", "1e300", "16777217"}
	case datum.Decimal:
		return []string{"0", "0.01", "-0.01", "1", "1.5", "12.34", "-99.99", "1.005", "'7'"}
	case datum.Text:
		return []string{"''", "'a'", "'ab'", "'abc'", "'b'", "'é'", "'A'", "'a%'", "'zz'", "'" + strings.Repeat("a", 70) + "'", "'" + strings.Repeat("a", 71) + "'"}
	case datum.Date:
		return []string{"'2020-01-01'", "'2020-01-02'", "'1969-12-31'", "'infinity'", "DATE '2021-05-05'"}
	case datum.Timestamp:
		return []string{"'2020-01-01'", "'2020-01-01 00:00:00.000001'", "'1960-01-01'", "DATE '2020-01-01'"}
	case datum.UUID:
		return []string{"'00000000-0000-0000-0000-000000000000'", "'00000000-0000-0000-0000-000000000001'", "'ffffffff-0000-0000-0000-000000000000'"}
	case datum.Blob:
		return []string{"'a'", "'\\xFF'", "'\\xFF\\xFF'", "''"}
	case datum.List:
		return []string{"ARRAY[1, 2]", "ARRAY[1]"}
	default:
		return []string{"0", "1", "-1", "2", "3", "7", "100", "1.5", "2.0", "32768", "3000000000", "'5'"}
	}
}

type generator struct {
	*rand.Rand
	fields []datum.Field
}

func (g *generator) constant(f datum.Field) string {
	if g.IntN(12) == 0 {
		return "NULL"
	}
	all := values(f.Type.Kind)
	return all[g.IntN(len(all))]
}

// condition returns a random conjunct, which is usually simple.
func (g *generator) condition() string {
	f := g.fields[g.IntN(len(g.fields))]
	c := func() string { return g.constant(f) }
	switch g.IntN(12) {
	case 0, 1:
		return f.Name + " = " + c()
	case 2:
		return c() + " = " + f.Name
	case 3:
		return f.Name + " IN (" + c() + ", " + c() + ", " + c() + ")"
	case 4, 5, 6:
		return f.Name + " " + []string{"<", "<=", ">", ">="}[g.IntN(4)] + " " + c()
	case 7:
		return c() + " " + []string{"<", "<=", ">", ">="}[g.IntN(4)] + " " + f.Name
	case 8:
		return f.Name + " BETWEEN " + c() + " AND " + c()
	case 9:
		return "c8 LIKE '" + []string{"a%", "ab%", "a", "a_c", "%", "é%", "A%c", "abc%%"}[g.IntN(8)] + "'"
	case 10:
		return "starts_with(c8, '" + []string{"", "a", "ab", "é"}[g.IntN(4)] + "')"
	default:
		return []string{"NOT (c2 = 1)", "c3 % 2 = 0", "c8 LIKE '%b'", "c2 <> 5", "c1 IS NULL", "c2 = c3", "(c2 = 1 OR c3 = 2)", "c0", "c2 NOT IN (1, 2)", "c8 ILIKE 'A%'"}[g.IntN(10)]
	}
}

func (g *generator) row() datum.Values {
	row := make(datum.Values, len(g.fields))
	for i, f := range g.fields {
		if g.IntN(10) == 0 {
			continue
		}
		row[i] = g.value(f.Type)
	}
	return row
}

// value returns a random constant, cast to t. The cast may round it.
func (g *generator) value(t datum.Type) datum.Value {
	for {
		all := values(t.Kind)
		n, err := parse.Expr(all[g.IntN(len(all))])
		if err != nil {
			panic(err)
		}
		p, err := expr.Compile(expr.Cast{X: n, Type: t, Try: true}, nil)
		if err != nil {
			panic(err)
		}
		v, err := p.Eval(nil)
		if err == nil && !v.IsNull() {
			return v
		}
	}
}

// filter is a compiled WHERE clause with its index entry.
type filter struct {
	entry    Entry[*filter]
	sql      string
	programs []*expr.Program
}

func (g *generator) filter() *filter {
	f := &filter{}
	f.entry.Filter = f
	var parts []string
	for range 1 + g.IntN(3) {
		sql := g.condition()
		n, err := parse.Expr(sql)
		if err != nil {
			panic(sql + ": " + err.Error())
		}
		p, err := expr.CompileFilter(n, g.fields)
		if err != nil {
			continue // a constant that the column cannot be compared with
		}
		f.programs, parts = append(f.programs, p), append(parts, sql)
	}
	f.sql = strings.Join(parts, " AND ")
	return f
}

func (f *filter) limits() (out []*operand.Limit) {
	for _, p := range f.programs {
		if l := p.Limit(); l != nil {
			out = append(out, l)
		}
	}
	return out
}

// matches reports whether row satisfies all conjuncts. Simple conjuncts must not return an error.
func (f *filter) matches(t testing.TB, row datum.Row) bool {
	all := true
	for _, p := range f.programs {
		ok, err := p.Match(row)
		if err != nil && p.Limit() != nil {
			t.Fatalf("%s fails on %v: %v", f.sql, row, err)
		}
		all = all && ok && err == nil
	}
	return all
}

// TestFindsAllThatMatch adds and removes random conditions. For random rows, it compares the result
// of a lookup with that of evaluating every condition.
func TestFindsAllThatMatch(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	g := &generator{Rand: seed.Rand(t), fields: fields()}
	var index Index[*filter]
	var all []*filter
	found, matching, evaluated := 0, 0, 0
	for round := range 4000 {
		if g.IntN(3) > 0 || round < 500 {
			f := g.filter()
			index.Add(&f.entry, f.limits())
			all = append(all, f)
		} else if len(all) > 0 {
			i := g.IntN(len(all))
			index.Remove(&all[i].entry)
			all = slices.Delete(all, i, i+1)
		}
		if round%8 > 0 {
			continue
		}
		row := g.row()
		candidates := make(map[*filter]bool)
		for _, f := range index.Find(nil, row) {
			if candidates[f] {
				t.Fatalf("%s is found twice for %v", f.sql, row)
			}
			candidates[f] = true
		}
		for _, f := range all {
			if f.matches(t, row) {
				matching++
				if !candidates[f] {
					t.Fatalf("%s matches %v and is not found (indexed by %+v)", f.sql, row, f.entry.limit)
				}
			}
			delete(candidates, f)
			evaluated++
		}
		for f := range candidates {
			t.Fatalf("%s is found after it was removed", f.sql)
		}
		found += len(index.Find(nil, row))
	}
	for _, f := range all {
		index.Remove(&f.entry)
	}
	if len(index.columns) > 0 || len(index.rest.entries) > 0 {
		t.Errorf("an empty index keeps %d columns and %d entries", len(index.columns), len(index.rest.entries))
	}
	t.Logf("of %d conditions %d were found and %d matched", evaluated, found, matching)
	if found > evaluated/2 {
		t.Error("the index hardly tells conditions apart")
	}
}

// TestSelectiveConjunct checks that conditions with a common conjunct are indexed by their more
// selective conjunct.
func TestSelectiveConjunct(t *testing.T) {
	t.Parallel()
	var index Index[int]
	text := func(s string) []datum.Value { return []datum.Value{datum.TextOf(s)} }
	for i := range 1000 {
		e := &Entry[int]{Filter: i}
		index.Add(e, []*operand.Limit{{Column: 0, Values: text("everybody's")}, {Column: 1, Values: text(fmt.Sprint("own ", i))}})
	}
	found := index.Find(nil, datum.Values{datum.TextOf("everybody's"), datum.TextOf("own 500")})
	if !slices.Contains(found, 500) || len(found) > 3 {
		t.Errorf("found %v", found)
	}
}

func TestOrderOfNumbers(t *testing.T) {
	t.Parallel()
	float := func(f float64) datum.Value { return datum.FloatOf(datum.Double, f) }
	ascending := [][]datum.Value{
		{float(math.Inf(-1))},
		{float(-math.MaxFloat64)},
		{float(-1)},
		{float(-math.SmallestNonzeroFloat64)},
		{float(0), float(math.Copysign(0, -1))},
		{float(math.SmallestNonzeroFloat64)},
		{float(1)},
		{float(math.Inf(1))},
		{float(math.NaN()), float(-math.NaN())},
	}
	last := uint64(0)
	for i, equal := range ascending {
		for _, v := range equal {
			if orderOf(v) != orderOf(equal[0]) {
				t.Errorf("%v and %v are equal", v, equal[0])
			}
		}
		if n := orderOf(equal[0]); i > 0 && n <= last {
			t.Errorf("%v is not beyond the value before it", equal[0])
		} else {
			last = n
		}
	}
	big := datum.DecimalOf(1, 0, 0)
	small := datum.DecimalOf(math.MaxUint64, 0, 0) // -2^64
	if orderOf(big) < orderOf(datum.DecimalOf(0, math.MaxInt64, 0)) || orderOf(small) > orderOf(datum.DecimalOf(math.MaxUint64, 1<<63, 0)) {
		t.Error("decimals beyond 64 bits are out of order")
	}
}

// BenchmarkFind looks up the one or two of n conditions that a row satisfies.
func BenchmarkFind(b *testing.B) {
	kinds := map[string]func(i int) *operand.Limit{
		"equality": func(i int) *operand.Limit {
			return &operand.Limit{Values: []datum.Value{datum.IntOf(datum.BigInt, int64(i))}}
		},
		"range": func(i int) *operand.Limit {
			return &operand.Limit{Low: datum.IntOf(datum.BigInt, int64(i)), High: datum.IntOf(datum.BigInt, int64(i)+1)}
		},
		"prefix": func(i int) *operand.Limit { return &operand.Limit{Prefix: fmt.Sprintf("device-%07d", i)} },
	}
	for _, kind := range []string{"equality", "range", "prefix"} {
		for _, n := range []int{100, 10_000, 100_000} {
			b.Run(fmt.Sprintf("%s/%d", kind, n), func(b *testing.B) {
				var index Index[int]
				for i := range n {
					index.Add(&Entry[int]{Filter: i}, []*operand.Limit{kinds[kind](i)})
				}
				rows := make([]datum.Values, 4096)
				for i := range rows {
					at := rand.IntN(n)
					rows[i] = datum.Values{datum.IntOf(datum.BigInt, int64(at))}
					if kind == "prefix" {
						rows[i] = datum.Values{datum.TextOf(fmt.Sprintf("device-%07d/temperature", at))}
					}
				}
				var found []int
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if found = index.Find(found[:0], rows[i%len(rows)]); len(found) == 0 {
						b.Fatal("nothing found")
					}
				}
			})
		}
	}
}
