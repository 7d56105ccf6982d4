package viewplan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// symbolTable has the names and types of all columns of a plan. It checks and encodes the expressions
// that read them.
type symbolTable struct {
	fields  []datum.Field
	version int  // of the plan
	exact   bool // as in Options
	deep    bool // as in Options
}

// requireVersion2 refuses a construct that the first version of plans cannot express.
func (st *symbolTable) requireVersion2(construct string) {
	if st.version == flowplan.FirstVersion {
		why := refusal(fmt.Sprintf("%s needs feature version %s, which not all nodes support yet", construct, feature.Pipelines))
		panic(why.problem().WithHint("upgrade every node"))
	}
}

// add returns a new symbol.
func (st *symbolTable) add(t datum.Type) string { return st.addNamed("expression", t) }

// addNamed returns a new symbol that users can recognize in error messages.
func (st *symbolTable) addNamed(name string, t datum.Type) string {
	for slices.ContainsFunc(st.fields, func(f datum.Field) bool { return strings.EqualFold(f.Name, name) }) {
		name += " #" + strconv.Itoa(len(st.fields))
	}
	st.fields = append(st.fields, datum.Field{Name: name, Type: t})
	return name
}

// compile compiles an expression over symbols.
func (st *symbolTable) compile(n expr.Node) *expr.Program {
	visit(n, func(n expr.Node) {
		if cast, ok := n.(expr.Cast); ok && cast.Type.BaseEnum() != nil {
			// The result for a row must not change when ALTER TYPE adds a label.
			if _, constant := cast.X.(expr.Literal); !constant || cast.Try || cast.Type.BaseEnum().Labels != nil {
				refuse("it converts values to the enum %s", cast.Type.BaseEnum())
			}
			_, err := st.compileOnly(n).Eval(datum.Values(nil))
			check(err)
		}
		call, ok := n.(expr.Call)
		switch kind := builtin.FunctionKindOf(call.Name); {
		case ok && kind == funckind.Clock:
			refuse("the current time can only be used in a comparison such as ts > now() - INTERVAL '1 hour', or as a date")
		case ok && kind == funckind.Caller:
			refuseCall("the result of %s() does not follow from the rows", call.Name)
		}
	})
	return st.compileOnly(n)
}

// compileOnly is compile without the checks that the result follows from the row.
func (st *symbolTable) compileOnly(n expr.Node) *expr.Program {
	program, err := expr.CompileInView(n, st.fields, false)
	check(err)
	if program.UsesViewFunctions() {
		st.requireVersion2("one of its functions")
	}
	if program.Since() >= feature.Conversions && !st.deep {
		refuse("one of its functions needs feature version %s, which not all nodes support yet", feature.Conversions)
	}
	check(program.Misread())
	return program
}

func (st *symbolTable) typeOf(n expr.Node) datum.Type { return st.compile(n).Type() }

func (st *symbolTable) encode(n expr.Node) []byte {
	n = st.compile(n).ToStore(n)
	if !st.exact {
		n = expr.WithoutExactCasts(n)
	}
	return expr.Encode(n)
}

// condition encodes a conjunction. It returns nil if that is empty.
func (st *symbolTable) condition(all []expr.Node) []byte {
	if len(all) == 0 {
		return nil
	}
	return st.encode(st.cast(chain("AND", all), datum.Type{Kind: datum.Bool}))
}

// commonType returns the type to which two values are converted for a comparison.
func (st *symbolTable) commonType(a, b expr.Node) datum.Type {
	both, err := expr.CompileInView(expr.Call{Name: "coalesce", Args: []expr.Node{a, b}}, st.fields, false)
	if err != nil {
		refuse("it mixes %s and %s; cast one of them", st.typeOf(a), st.typeOf(b))
	}
	return both.Type()
}

func (st *symbolTable) cast(n expr.Node, t datum.Type) expr.Node {
	if st.typeOf(n).Plain().Equal(t.Plain()) {
		return n
	}
	return expr.Cast{X: n, Type: t.Plain()}
}

// tryCast is like cast, but NULL for a value that does not fit.
func (st *symbolTable) tryCast(n expr.Node, t datum.Type) expr.Node {
	if st.typeOf(n).Plain().Equal(t.Plain()) {
		return n
	}
	return expr.Cast{X: n, Type: t.Plain(), Try: true}
}

// identifying returns n, or its text if equal values of its type can differ, as 1 month and 30 days do.
func (st *symbolTable) identifying(n expr.Node) expr.Node {
	if k := st.typeOf(n).Base().Kind; k.IsFloat() || k == datum.Interval || k == datum.JSONB {
		return expr.Cast{X: n, Type: datum.Type{Kind: datum.Text}}
	}
	return n
}

// hasScales reports whether a group must take the value of a key from one of its rows. The keys of
// dataflow.Group lack the scales of the numbers in JSONB.
func (st *symbolTable) hasScales(key string) bool {
	return st.exact && st.typeOf(ref(key)).HoldsJSONB()
}

// extend returns r with a column for n, and the symbol of that column.
func (st *symbolTable) extend(r *relation, n expr.Node) (*relation, string) {
	if c, ok := n.(expr.Column); ok && r.provides(n) {
		return r, c.Name
	}
	r = assign(r, st.add(st.typeOf(n)), n)
	return r, r.Name
}

// addAggregate adds count or first to a Group, and returns its symbol.
func (st *symbolTable) addAggregate(g *relation, a flowplan.Aggregate) string {
	t := bigint
	if a.Func != "count" {
		t = st.typeOf(ref(a.Arg))
	}
	a.Name = st.add(t)
	g.Aggregates, g.symbols = append(g.Aggregates, a), union(g.symbols, a.Name)
	return a.Name
}

// union returns set followed by the symbols that it lacks. It does not modify set.
func union(set []string, more ...string) []string {
	set = slices.Clip(set)
	for _, s := range more {
		if s != "" && !slices.Contains(set, s) {
			set = append(set, s)
		}
	}
	return set
}

func intersect(a, b []string) []string {
	return slices.DeleteFunc(slices.Clone(a), func(s string) bool { return !slices.Contains(b, s) })
}

func without(set []string, symbol string) []string {
	return slices.DeleteFunc(slices.Clone(set), func(s string) bool { return s == symbol })
}

func subset(a, b []string) bool { return len(intersect(a, b)) == len(a) }

// expand joins each row of r with the elements of a list, or of a series if step is not 0.
func (st *symbolTable) expand(r *relation, element datum.Type, step int64, args ...expr.Node) *relation {
	n := flowplan.Node{Op: flowplan.Expand, Step: step, Keys: make([]string, len(args))}
	for i, arg := range args {
		if step != 0 {
			arg = st.cast(arg, element)
		}
		r, n.Keys[i] = st.extend(r, arg)
	}
	n.Name = st.add(element)
	return above(r, n)
}

// repeated numbers count copies of each row, from 1.
func (st *symbolTable) repeated(r *relation, count expr.Node) *relation {
	return st.expand(r, bigint, 1, integer(1), count)
}
