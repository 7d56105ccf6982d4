package expr

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

type panickingRow struct{}

func (panickingRow) Column(int) datum.Value { panic("a bug") }

func TestAPanicFailsOnlyItsExpression(t *testing.T) {
	p, err := Compile(Column{Name: "a"}, []datum.Field{{Name: "a", Type: datum.TypeOfKind(datum.Text)}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := p.Eval(meter.DefaultBudget().Over(panickingRow{})); !problem.Is(err, problem.Internal) {
		t.Errorf("got %v", err)
	}
}

// untyped draws expressions without regard to types, which reach what typed ones do not.
type untyped struct {
	*rand.Rand
	functions []string
	types     []datum.Type
	values    datum.Values
}

func oneOf[T any](g *untyped, of ...T) T { return of[g.IntN(len(of))] }

func (g *untyped) nodes(depth, n int) []Node {
	out := make([]Node, n)
	for i := range out {
		out[i] = g.node(depth)
	}
	return out
}

func (g *untyped) node(depth int) Node {
	if depth == 0 || g.IntN(4) == 0 {
		i := g.IntN(len(g.values))
		return oneOf[Node](g, Literal{Value: g.values[i]}, Column{Name: "c" + strconv.Itoa(i)})
	}
	depth--
	switch g.IntN(12) {
	case 0, 1:
		return Array{Elems: g.nodes(depth, g.IntN(3))}
	case 2, 3:
		return Cast{X: g.node(depth), Type: oneOf(g, g.types...), Try: g.IntN(3) == 0}
	case 4, 5:
		op := oneOf(g, "+", "-", "*", "/", "//", "%", "||", "=", "<", "->", "->>", "&", "<<", "LIKE", "IS DISTINCT FROM", "= ANY", "< ALL")
		return Binary{Op: op, L: g.node(depth), R: g.node(depth)}
	case 6:
		return Case{Whens: []When{{Cond: Column{Name: "c1"}, Then: g.node(depth)}}, Else: g.node(depth)}
	case 7:
		return oneOf[Node](g, In{X: g.node(depth), List: g.nodes(depth, 2)}, Unary{Op: "-", X: g.node(depth)})
	}
	return Call{Name: oneOf(g, g.functions...), Args: g.nodes(depth, 1+g.IntN(3))}
}

func newUntyped(t *testing.T) (*untyped, []datum.Field) {
	g := &untyped{Rand: seed.Rand(t), functions: slices.DeleteFunc(builtin.FunctionNames(), func(name string) bool { return !builtin.Exists(name) })}
	list := func(vs ...datum.Value) datum.Value { return datum.ListOf(vs) }
	one := datum.IntOf(datum.Integer, 1)
	g.values = datum.Values{
		{},
		datum.BoolOf(true), one, datum.IntOf(datum.Integer, 0), datum.IntOf(datum.Integer, -2), datum.IntOf(datum.Integer, math.MinInt32), datum.IntOf(datum.BigInt, math.MaxInt64),
		datum.IntOf(datum.BigInt, math.MinInt64), datum.FloatOf(datum.Double, math.NaN()), datum.FloatOf(datum.Double, -1e308), datum.DecimalOf(0, 1999, 2), datum.DecimalOf(1<<60, 0, 37),
		datum.TextOf(""), datum.TextOf("ä%"), datum.TextOf("[[], [1]]"), datum.TextOf("$.a[0]"), datum.TextOf("day"), datum.TextOf("(a)|\\1"), datum.BlobOf([]byte{0, 255}),
		datum.JSONOf("null"), datum.JSONOf(`{"a":[[],[null,1.5]]}`), datum.JSONOf("[[],[[1]]]"), datum.IntOf(datum.Date, math.MaxInt32), datum.IntOf(datum.Date, 0),
		datum.IntOf(datum.Timestamp, -math.MaxInt64), datum.IntOf(datum.TimestampTZ, 1), datum.IntOf(datum.Time, 86400e6), datum.UUIDOf([16]byte{1}),
		list(), list(datum.Value{}), list(one, datum.Value{}), list(datum.TextOf("a")), list(list(), list(one)), list(list(datum.Value{}), list(list(one))),
	}
	for name := range strings.FieldsSeq("BOOLEAN SMALLINT BIGINT REAL DECIMAL(38,37) DECIMAL(4,1) TEXT BLOB JSON DATE TIME TIMESTAMPTZ UUID") {
		typ, err := datum.ParseType(name)
		if err != nil {
			t.Fatal(err)
		}
		g.types = append(g.types, typ, datum.ListType(typ))
	}
	var fields []datum.Field
	for i, v := range g.values {
		p, err := Compile(Literal{Value: v}, nil) // finds the type that holds all elements of a list
		if err != nil {
			t.Fatal(err)
		}
		fields = append(fields, datum.Field{Name: "c" + strconv.Itoa(i), Type: p.Type()})
	}
	return g, fields
}

// evaluateAndStore evaluates n and assigns the result to a column of each type.
func (g *untyped) evaluateAndStore(n Node, fields []datum.Field) (err error) {
	defer operand.Catch(&err)
	p, err := CompileWithin(meter.DefaultBudget(), n, fields)
	if err != nil {
		return err
	}
	v, err := p.Eval(meter.DefaultBudget().Over(g.values))
	if err != nil || datum.CastCost(v, datum.TypeOfKind(datum.Text)).Bytes > 1<<16 {
		return err
	}
	datum.AppendJSON(datum.AppendValue([]byte(v.String()), v), v)
	for _, to := range g.types {
		_, _ = datum.AssignValue(v, to)
	}
	return nil
}

func TestNoExpressionPanics(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	g, fields := newUntyped(t)
	evaluated, places := 0, map[string]bool{}
	for range seed.Count(t, 100_000) {
		n := g.node(3)
		err := g.evaluateAndStore(n, fields)
		if err == nil {
			evaluated++
		}
		if !problem.Is(err, problem.Internal) {
			continue
		}
		cause := errors.Unwrap(err).Error()
		_, place, _ := strings.Cut(cause, "runtime/panic.go")
		if place = strings.Split(place, "\n")[2]; !places[place] {
			places[place] = true
			t.Errorf("%+v: %.1200s", n, cause)
		}
	}
	if evaluated == 0 {
		t.Error("no expression had a result")
	}
}
