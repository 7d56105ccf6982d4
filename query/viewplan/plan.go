// Package viewplan translates a query to a dataflow plan, or explains why it cannot be maintained
// incrementally. The query must already be valid for SELECT.
//
// The bound plan first becomes a tree of relations, in which subqueries are joins and conditions are
// moved towards the sources. Its columns have unique names, called symbols. Inner joins are then
// reordered, and lowering keeps only the columns that the result needs.
package viewplan

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/bind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// Result is a planned query.
type Result struct {
	Plan       json.RawMessage
	Sources    []catalog.Source
	Types      []datum.Type
	Keys       [][]int // sets of columns that are known to be unique, the preferred one first
	Unique     [][]int // like Keys, but without the columns that follow from a primary key among them
	AppendOnly bool
	PerUser    bool // the first column is _user of the only reference to a user table

	KeepsEvents bool // a part of the state grows with the events, despite a lateness
}

const maxSources = 32

// planner holds what all parts of a query share. Its methods panic with a refusal.
type planner struct {
	*plan.Query
	columns    map[plan.Column]string    // their current symbols
	subqueries map[plan.Column]expr.Node // the latest values of lazy columns
	units      int
	symbols    []datum.Field
	sources    []catalog.Source
	Options
}

// Options describes the view or queue for which a query is planned.
type Options struct {
	Catalog   *catalog.Catalog
	Namespace string
	ViewQuery func(*catalog.StoredView) string // returns the text of a plain view
	Order     []int                            // the position in the select list for each column of the result
	Queue     bool                             // each new row ID becomes a job
	Exact     bool                             // the cluster has feature.Safeguards
	Version   int                              // of the plan: the highest that all nodes can run
	Expiry    catalog.Expiry
}

// requireVersion2 refuses a construct that the first version of plans cannot express.
func (p *planner) requireVersion2(construct string) {
	if p.Version == dataflow.FirstVersion {
		refuse("%s needs feature version %s, which not all nodes support yet", construct, feature.Pipelines)
	}
}

// refusal is the reason why a query cannot be planned.
type refusal string

func refuse(format string, args ...any) { panic(refusal(fmt.Sprintf(format, args...))) }

func (r refusal) problem() *problem.Error {
	return problem.New(problem.Unsupported, "the query cannot be maintained incrementally: %s", r)
}

// check refuses the query after an error. The Subject names the function at fault, if that is known.
func check(err error) {
	if p := problem.As(err); p != nil {
		subject := p.Subject
		if lack, ok := errors.AsType[*funckind.SelectOnly](err); ok {
			subject = cmp.Or(lack.Name, subject)
		}
		panic(refusal(p.Message).problem().About(subject))
	} else if err != nil {
		refuse("%s", err)
	}
}

// Build plans a query. The error is a *problem.Error.
func Build(sql string, o Options) (result Result, err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
		case refusal:
			err = cause.problem()
		case *problem.Error:
			err = cause
		default:
			panic(cause)
		}
	}()
	p := &planner{Query: bound(sql, o), columns: map[plan.Column]string{}, subqueries: map[plan.Column]expr.Node{}, Options: o}
	r := p.build(p.Root)
	if len(p.Outputs) != len(o.Order) {
		refuse("its select list expands to other columns than in a SELECT")
	}
	var symbols []string
	for _, i := range o.Order {
		symbol := p.symbolOf(r, p.Outputs[i].Column)
		if p.typeOf(ref(symbol)).Kind == datum.Null {
			r, symbol = p.extend(r, expr.Cast{X: ref(symbol), Type: datum.Type{Kind: datum.Integer}})
		}
		symbols, result.Types = append(symbols, symbol), append(result.Types, p.typeOf(ref(symbol)).Plain())
	}
	result.Keys = keysAmong(p.keys(r), symbols)
	mayBeStream := len(p.sources) > 0 && !r.hasLeftJoin() // even if reorder makes it an inner join
	r = p.reorder(r)
	if o.Expiry.Lateness > 0 {
		r = p.withExpiry(r)
		result.Keys, result.KeepsEvents = keysAmong(p.keys(r), symbols), r.keepsEvents()
	}
	result.Plan, err = json.Marshal(dataflow.Plan{Version: o.Version, Root: p.exactly(r, symbols), Lateness: p.lateness()})
	check(err)
	program, err := dataflow.Compile(result.Plan)
	check(err)
	result.Sources, result.AppendOnly = p.sources, program.AppendOnly() && mayBeStream
	result.Unique = keysAmong(p.minimalKeys(r), symbols)
	result.PerUser = slices.Equal(r.userColumns(), symbols[:1])
	return result, nil
}

// keysAmong returns the keys that consist of some of the symbols, as positions among those.
func keysAmong(keys [][]string, symbols []string) (all [][]int) {
	for _, key := range keys {
		places := make([]int, len(key))
		for i, symbol := range key {
			places[i] = slices.Index(symbols, symbol)
		}
		if !slices.Contains(places, -1) {
			all = append(all, places)
		}
	}
	return all
}

// bound parses and binds a query, with the plain views that it reads.
func bound(sql string, o Options) *plan.Query {
	parsed := func(sql string) (*parse.Relational, error) {
		if _, calls, _ := parse.ChangesCalls(sql); len(calls) > 0 {
			refuse("it reads CHANGES")
		}
		return parse.ParseMaintained(sql)
	}
	q, err := parsed(sql)
	check(err)
	view := func(v *catalog.StoredView) (*parse.Relational, error) { return parsed(o.ViewQuery(v)) }
	r, err := bind.Query(q, bind.Options{Catalog: o.Catalog, Namespace: o.Namespace, View: view, Standing: true, Stored: true})
	check(err)
	return r.Query
}

// symbol returns a new symbol.
func (p *planner) symbol(t datum.Type) string { return p.namedSymbol("expression", t) }

// define gives a column a new symbol.
func (p *planner) define(c plan.Column) string {
	p.columns[c] = p.symbol(p.Fields[c].Type)
	return p.columns[c]
}

// namedSymbol returns a new symbol that users can recognize in error messages.
func (p *planner) namedSymbol(name string, t datum.Type) string {
	for slices.ContainsFunc(p.symbols, func(f datum.Field) bool { return strings.EqualFold(f.Name, name) }) {
		name += " #" + strconv.Itoa(len(p.symbols))
	}
	p.symbols = append(p.symbols, datum.Field{Name: name, Type: t})
	return name
}

func ref(symbol string) expr.Node { return expr.Column{Name: symbol} }

// compile compiles an expression over symbols.
func (p *planner) compile(n expr.Node) *expr.Program {
	visit(n, func(n expr.Node) {
		if cast, ok := n.(expr.Cast); ok && cast.Type.BaseEnum() != nil {
			// The result for a row must not change when ALTER TYPE adds a label.
			if _, constant := cast.X.(expr.Literal); !constant || cast.Try || cast.Type.BaseEnum().Labels != nil {
				refuse("it converts values to the enum %s", cast.Type.BaseEnum())
			}
			_, err := p.compileOnly(n).Eval(datum.Values(nil))
			check(err)
		}
		call, ok := n.(expr.Call)
		switch kind := builtin.FunctionKindOf(call.Name); {
		case ok && kind == funckind.Clock:
			refuse("the current time can only be used in WHERE or HAVING, in a comparison such as ts > now() - INTERVAL '1 hour'")
		case ok && kind == funckind.Caller:
			refuse("the result of %s() does not follow from the rows", call.Name)
		}
	})
	return p.compileOnly(n)
}

// compileOnly is compile without the checks that the result follows from the row.
func (p *planner) compileOnly(n expr.Node) *expr.Program {
	program, err := expr.CompileInView(n, p.symbols, false)
	check(err)
	if program.UsesViewFunctions() {
		p.requireVersion2("one of its functions")
	}
	check(program.Misread())
	return program
}

func (p *planner) typeOf(n expr.Node) datum.Type { return p.compile(n).Type() }

func (p *planner) encode(n expr.Node) []byte {
	n = p.compile(n).ToStore(n)
	if !p.Exact {
		n = expr.WithoutExactCasts(n)
	}
	return expr.Encode(n)
}

// commonType returns the type to which two values are converted for a comparison.
func (p *planner) commonType(a, b expr.Node) datum.Type {
	both, err := expr.CompileInView(expr.Call{Name: "coalesce", Args: []expr.Node{a, b}}, p.symbols, false)
	if err != nil {
		refuse("it mixes %s and %s; cast one of them", p.typeOf(a), p.typeOf(b))
	}
	return both.Type()
}

func visit(n expr.Node, f func(expr.Node)) {
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		f(n)
		return n
	})
}

// symbolsIn returns the columns that the expressions read.
func symbolsIn(nodes ...expr.Node) (all []string) {
	for _, n := range nodes {
		visit(n, func(n expr.Node) {
			if c, ok := n.(expr.Column); ok {
				all = union(all, c.Name)
			}
		})
	}
	return all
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
