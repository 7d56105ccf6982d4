package bind

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/routine/callback"
)

// bind replaces the names, parameters, aggregates and subqueries in n with columns. n may be nil.
func (b *block) bind(n expr.Node) expr.Node {
	if b.Live != nil { // it has no parameters
		return b.unpadded(b.resolve(n))
	}
	if b.Policy != nil {
		return expr.Extend(expr.Rewrite(n, b.policyColumn))
	}
	return b.bindParams(b.unpadded(b.resolve(n)))
}

func (b *block) bindAll(list []expr.Node) []expr.Node {
	all := make([]expr.Node, len(list))
	for i, n := range list {
		all[i] = b.bind(n)
	}
	return all
}

// resolve is bind without the parameters.
func (b *block) resolve(n expr.Node) expr.Node {
	b.grow()
	if b.Standing && b.clause == inHaving {
		if key := b.groupedOrNil(n); key != nil {
			return key
		}
	}
	switch x := n.(type) {
	case nil:
		return nil
	case expr.Literal:
		if x.Value.Kind() == datum.Blob && !b.Standing {
			refuse("it has a binary literal")
		}
	case expr.Column:
		if i, ok := parse.TermOf(x); ok {
			return b.uncastTerm(i)
		}
		if b.current != nil && x.Name == parse.ElementName {
			return b.current
		}
		if b.Live != nil {
			return b.liveName(x.Name)
		}
		return b.name(parse.ColumnPath(x))
	case expr.Call:
		if b.Translated && !b.Standing {
			if bound := b.translatedCall(x); bound != nil {
				return bound
			}
		}
		if document := b.rowDocument(x); document != nil {
			return document
		}
		return b.call(x)
	case expr.Case:
		if indexed := indexedForm(x); indexed != nil {
			return b.resolve(indexed)
		}
	case expr.Binary:
		if b.comparesAge(x) {
			return expr.MapChildren(x, b.comparedAge)
		}
	case expr.Cast:
		if i, ok := parse.TermOf(x.X); ok && b.Stored && x.Type.Precision == 38 && x.Type.Scale == 0 {
			x.X = b.term(i)
			return x
		}
		if name := x.Type.BaseEnum(); name != nil && !b.Standing {
			e := b.Catalog.Enum(cmp.Or(name.Namespace, b.scope.namespace), name.Name)
			if e == nil {
				refuse("it uses the type %s", name)
			}
			x.Type = x.Type.WithEnum(e)
			n = x
		}
		if target, args, ok := callback.Match(x); ok {
			return b.callback(target, args, x.Type)
		}
	}
	return expr.MapChildren(n, b.resolve)
}

func (b *block) call(c expr.Call) expr.Node {
	switch kind := builtin.FunctionKindOf(c.Name); {
	case b.Live != nil: // the compiler explains why it cannot have the following
	case c.Name == "pg_per_row" && len(c.Args) == 0: // it only influences DuckDB's plan
		return expr.Literal{Value: datum.BoolOf(true)}
	case kind == funckind.Clock || kind == funckind.Caller:
		v, ok, err := expr.Session{}.Call(c)
		if !ok || err != nil || !b.Standing && b.scope.capturesKeyword(c.Name) {
			refuseCall("it calls %s", c.Name)
		}
		return b.input(c, datum.TypeOf(v).Shown(), plan.Input{Call: &c})
	case c.Name == hosted.Function && len(c.Args) == 2 && b.Hosted != nil:
		return b.hostedCall(c)
	case c.Name == "json_object":
		return b.jsonObject(b.bindAll(c.Args))
	case c.Name == "json_group_array" && len(c.Args) == 1, b.Stored && c.Name == "json_group_object" && len(c.Args) == 2:
		return b.jsonGroup(c)
	case kind == funckind.Random:
		return b.generate(c)
	case c.Name == textsearch.MatchFunction:
		b.searches = true
	case c.Name == "unnest" && len(c.Args) == 1 && (b.Stored || b.Translated && !b.Standing):
		return b.element(b.bind(c.Args[0]))
	case len(b.jsonbMembers(c)) == 1:
		return b.element(b.bind(b.jsonbMembers(c)[0]))
	case c.Name == parse.EachElement && len(c.Args) == 2 && b.Stored:
		return b.eachElement(b.scalar(b.bind(c.Args[0])), c.Args[1])
	case c.Name == parse.GroupingFunction && len(c.Args) > 0 && b.Stored:
		return b.grouping(c.Args)
	case c.Name == seriesFunction:
		return b.series(c)
	case strings.HasPrefix(c.Name, "pg_to_json") && len(c.Args) > 0 && (b.Translated || b.Stored):
		args := []expr.Node{b.document(c.Args[0])}
		for _, n := range c.Args[1:] {
			args = append(args, b.resolve(n))
		}
		return expr.Call{Name: c.Name, Args: args}
	}
	return expr.MapChildren(c, b.resolve)
}

func randomUUID() datum.Value { return datum.UUIDOf(uuid.New()) }

var generators = map[string]func() datum.Value{
	"random": func() datum.Value { return datum.FloatOf(datum.Double, rand.Float64()) },
	"uuid":   randomUUID, "gen_random_uuid": randomUUID, "pg_gen_random_uuid": randomUUID,
}

// generate binds a random function. Only the outermost query runs exactly once, and its ORDER BY
// could mean the value of an equal item.
func (b *block) generate(c expr.Call) expr.Node {
	next := generators[c.Name]
	if next == nil || len(c.Args) > 0 || b.Standing || b.Relational != b.root || b.rel.Node == nil || b.generates && b.clause != inSelect {
		refuseCall("the result of %s() does not follow from the rows", c.Name)
	}
	op := &plan.Generate{Column: b.newColumn(datum.TypeOf(next())), Next: next}
	b.rel.add(op)
	b.generates, b.Plain = true, false
	return plan.Ref(op.Column)
}

// document binds a value that is converted to JSON. Only such a value may contain records, because
// they are held as JSON.
func (b *block) document(n expr.Node) expr.Node {
	if i, ok := parse.TermOf(n); ok && b.Terms[i].Kind == parse.AggregateTerm && b.Terms[i].Name == "list" && !b.Terms[i].Distinct {
		return b.aggregate(&b.Terms[i], b.document)
	}
	switch x := n.(type) {
	case expr.Case:
		if x.Operand == nil && x.Else == nil && len(x.Whens) == 1 {
			return expr.Case{Whens: []expr.When{{Cond: b.bind(x.Whens[0].Cond), Then: b.document(x.Whens[0].Then)}}}
		}
	case expr.Call:
		if x.Name == parse.RecordFunction {
			record := &plan.Lazy{Kind: plan.Record}
			for _, arg := range x.Args {
				record.Fields = append(record.Fields, b.scalar(b.document(arg)))
			}
			return b.lazy(record, datum.Type{Kind: datum.JSON})
		}
	}
	return b.bind(n)
}

func (b *binder) lazy(l *plan.Lazy, t datum.Type) expr.Node {
	if l.Rows != nil {
		l.Reads = l.Rows.Free
	}
	for _, field := range l.Fields {
		l.Reads, l.Effects = l.Reads.Union(field.Reads), l.Effects || b.HasEffects(field)
	}
	c := b.newColumn(t)
	b.Lazy[c], b.Plain = l, false
	return plan.Ref(c)
}

func (b *binder) exists(rows *plan.Node) expr.Node {
	return b.lazy(&plan.Lazy{Kind: plan.Exists, Rows: rows}, datum.Type{Kind: datum.Bool})
}

func (b *binder) list(rows *plan.Node, value plan.Column) expr.Node {
	return b.lazy(&plan.Lazy{Kind: plan.List, Rows: rows, Value: value}, listOf(b.Fields[value].Type))
}

func listOf(t datum.Type) datum.Type {
	t = t.Plain()
	if !t.Valid() {
		refuse("it needs a list of %s", t)
	}
	return datum.Type{Kind: datum.List, Elem: &t}
}

// uncastTerm is like term, but adds a sum to NarrowSums.
func (b *block) uncastTerm(i int) expr.Node {
	n := b.term(i)
	if b.Stored && b.Terms[i].Name == "sum" {
		b.NarrowSums = b.NarrowSums.Union(b.scalar(n).Reads)
	}
	return n
}

func (b *block) term(i int) expr.Node {
	t := &b.Terms[i]
	switch {
	case b.terms[i] != nil:
	case t.Kind == parse.AggregateTerm && (b.Stored || t.Name == "jsonb_agg"):
		b.terms[i] = b.storedAggregate(*t)
	case t.Kind == parse.AggregateTerm:
		b.terms[i] = b.aggregate(t, b.bind)
	case t.Kind == parse.WindowTerm:
		b.terms[i] = b.window(t)
	default:
		b.terms[i] = b.subqueryWithEffects(t)
	}
	if t.Kind == parse.InTerm && !b.Standing || t.Kind == parse.QuantifiedTerm && !b.Stored {
		return expr.Binary{Op: cmp.Or(t.Name, "= ANY"), L: b.resolve(t.Args[0]), R: b.terms[i]}
	}
	return b.terms[i]
}

func (b *block) subquery(t *parse.Term) expr.Node {
	q := *t.Query
	if b.Standing && t.Kind == parse.ExistsTerm && q.Limit.N > 0 && !q.Offset.Given {
		q.Limit = parse.LimitValue{}
	}
	defer b.keepOrder(t.Kind == parse.ArrayTerm)()
	r := b.query(&q, b.scope)
	if t.Kind == parse.ExistsTerm {
		return b.exists(r.Node)
	}
	if n := len(b.typed(r).columns); n != max(1, len(t.Args)) || n > 1 && !b.Stored {
		refuse("a subquery has several columns")
	}
	value := r.columns[0].id
	if t.Kind == parse.ScalarTerm {
		return b.lazy(&plan.Lazy{Kind: plan.Single, Rows: r.Node, Value: value}, b.Fields[value].Type)
	}
	if t.Kind == parse.InTerm && b.Standing || t.Kind == parse.QuantifiedTerm && b.Stored {
		return b.member(t, r)
	}
	return b.list(r.Node, value)
}

// negated maps a comparison to its opposite.
var negated = map[string]string{"=": "<>", "<>": "=", "<": ">=", "<=": ">", ">": "<=", ">=": "<"}

// member binds IN, ANY or ALL with the subquery r. x < ALL r is NOT x >= ANY r.
func (b *block) member(t *parse.Term, r relation) expr.Node {
	op, all, _ := builtin.Quantifier(cmp.Or(t.Name, "= ANY"))
	if negated[op] == "" {
		refuse("it uses %s with a subquery", t.Name)
	}
	l := &plan.Lazy{Kind: plan.Member, Rows: r.Node, Value: r.columns[0].id, Further: r.ids()[1:], Fields: b.scalars(b.bindAll(t.Args)), Comparison: op}
	if !all {
		return b.lazy(l, datum.Type{Kind: datum.Bool})
	}
	l.Comparison = negated[op]
	return expr.Unary{Op: "NOT", X: b.lazy(l, datum.Type{Kind: datum.Bool})}
}

// isConstant reports whether a bound expression has the same value throughout an execution.
func (b *binder) isConstant(s *plan.Scalar) bool {
	return !slices.ContainsFunc(s.Columns(), func(c int) bool { return !b.inputs.Has(plan.Column(c)) })
}
